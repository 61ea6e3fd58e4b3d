// Records as a table for spreadsheets, with a column for each field of their JSON values.

import { asNumber, keyOf } from "./content.js";
import { jsonMembers, tryParse } from "./json.js";

/** A value that needs further columns stays whole. */
const FIELDS_MAX = 200;
/** Objects below this depth stay whole. */
const DEPTH_MAX = 4;
/** A spreadsheet keeps 15 digits. */
const EXACT_NUMBER = /^-?(\d{1,15}|(?=[\d.]{3,16}$)\d+\.\d+)$/;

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

/** @param {string} json */
function fieldCell(json) {
  if (json === "null") return "";
  if (EXACT_NUMBER.test(json) || json === "true" || json === "false") return json;
  return cell(json.startsWith('"') ? JSON.parse(json) : json);
}

/**
 * @param {string} name
 * @param {string} json
 * @returns {[name: string, cell: string][]}
 */
function fieldsOf(name, json, depth = 0) {
  const members = json.startsWith("{") && depth < DEPTH_MAX ? jsonMembers(json) : [];
  if (members.length === 0) return [[name, fieldCell(json)]];
  return members.flatMap(([member, value]) => fieldsOf(`${name}.${member}`, value, depth + 1));
}

export class CsvTable {
  /**
   * The number of each column of the values, by its name.
   * @type {Map<string, number>}
   */
  #columns = new Map();
  /** @type {{start: string, values: string[], headers: string}[]} */
  #rows = [];

  /** @param {string} keyForm */
  constructor(keyForm) {
    this.keyForm = keyForm;
  }

  /**
   * Returns the number of characters that it keeps for the record.
   * @param {LogRecord} record
   */
  add(record) {
    const key = asNumber(keyOf(record), this.keyForm)?.text ?? textOf(keyOf(record));
    const headers = record.headers.map((header) => `${header.key}=${textOf(header)}`).join("\n");
    const instant = new Date(record.timestamp).toJSON() ?? record.timestamp;
    const start = [record.partition, record.offset, instant, cell(key)].join(",");
    const values = [];
    for (const [name, text] of this.#fieldsOf(textOf(record))) {
      const column = this.#columns.get(name) ?? this.#columns.size;
      this.#columns.set(name, column);
      values[column] = text;
    }
    this.#rows.push({ start, values, headers: cell(headers) });
    return start.length + values.join().length + headers.length;
  }

  lines() {
    const names = [...this.#columns.keys()];
    const head = ["\ufeffpartition,offset,time,key", ...names.map(cell), "headers"];
    const rows = this.#rows.map(({ start, values, headers }) =>
      [start, ...names.map((_, column) => values[column]), headers].join(","),
    );
    return [head.join(","), ...rows].map((line) => `${line}\r\n`);
  }

  /** @param {string} value */
  #fieldsOf(value) {
    const json = value.trim();
    const fields = json.startsWith("{") && tryParse(json) ? fieldsOf("value", json) : [];
    const names = new Set(fields.map(([name]) => name));
    const added = [...names].filter((name) => !this.#columns.has(name)).length;
    const fits =
      names.size === fields.length && (added === 0 || this.#columns.size + added <= FIELDS_MAX);
    return fields.length > 0 && fits ? fields : [["value", cell(value)]];
  }
}
