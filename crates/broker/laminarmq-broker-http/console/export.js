// Saves the results of a view as a file.

import { CsvTable } from "./csv.js";
import { download, hint, notify, pair, update } from "./dom.js";
import { count, plural } from "./format.js";
import { ask, choice, field } from "./forms.js";
import { Reading } from "./reading.js";

/** The file is built in the memory of the browser. */
const CHARS_MAX = 200_000_000;
const RECORDS_MAX = 1_000_000;

/** @param {boolean} isNewestFirst whether the records arrive in that order */
function jsonLines(isNewestFirst) {
  /** @type {string[]} */
  const lines = [];
  return {
    /** @param {LogRecord} record */
    add(record) {
      const line = `${JSON.stringify(record)}\n`;
      lines.push(line);
      return line.length;
    },
    // An import then gives each key its values in their original order.
    lines: () => (isNewestFirst ? lines.reverse() : lines),
  };
}

/**
 * @param {string} topic
 * @param {Values} view
 */
export function exportRecords(topic, view) {
  const state = hint("The file has the results of this view, also those that are not shown yet.");
  const fields = pair(
    choice("Format", "format", [
      ["jsonl", "JSON Lines, exact and importable"],
      ["csv", "CSV, for spreadsheets"],
    ]),
    field("At most", "limit", {
      type: "number",
      min: 1,
      max: RECORDS_MAX,
      value: 10_000,
      required: true,
    }),
  );
  ask(
    { title: "Export records", action: "Export" },
    [fields, state],
    async ({ format, limit }, closed) => {
      const reading = new Reading(topic, view);
      const file = format === "csv" ? new CsvTable(view.keys) : jsonLines(view.kind === "end");
      let total = 0;
      let chars = 0;
      while (reading.remaining > 0 && total < Number(limit) && chars < CHARS_MAX) {
        const records = await reading.next(Number(limit) - total, closed);
        for (const record of records) chars += file.add(record);
        total += records.length;
        update(state, `${plural(total, "record")}, ${count(reading.remaining)} offsets left.`);
      }
      download(`${topic}.${format}`, file.lines());
      const limited = reading.remaining > 0 ? ["The limit has ended the export early."] : [];
      notify([`Exported ${plural(total, "record")}.`, ...limited, ...reading.gaps].join(" "));
    },
  );
}
