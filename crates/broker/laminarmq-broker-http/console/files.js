// Reads the files that users choose.

import { bytes } from "./format.js";
import { jsonParts, tryParse } from "./json.js";

const FILE_BYTES_MAX = 64 << 20;

/**
 * Takes UTF-8, and UTF-16 with a byte order mark.
 * @param {File} file
 */
export async function readText(file) {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`The file is larger than ${bytes(FILE_BYTES_MAX)}. Use the command line.`);
  }
  const data = new Uint8Array(await file.arrayBuffer());
  const encoding = { "255,254": "utf-16le", "254,255": "utf-16be" }[data.subarray(0, 2).join()];
  try {
    return new TextDecoder(encoding ?? "utf-8", { fatal: true }).decode(data);
  } catch {
    throw new Error("The file is not text in UTF-8 or UTF-16. Save it as UTF-8, uncompressed.");
  }
}

/** @param {string} text */
export const textLines = (text) => text.split(/\r\n?|\n/).filter((line) => line.trim());

/**
 * JSON Lines, an array, or one object. Each result is one line.
 * @param {string} text
 */
export function jsonDocuments(text) {
  const whole = tryParse(text);
  if (Array.isArray(whole)) return jsonParts(text);
  if (whole instanceof Object) return [`{${jsonParts(text).join(",")}}`];
  const invalid = text
    .split(/\r\n?|\n/)
    .findIndex((line) => line.trim() && tryParse(line) === undefined);
  if (invalid >= 0) throw new Error(`Line ${invalid + 1} is not JSON. Nothing was imported.`);
  return textLines(text);
}

/**
 * The separator is the one that the first line has most often.
 * @param {string} text
 */
function csvRows(text) {
  const [head] = text
    .replace(/"[^"]*"/g, "")
    .trimStart()
    .split(/[\r\n]/, 1);
  const [separator] = [",", ";", "\t"].sort((a, b) => head.split(b).length - head.split(a).length);
  const cell = new RegExp(
    `(?:"([^"]*(?:""[^"]*)*)"|(?!")([^${separator}\r\n]*))(${separator}|\r\n?|\n)`,
    "y",
  );
  const ended = `${text}\n`;
  /** @type {string[][]} */
  const rows = [[]];
  while (cell.lastIndex < ended.length) {
    const [, quoted, plain, end] = cell.exec(ended) ?? [];
    if (!end) throw new Error(`Row ${rows.length} has a stray quote. Nothing was imported.`);
    rows[rows.length - 1].push(quoted?.replaceAll('""', '"') ?? plain);
    if (end !== separator) rows.push([]);
  }
  return rows.filter((row) => row.some(Boolean));
}

/**
 * Each row becomes an object with the names of the first.
 * @param {string} text
 * @param {(name: string) => boolean} isText whether the cells of a column stay text
 */
export function csvDocuments(text, isText) {
  const [names = [], ...rows] = csvRows(text.replace(/^sep=.\r?\n/, ""));
  if (new Set(names).size < names.length) throw new Error("Two columns have the same name.");
  return rows.map((row, index) => {
    if (row.length !== names.length) {
      throw new Error(`Row ${index + 2} has ${row.length} cells instead of ${names.length}.`);
    }
    const members = names.map((name, column) => {
      const literal = row[column].trim() || "null";
      const isLiteral =
        !isText(name) && /^(null|true|false|-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?)$/i.test(literal);
      const value = isLiteral ? literal.toLowerCase() : JSON.stringify(row[column]);
      return `${JSON.stringify(name)}:${value}`;
    });
    return `{${members.join(",")}}`;
  });
}
