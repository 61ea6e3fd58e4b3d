// Shows the records of a file before they are imported.

import { h, hint, table, warning } from "./dom.js";
import { plural } from "./format.js";

const SHOWN_RECORDS = 5;
const SHOWN_CHARS = 200;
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
  [/--skip-lines (\w+) --columns a,b,c/, "$1 in “Lines to skip” with “Column names”"],
  [/--skip-lines N/, "“Lines to skip”"],
  [/--skip-lines (\d+)/, "$1 in “Lines to skip”"],
  [/--columns( a,b,c)?/g, "“Column names”"],
  [/--csv-separator '([^']+)'/, "$1 in “Separator”"],
  [/--csv-spaces (keep|trim)/g, "“$1” in “Spaces”"],
  [/--encoding ((?:utf|windows)-\w+)/g, "$1 in “Encoding”"],
  [/--encoding/g, "“Encoding”"],
  [/--input json-values/g, "“JSON values” in “Content”"],
  [/records of `consume --json`/g, "exported records"],
];

/** @param {string} message */
export function forDialog(message) {
  const text = ADVICE.reduce((result, [flag, field]) => result.replace(flag, field), message);
  return `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, "")}.`;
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
    table("The first records", first, "The file has no records.", [
      ["Line", ({ line }) => line],
      ["Key", ({ record }) => cell(record.key, record.key_base64, "none")],
      ["Value", ({ record }) => cell(record.value, record.value_base64, "tombstone"), "wrap"],
    ]),
  ];
}
