// Saves the results of a view as a file.

import { asNumber, keyOf } from "./content.js";
import { download, hint, notify, pair, update } from "./dom.js";
import { count, plural } from "./format.js";
import { ask, choice, field } from "./forms.js";
import { Reading } from "./reading.js";

/** The file is built in the memory of the browser. */
const CHARS_MAX = 200_000_000;
const RECORDS_MAX = 1_000_000;
const CSV_HEAD = "\ufeffpartition,offset,time,key,value,headers\r\n";

/**
 * A spreadsheet would run a formula, round a long number, or see a date. An apostrophe prevents
 * that.
 * @param {string} text
 */
function cell(text) {
  const isInterpreted = /^[\s=+\-@＝＋－＠'.(\d\p{Sc}]|^(true|false)$/iu.test(text);
  return `"${isInterpreted ? "'" : ""}${text.replaceAll('"', '""')}"`;
}

/** @param {Valued} content */
const textOf = ({ value, value_base64: base64, value_decoded: decoded }) =>
  decoded?.json ?? value ?? (base64 === undefined ? "" : `base64:${base64}`);

/**
 * @param {LogRecord} record
 * @param {string} keyForm
 */
function csvLine(record, keyForm) {
  const key = asNumber(keyOf(record), keyForm)?.text ?? textOf(keyOf(record));
  const headers = record.headers.map((header) => `${header.key}=${textOf(header)}`).join("\n");
  const instant = new Date(record.timestamp).toJSON() ?? record.timestamp;
  const cells = [
    record.partition,
    record.offset,
    instant,
    ...[key, textOf(record), headers].map(cell),
  ];
  return `${cells.join(",")}\r\n`;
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
      /** @type {string[]} */
      const lines = [];
      let chars = 0;
      while (reading.remaining > 0 && lines.length < Number(limit) && chars < CHARS_MAX) {
        for (const record of await reading.next(Number(limit) - lines.length, closed)) {
          const line =
            format === "csv" ? csvLine(record, view.keys) : `${JSON.stringify(record)}\n`;
          lines.push(line);
          chars += line.length;
        }
        update(
          state,
          `${plural(lines.length, "record")}, ${count(reading.remaining)} offsets left.`,
        );
      }
      // An import then gives each key its values in their original order.
      if (format === "jsonl" && view.kind === "end") lines.reverse();
      download(`${topic}.${format}`, format === "csv" ? [CSV_HEAD, ...lines] : lines);
      const limited = reading.remaining > 0 ? ["The limit has ended the export early."] : [];
      notify(
        [`Exported ${plural(lines.length, "record")}.`, ...limited, ...reading.gaps].join(" "),
      );
    },
  );
}
