// The settings of a queue, and the dialog that changes them.

import { path, send } from "./api.js";
import { planConfigs } from "./configs.js";
import { confirmPlan } from "./confirm.js";
import { button, card, facts, heading, hint, notify, pair } from "./dom.js";
import { bytes, count, duration } from "./format.js";
import { field } from "./forms.js";
import { needing } from "./permissions.js";

/**
 * @typedef {object} Setting
 * @property {keyof QueueSettings} name
 * @property {string} label
 * @property {"" | "seconds" | "bytes" | "rate"} unit
 * @property {number} min
 */

/** @type {Setting[]} */
const SETTINGS = [
  { name: "max_deliveries", label: "Deliveries", unit: "", min: 1 },
  { name: "lease", label: "Lease", unit: "seconds", min: 0 },
  { name: "backoff", label: "First backoff", unit: "seconds", min: 0 },
  { name: "max_backoff", label: "Longest backoff", unit: "seconds", min: 0 },
  { name: "max_delay", label: "Longest delay", unit: "seconds", min: 0 },
  { name: "id_window", label: "Id window", unit: "seconds", min: 1 },
  { name: "max_held", label: "Held jobs", unit: "", min: 0 },
  { name: "max_bytes", label: "Size of a partition", unit: "bytes", min: 1 },
  { name: "rate", label: "Rate", unit: "rate", min: 0 },
  { name: "burst", label: "Burst", unit: "", min: 1 },
];

/**
 * @param {Setting} setting
 * @param {number | string | null} value
 */
function shown({ name, unit }, value) {
  if (value === null) return name === "burst" ? count(null) : "no limit";
  if (typeof value === "string") return value;
  if (unit === "seconds") return Number.isInteger(value) ? duration(value) : `${value} s`;
  return unit === "bytes" ? bytes(value) : count(value);
}

/**
 * @param {Queue} queue
 * @param {() => unknown} refresh
 */
export function settingsCard(queue, refresh) {
  const change = needing(
    button("Change settings", () => changeSettings(queue, refresh), "small"),
    ["AlterConfigs", "topic", queue.name],
    ["AlterConfigs", "group", queue.name],
  );
  const values = SETTINGS.map((setting) => [setting.label, shown(setting, queue[setting.name])]);
  return card(heading("h2", "Settings", change), facts(Object.fromEntries(values)));
}

/**
 * @param {Setting} setting
 * @param {number | string | null} present
 */
function settingField({ name, label, unit, min }, present) {
  const value = present ?? undefined;
  if (unit === "rate") {
    return field(`${label}, such as 10/s or 100/m`, name, { value, placeholder: "no limit" });
  }
  return field(unit ? `${label}, in ${unit}` : label, name, {
    type: "number",
    min,
    step: unit === "seconds" ? "any" : 1,
    value,
    required: name !== "max_bytes" && name !== "burst" && present !== null,
    placeholder: name === "burst" ? 1 : "no limit",
  });
}

/**
 * @param {Queue} queue
 * @param {() => unknown} refresh
 */
function changeSettings(queue, refresh) {
  const fields = SETTINGS.map((setting) => settingField(setting, queue[setting.name]));
  const rows = fields.flatMap((first, index) => (index % 2 ? [] : pair(first, fields[index + 1])));
  const note = hint(
    "Waits and leases that have begun keep their times. 0 held jobs means no limit. ",
    "A rate needs a queue of one partition. The burst is how many deliveries it saves up.",
  );
  function done() {
    notify(`Changed the settings of ${queue.name}.`);
    refresh();
  }
  /** @type {import("./confirm.js").Labels} */
  const labels = { title: "Change settings", action: "Save", kind: "primary" };
  confirmPlan(labels, [rows, note], async (values) => {
    const { max_bytes: size, ...others } = changesIn(values, queue);
    const resizing = size === undefined ? undefined : await planSize(queue.name, size);
    async function apply() {
      if (Object.keys(others).length > 0) await send("PATCH", path`queues/${queue.name}`, others);
      await resizing?.apply();
    }
    return { view: resizing?.view, apply, done };
  });
}

/**
 * Leaves out the other settings, so that they keep following their defaults. Null is no limit.
 * @param {Values} values
 * @param {Queue} queue
 * @returns {Partial<QueueSettings>}
 */
function changesIn(values, queue) {
  const changes = SETTINGS.flatMap(({ name }) => {
    const text = values[name].trim();
    if (text === String(queue[name] ?? "")) return [];
    const unset = name === "burst" ? 1 : null;
    const number = text === "" ? unset : Number(text);
    // The API takes the rate 0 for no limit.
    return [[name, name === "rate" ? text || "0" : number]];
  });
  return Object.fromEntries(changes);
}

/**
 * The size of a partition is also the retention of the topic, which deletes finished jobs.
 * @param {string} queue
 * @param {number | null} size
 */
const planSize = (queue, size) =>
  planConfigs(path`topics/${queue}/configs`, { "retention.bytes": String(size ?? -1) });
