// The configs of a topic or of a node.

import { get, send } from "./api.js";
import { badge, button, h, hint, notify, table } from "./dom.js";
import { ask, field } from "./forms.js";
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

/**
 * @param {AbortSignal} signal
 * @param {string} source the path that lists them
 * @param {string} target the path that changes them
 * @param {Right} right the one that a change needs
 */
export function configList(signal, source, target, right = ["AlterConfigs", "cluster"]) {
  /**
   * @param {Config} config
   * @param {string | null} value
   */
  async function set({ name }, value) {
    await send("PATCH", target, { [name]: value });
    await list.refresh();
    notify(`${name} is changed.`);
  }

  /** @param {Config} config */
  function edit(config) {
    const content = [
      h("p", {}, config.documentation),
      field("Value", "value", { value: shownValue(config) }),
    ];
    ask({ title: config.name, action: "Save" }, content, ({ value }) =>
      set(config, withoutUnit(config.name, value)),
    );
  }

  /** @param {Config} config */
  function reset(config) {
    const content = h("p", {}, `The value ${shownValue(config)} is removed.`);
    ask({ title: config.name, action: "Use the default" }, content, () => set(config, null));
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
