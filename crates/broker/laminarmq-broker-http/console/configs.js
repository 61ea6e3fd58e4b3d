// The configs of a topic or of a node.

import { dryRun, get, isTemporary, send, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { badge, button, h, hint, notify, table, warning } from "./dom.js";
import { plural } from "./format.js";
import { field } from "./forms.js";
import { filtered } from "./live.js";
import { needing } from "./permissions.js";
import { withUnit, withoutUnit } from "./units.js";

/**
 * Own values first, and last those that exist only for the sake of Kafka's tools.
 * @param {Config} config
 */
const rank = (config) =>
  config.is_set ? -1 : Number(config.is_read_only || /no effect/i.test(config.documentation));

/** @param {Config} config */
const shownValue = ({ name, value }) => withUnit(name, value ?? "");

/** @param {TopicLoss} loss */
function countedLoss(loss) {
  const { retention_ms: age, retention_bytes: size } = loss;
  const causes = [
    age !== null && `those older than ${age > 0 ? withUnit("retention.ms", String(age)) : "0 ms"}`,
    size !== null &&
      `the oldest ones beyond ${withUnit("retention.bytes", String(size))} in a partition`,
    loss.compaction && "all but the newest of each key",
    loss.end_of_tiering && "those that only tiered storage has",
  ];
  const amount = `${size === null ? "up to" : "about"} ${plural(loss.records, "record")}`;
  return `${amount} (${causes.filter(Boolean).join("; ")})`;
}

/** @param {TopicLoss} loss */
function lossWarning(loss) {
  const { records, uncounted_partitions: uncounted } = loss;
  const amounts = [
    records > 0 && countedLoss(loss),
    uncounted > 0 && `an unknown number of records in ${plural(uncounted, "partition")}`,
  ];
  return warning(`From ${loss.topic}, this deletes ${amounts.filter(Boolean).join(", and ")}.`);
}

/**
 * The plan of a change, with a warning for each topic that would lose records.
 * @param {string} target the path that changes the configs
 * @param {ConfigChanges} changes
 * @returns {Promise<Plan>}
 */
export async function planConfigs(target, changes) {
  /** @param {Query} step */
  const change = (step) => send("PATCH", withQuery(target, step), changes);
  try {
    const { effect, apply } = await dryRun(change);
    return { view: effect.topics.map(lossWarning), apply };
  } catch (error) {
    // A shorter retention is how an operator frees a full disk, so it must stay possible.
    if (!isTemporary(error)) throw error;
    const view = warning("The broker cannot say now whether this deletes records.");
    return { view, apply: () => change({}) };
  }
}

/**
 * @param {AbortSignal} signal
 * @param {string} source the path that lists them
 * @param {string} target the path that changes them
 * @param {Right} right the one that a change needs
 */
export function configList(signal, source, target, right = ["AlterConfigs", "cluster"]) {
  /**
   * @param {Config} config
   * @param {string} action
   * @param {Child} content
   * @param {(values: Values) => string | null} valueOf
   */
  function change({ name }, action, content, valueOf) {
    async function done() {
      await list.refresh();
      notify(`${name} is changed.`);
    }
    confirmPlan({ title: name, action, kind: "primary" }, content, async (values) => ({
      ...(await planConfigs(target, { [name]: valueOf(values) })),
      done,
    }));
  }

  /** @param {Config} config */
  function edit(config) {
    const content = [
      h("p", {}, config.documentation),
      field("Value", "value", { value: shownValue(config) }),
    ];
    change(config, "Save", content, ({ value }) => withoutUnit(config.name, value));
  }

  /** @param {Config} config */
  function reset(config) {
    const content = h("p", {}, `The value ${shownValue(config)} is removed.`);
    change(config, "Use the default", content, () => null);
  }

  /** @type {Column<Config>[]} */
  const columns = [
    [
      "Config",
      (config) => [h("p", { class: "mono" }, config.name), hint(config.documentation)],
      "wrap",
    ],
    [
      "Value",
      (config) => [
        h("span", { class: "mono", title: config.value ?? "" }, shownValue(config)),
        " ",
        config.is_set && badge("set", "good"),
      ],
      "wrap",
    ],
    [
      "",
      (config) =>
        !config.is_read_only && [
          config.is_set &&
            needing(
              button("Reset", () => reset(config), "small"),
              right,
            ),
          needing(
            button("Edit", () => edit(config), "small"),
            right,
          ),
        ],
      "actions",
    ],
  ];
  /** @type {() => Promise<Config[]>} */
  const load = async () => (await get(source, signal)).configs;
  const list = filtered(signal, "Search configs", load, (configs) => {
    const sorted = configs.toSorted((a, b) => rank(a) - rank(b));
    return table("Configs", sorted, "There is no such config.", columns);
  });
  return h("div", { class: "stack configs" }, list.content);
}
