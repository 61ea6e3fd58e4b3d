// Fields for a place in a topic.

import { BROWSER_ZONE, chosenZone, localTime, parseTime } from "./format.js";
import { choice, field, withDependent } from "./forms.js";

const PARTITIONS_NAMED = 12;

/** @param {string} [instant] */
function fieldText(instant) {
  const milliseconds = parseTime(instant ?? "");
  return Number.isNaN(milliseconds) ? "" : localTime(milliseconds).slice(0, -".000".length);
}

/**
 * The field has the chosen zone.
 * @param {string} label
 * @param {string} name
 * @param {string} [instant]
 */
export const timeField = (label, name, instant, required = false) =>
  field(`${label} (${chosenZone.isUtc ? "UTC" : BROWSER_ZONE})`, name, {
    type: "datetime-local",
    step: 1,
    value: fieldText(instant),
    required,
  });

/**
 * The same moment for everyone who opens a link. An unchanged field keeps its instant, because an
 * hour repeats at the end of summer time.
 * @param {string} [local]
 * @param {string} [initial] the instant with which the field was created
 */
export function toInstant(local, initial = "") {
  if (!local) return local;
  const isUnchanged = parseTime(local) === parseTime(fieldText(initial));
  return new Date(parseTime(isUnchanged ? initial : local)).toISOString();
}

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
  const milliseconds = parseTime(text);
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

/** @param {(number | undefined)[]} numbers */
export function partitionList(numbers) {
  const named = numbers.toSorted((a = 0, b = 0) => a - b).slice(0, PARTITIONS_NAMED);
  const rest = numbers.length > named.length ? ` and ${numbers.length - named.length} more` : "";
  return `partition${numbers.length === 1 ? "" : "s"} ${named.join(", ")}${rest}`;
}

/** @param {Topic} topic */
export const partitionNumbers = (topic) => topic.partition_states.map((state) => state.partition);

/** @param {string} chosen */
export const partitionOrAll = (chosen) => (chosen ? Number(chosen) : null);
