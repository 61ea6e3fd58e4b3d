// The restore of a topic: its plan, its progress, and the resumption of its expiry.

import { get, path, send } from "./api.js";
import { planConfigs } from "./configs.js";
import { confirmDanger, confirmPlan } from "./confirm.js";
import {
  badge,
  bar,
  button,
  facts,
  h,
  hint,
  link,
  notify,
  pair,
  problem,
  stack,
  warning,
} from "./dom.js";
import { bytes, capitalized, count, parseTime, plural, reworded, time } from "./format.js";
import { ask, checkbox, choice, field, withDependent } from "./forms.js";
import { live } from "./live.js";
import { needing } from "./permissions.js";
import { timeField } from "./position.js";
import { withUnit } from "./units.js";

const KINDS = [
  ["newest", "the newest point that has the topic"],
  ["time", "the last point up to a time"],
  ["point", "a point with this number"],
];

const GROUPS = [
  ["", "restore them if the topic keeps its name"],
  ["true", "restore them"],
  ["false", "leave them out"],
];

/**
 * The broker advises the flags of `laminarmq topic restore`. These are their fields in the dialog.
 * @type {[RegExp, string][]}
 */
const ADVICE = [
  [
    /run “laminarmq topic restore (\S+) --point (\d+) --as NEW”/,
    "restore $1 from point $2 under a new name",
  ],
  [/\(--as\)/, "in “New name”"],
  [/\(--(at|point)\)/, "in “From”"],
  [/add --(allow-partial|without \S+) to accept that/, "accept that under “More options”"],
  [/\(--(allow-partial|history)\)/g, "under “More options”"],
];

/** What a restore may lack, by the field of the request that accepts it. */
const CONSENTS = {
  allow_partial: "Allow a partial point",
  without_schemas: "Go on if a schema cannot be restored",
  without_dead_letters: "Go on if the dead letters cannot be restored",
};

/** @param {Values} values */
const consentsIn = (values) =>
  Object.fromEntries(Object.keys(CONSENTS).map((name) => [name, values[name] === "true"]));

/** @param {string} text */
const sentence = (text) => `${capitalized(reworded(text, ADVICE))}.`;

/** @param {object} wanted */
const requestRestore = (wanted) =>
  send("POST", "restores", wanted).catch((error) => {
    throw new Error(sentence(error.message));
  });

/** @param {Values} values */
const restoreFields = (values) => [
  pair(
    field("Topic or queue in the backup", "source", { required: true, value: values.source }),
    field("New name", "topic", { placeholder: "the same", value: values.topic }),
  ),
  hint("A restore overwrites nothing, so a topic that still exists needs a new name."),
  withDependent(choice("From", "kind", KINDS, values.kind), {
    time: timeField("Time", "time", values.time, true),
    point: field("Point", "point", { type: "number", min: 1, required: true, value: values.point }),
  }),
  choice("Offsets of consumer groups", "groups", GROUPS, values.groups),
  h(
    "details",
    { open: Object.values(consentsIn(values)).includes(true) || Boolean(values.history) },
    h("summary", {}, "More options"),
    stack(
      Object.entries(CONSENTS).map(([name, label]) =>
        checkbox(label, name, values[name] === "true"),
      ),
      field("History", "history", { placeholder: "that of this cluster", value: values.history }),
    ),
  ),
];

/**
 * Asks what to restore, and shows the plan before it starts.
 * @param {Values} values those of the fields
 * @param {() => unknown} onStart
 */
export function restoreTopic(values, onStart) {
  const labels = { title: "Restore a topic", action: "Show plan" };
  ask(labels, restoreFields(values), async (entered, closed) => {
    const wanted = {
      source: entered.source.trim(),
      topic: entered.topic.trim() || undefined,
      history: entered.history.trim() || undefined,
      point: entered.point ? Number(entered.point) : undefined,
      // The field has whole seconds, and a point within that second counts.
      at_ms: entered.time ? parseTime(entered.time) + 999 : undefined,
      ...consentsIn(entered),
      groups: entered.groups ? entered.groups === "true" : undefined,
    };
    const plan = await requestRestore({ ...wanted, dry_run: true });
    if (closed.aborted) return;
    const goBack = () => restoreTopic(entered, onStart);
    const view = planView(plan, wanted, goBack);
    ask({ title: "Plan of the restore", action: "Restore" }, view, async () => {
      // A newer point may have been written since the plan.
      const exact = { ...wanted, history: plan.history, point: plan.point, at_ms: undefined };
      await requestRestore(exact);
      notify(`Started the restore of ${plan.topic}.`);
      onStart();
    });
  });
}

/**
 * @param {RestorePlan} plan
 * @param {{groups?: boolean}} wanted
 * @param {() => unknown} goBack
 */
function planView(plan, { groups }, goBack) {
  const incomplete = plural(plan.incomplete_partitions, "partition");
  const change = button("Change the request", () => {
    change.closest("dialog")?.close();
    goBack();
  });
  return [
    h(
      "p",
      {},
      [plan.continues ? "The restore of " : "This creates ", h("strong", {}, plan.topic)],
      plan.continues ? " has begun already. It uses " : " from ",
      [h("strong", {}, plan.source), ` as it was at ${time(plan.time_ms)}.`],
    ),
    facts({
      Point: plan.point,
      Size: bytes(plan.bytes),
      Partitions: count(plan.partitions),
      Replicas: plan.replicas,
      ...(plan.schemas > 0 && { "Schemas to restore": count(plan.schemas) }),
      ...(plan.dead_letters.length > 0 && { "Dead letters": plan.dead_letters.join(", ") }),
    }),
    plan.incomplete_partitions > 0 &&
      problem(`The point is partial, and lacks the latest records of ${incomplete}.`),
    plan.warnings.map((text) => warning(sentence(text))),
    plan.tier_bytes > 0 &&
      hint(`Another ${bytes(plan.tier_bytes)} of tiered records stay in the store.`),
    hint(
      (groups ?? plan.topic === plan.source)
        ? "Consumer groups get their offsets unless they are in use, so stop them first. "
        : "Consumer groups get no offsets. ",
      "Restart the clients of a deleted topic afterwards.",
    ),
    h("div", {}, change),
  ];
}

/**
 * The topics that are being restored, and those whose expiry is still suspended.
 * @param {AbortSignal} signal
 */
export function restoreList(signal) {
  const list = live(signal, () => get("restores", signal), show);
  /**
   * @param {{restores: Restore[], total: number}} page
   * @returns {Child}
   */
  function show({ restores, total }) {
    if (restores.length === 0) return null;
    const isPaused = restores.some((restore) => restore.progress?.failure);
    /** @param {boolean} restored */
    const views = (restored) =>
      restores
        .filter((restore) => restore.restored === restored)
        .map((restore) => restoreView(restore, list.refresh));
    return h(
      "section",
      { class: isPaused ? "card unhealthy" : "card" },
      h("h2", {}, "Restores"),
      views(false),
      restores.some((restore) => restore.restored) &&
        warning(
          "Nothing in a restored topic expires or is compacted until you resume its expiry. " +
            "Check its records, and do that before the disks fill.",
        ),
      views(true),
      total > restores.length &&
        hint(`These are ${restores.length} of ${count(total)}. `, [
          h("code", {}, "laminarmq backup resume-expiry"),
          " resumes all at once.",
        ]),
    );
  }
  return list;
}

/**
 * @param {Restore} restore
 * @param {() => unknown} reload
 */
function restoreView(restore, reload) {
  const { topic, restored, progress } = restore;
  const state = progress?.failure
    ? badge("paused", "bad")
    : badge(restored ? "restored" : "restoring", restored ? "good" : "muted");
  const title = h("p", { class: "grow" }, link(path`#/topics/${topic}`, topic), " ", state);
  const skipped = Object.entries(progress?.skipped_groups ?? {});
  return h(
    "div",
    { class: "stack tight", role: "group", "aria-label": `Restore of ${topic}` },
    bar(title, restored ? resumeButton(topic, reload) : unfinishedButtons(restore, reload)),
    !restored && copying(restore),
    skipped.map(([group, reason]) =>
      stack(
        problem(`The group ${group} did not get its offsets: ${reason}.`),
        restored && h("div", {}, moveButton(topic, group, reload)),
      ),
    ),
  );
}

/**
 * @param {string} topic
 * @param {string} group
 * @param {() => unknown} reload
 */
function moveButton(topic, group, reload) {
  const consequence =
    `This moves ${group} to the offsets that it had in ${topic} at the restore point. ` +
    "It loses those that it has committed since. Stop its consumers first.";
  const move = () =>
    confirmDanger("Move group", consequence, async () => {
      await send("POST", path`restores/${topic}/groups`, { group });
      notify(`Moved the group ${group}.`);
      reload();
    });
  return needing(button(`Move ${group}`, move, "small"), ["Alter", "cluster"]);
}

/** @param {Restore} restore */
function copying({ partitions, progress }) {
  if (!progress) return null;
  const done = `${count(progress.copied_partitions)} of ${plural(partitions, "partition")}`;
  return [
    progress.failure && [
      problem(`The restore has paused on ${progress.failure}.`),
      hint("Resolve that. The node tries again later, or at once with “Try again”."),
    ],
    bar(
      h("progress", { max: partitions, value: progress.copied_partitions, "aria-label": done }),
      hint(`${done} done, ${bytes(progress.bytes)} copied. The topic rejects producers meanwhile.`),
    ),
  ];
}

/**
 * @param {Restore} restore
 * @param {() => unknown} reload
 */
function unfinishedButtons({ topic, progress }, reload) {
  const retry = () => requestRestore({ topic, ...progress?.origin }).then(reload);
  return [
    progress?.failure && needing(button("Try again", retry, "small"), ["Alter", "cluster"]),
    needing(
      button("Cancel restore", () => cancel(topic, reload), "small danger"),
      ["Delete", "topic", topic],
    ),
  ];
}

/**
 * @param {string} topic
 * @param {() => unknown} reload
 */
function cancel(topic, reload) {
  const view = h("p", {}, `This deletes the new topic ${topic}. The backup keeps its records.`);
  // The plan of a deletion would be outdated by each batch that the restore copies.
  async function apply() {
    // A topic that has become complete may have new records, which no point has yet.
    if ((await get(path`restores/${topic}`)).restored) {
      throw new Error("The restore has finished meanwhile. Delete the topic on its own page.");
    }
    await send("DELETE", path`topics/${topic}`);
    reload();
  }
  confirmPlan({ title: "Cancel restore", action: "Delete topic" }, null, () => ({ view, apply }));
}

/**
 * @param {string} topic
 * @param {() => unknown} reload
 */
const resumeButton = (topic, reload) =>
  needing(
    button("Resume expiry", () => resumeExpiry(topic, reload), "small"),
    ["AlterConfigs", "topic", topic],
  );

/**
 * @param {string} topic
 * @param {() => unknown} reload
 */
async function resumeExpiry(topic, reload) {
  const address = path`topics/${topic}/configs`;
  /** @type {{configs: Config[]}} */
  const { configs } = await get(address);
  /** @param {string} name */
  const value = (name) => withUnit(name, configs.find((row) => row.name === name)?.value ?? "");
  const policy = value("cleanup.policy");
  const limits = {
    "Retention time": value("retention.ms"),
    "Retention size": value("retention.bytes"),
  };
  const content = [
    facts({ Topic: topic, Policy: policy, ...(policy.includes("delete") && limits) }),
    policy.includes("delete") &&
      h("p", {}, "Records beyond these limits are deleted at once. To keep them, ", [
        link(`#/${address}`, "raise the retention"),
        " first.",
      ]),
    policy.includes("compact") && h("p", {}, "Compaction removes the older values of each key."),
  ];
  function done() {
    notify(`Resumed the expiry of ${topic}.`);
    reload();
  }
  confirmPlan({ title: "Resume expiry", action: "Resume expiry" }, content, async () => ({
    ...(await planConfigs(address, { "expiry.suspended": null })),
    done,
  }));
}
