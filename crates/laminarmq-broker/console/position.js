// Fields for a place in a topic.

import { choice, field, h, problem, update, valuesOf } from "./dom.js";

/**
 * Fields for a position in a topic, with a preview of what it means.
 * @param {Child} before further fields @param {string[][]} kinds @param {(position: string, values: Values) => Promise<Child>} preview
 */
export function positionFields(before, kinds, preview) {
  const [offset, time] = [field("Offset", "offset", { type: "number", min: 0 }), field("Time", "time", { type: "datetime-local", step: 1 })];
  const result = h("div", { class: "stack", "aria-live": "polite" });
  const fields = h("div", { class: "stack", input: show }, before, choice("Position", "kind", kinds), offset, time, result);
  let newest = 0;
  async function show() {
    const [form, turn] = [fields.closest("form"), ++newest];
    if (!form) return;
    const values = valuesOf(form);
    [offset.hidden, time.hidden] = [values.kind !== "offset", values.kind !== "time"];
    update(result);
    const shown = await preview(position(values), values).catch(problem);
    if (turn === newest) update(result, shown);
  }
  queueMicrotask(show);
  return fields;
}

/** @param {Values} values */
export function position({ kind, offset, time }) {
  if (kind === "time") return `@${Math.max(new Date(time).getTime() || 0, 0)}`;
  return kind === "offset" ? offset || "0" : kind;
}

/** @param {Topic} topic */
export const partitionChoice = (topic, selected = "") =>
  choice("Partition", "partition", [["", "all"], ...topic.partition_states.map((it) => String(it.partition))], selected);
