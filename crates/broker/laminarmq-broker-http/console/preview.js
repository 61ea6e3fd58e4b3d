// Shows the records of a file before they are imported.

import { h, hint, table, warning } from "./dom.js";
import { capitalized, count, plural, reworded } from "./format.js";
import { worded } from "./messages.js";

const SHOWN_RECORDS = 5;
const SHOWN_CHARS = 200;
/** No part of a record, not even an empty header, grows by more than this factor as JSON. */
const JSON_GROWTH_MAX = 16;
export const KINDS = {
  records: "records with keys, as exported",
  events: "JSON values",
  csv: "CSV",
  lines: "lines of text",
};
/** @type {Values} */
const SEPARATORS = { ",": "commas", ";": "semicolons", "\t": "tabs", "|": "vertical bars" };

/**
 * The broker advises the flags of `laminarmq produce`. These are their fields in the dialog.
 * @type {[RegExp, string][]}
 */
const ADVICE = [
  [/[,;] --(raw|literal-key) [^,;)]*|, --input text disables this warning/g, ""],
  [/ \(--literal-key [^)]*\)| \(e\.g\. --encoding \S+\)/g, ""],
  [/: --from-line .*/, ": remove it from the file"],
  [/: -D .*/, ": save it with other line ends"],
  [/--skip-lines N skips exactly N lines, also 0/, "“Lines to skip” sets their number"],
  [
    /--skip-lines \w+ --columns a,b,c/,
    "“Column names”, with the header among the “Lines to skip”,",
  ],
  [/--skip-lines N/, "“Lines to skip”"],
  [/--skip-lines (\d+)/, "$1 in “Lines to skip”"],
  [/--columns( a,b,c)?/g, "“Column names”"],
  [/--csv-separator '([^']+)'/, "$1 in “Separator”"],
  [/--csv-spaces (keep|trim)/g, "“$1” in “Spaces”"],
  [/--csv-decimal (point|comma)/g, "“$1” in “Decimal mark”"],
  [/ \(csv_decimal over HTTP\)/, ""],
  [/e\.g\. --encoding /g, "such as "],
  [/--encoding ((?:utf|windows)-\w+)/g, "$1 in “Encoding”"],
  [/--encoding/g, "“Encoding”"],
  [/--input json-values/g, "“JSON values” in “Content”"],
  [/records of “consume --json”/g, "exported records"],
];

/** @param {string} message */
export function forDialog(message) {
  return `${capitalized(reworded(worded(message), ADVICE)).replace(/\.$/, "")}.`;
}

/**
 * Why an append would reject the record, if it would.
 * @param {FileRecord} found
 * @param {AppendLimits} limits
 */
function flawOf({ record, batch_bytes: size }, limits) {
  const { key, key_base64, value, value_base64, headers } = record;
  if (limits.needs_keys && (key ?? key_base64 ?? null) === null) {
    return "it has no key, which a compacted topic needs. Fill in “Key from the field”";
  }
  if (size > limits.batch_bytes) {
    return (
      `it needs ${count(size)} bytes, and max.message.bytes of the topic is ` +
      `${count(limits.batch_bytes)}. Shorten it, or raise that config`
    );
  }
  if (size * JSON_GROWTH_MAX <= limits.request_bytes) return null;
  const sent = new Blob([JSON.stringify({ key, key_base64, value, value_base64, headers })]).size;
  if (sent <= limits.request_bytes) return null;
  return (
    `it needs ${count(sent)} bytes as JSON, and a request has at most ` +
    `${count(limits.request_bytes)}. Shorten it, or use “laminarmq produce”`
  );
}

/**
 * Throws for the first record that the topic would reject.
 * @param {FileContent} part
 */
export function checkRecords({ records, limits }) {
  if (!limits) return;
  for (const found of records) {
    const flaw = flawOf(found, limits);
    if (flaw) throw new Error(`The record in line ${found.line} cannot be imported: ${flaw}.`);
  }
}

/**
 * Spreadsheets save tables with tabs under the extension .txt.
 * @param {FileContent} content
 */
function looksLikeTable({ format, records }) {
  const widths = records
    .slice(0, SHOWN_RECORDS)
    .map(({ record }) => record.value?.split("\t").length ?? 0);
  return format === "lines" && widths[0] > 1 && widths.every((width) => width === widths[0]);
}

/**
 * @param {string | null | undefined} text
 * @param {string | undefined} base64
 * @param {string} absent
 */
function cell(text, base64, absent) {
  if (typeof text === "string") return text.slice(0, SHOWN_CHARS);
  if (base64 === undefined) return h("span", { class: "muted" }, absent);
  return [h("span", { class: "muted" }, "base64 "), base64.slice(0, SHOWN_CHARS)];
}

/** @param {FileContent} content */
function describe({ format, encoding, csv }) {
  if (!csv) return `Read as ${KINDS[format]}, in ${encoding}.`;
  const separator = SEPARATORS[csv.separator] ?? csv.separator;
  const header = csv.header_line === null ? "Columns" : `Columns, from line ${csv.header_line}`;
  return `Read as CSV with ${separator}, in ${encoding}. ${header}: ${csv.columns.join(", ")}.`;
}

/**
 * @param {FileContent} content
 * @param {boolean} isComplete
 */
export function previewOf(content, isComplete) {
  const total = plural(content.records.length, "record");
  const first = content.records.slice(0, SHOWN_RECORDS);
  return [
    h("strong", {}, isComplete ? `Preview: ${total}` : `Reading… ${total} so far`),
    hint(describe(content)),
    Object.values(content.warnings).map((text) => warning(forDialog(text))),
    looksLikeTable(content) &&
      warning(
        "The lines have tabs, and each becomes one record, also a header. " +
          "If this is a table, choose “CSV” in “Content”.",
      ),
    table("The first records", first, "The file has no records.", [
      ["Line", ({ line }) => line],
      ["Key", ({ record }) => cell(record.key, record.key_base64, "none")],
      ["Value", ({ record }) => cell(record.value, record.value_base64, "tombstone"), "wrap"],
    ]),
  ];
}
