// Fields for a place in a topic.

import { localTime } from "./format.js";
import { choice, field, withDependent } from "./forms.js";

/**
 * The field has the browser's zone.
 * @param {string} label
 * @param {string} name
 * @param {string} [instant]
 */
export function timeField(label, name, instant, required = false) {
  const milliseconds = Date.parse(instant ?? "");
  const value = Number.isNaN(milliseconds) ? "" : localTime(milliseconds).slice(0, -".000".length);
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  return field(`${label} (${timeZone})`, name, {
    type: "datetime-local",
    step: 1,
    value,
    required,
  });
}

/**
 * The same moment for everyone who opens a link.
 * @param {string} [local]
 */
export const toInstant = (local) => local && new Date(local).toISOString();

/**
 * @param {string} label
 * @param {string[][]} kinds
 * @param {Values} values
 */
export const positionFields = (label, kinds, values = {}) =>
  withDependent(choice(label, "kind", kinds, values.kind), {
    offset: field("Offset", "offset", {
      type: "number",
      min: 0,
      value: values.offset,
      required: true,
    }),
    time: timeField("Time", "time", values.time, true),
  });

/** @param {string} text */
export function timePosition(text) {
  const milliseconds = Date.parse(text);
  if (!(milliseconds >= 0)) throw new Error("Enter a time from 1970 on.");
  return `@${milliseconds}`;
}

/**
 * As the API writes it.
 * @param {Values} values
 */
export function position({ kind, offset, time }) {
  if (kind === "time") return timePosition(time);
  if (kind === "offset" && !offset) throw new Error("Enter an offset.");
  return kind === "offset" ? offset : kind;
}

/** @param {number[]} numbers */
export const partitionChoice = (numbers, selected = "") =>
  choice("Partition", "partition", [["", "all"], ...numbers.map(String)], selected);

/** @param {Topic} topic */
export const partitionNumbers = (topic) => topic.partition_states.map((state) => state.partition);

/** @param {string} chosen */
export const partitionOrAll = (chosen) => (chosen ? Number(chosen) : null);
