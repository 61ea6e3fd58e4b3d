// One record, as JSON, text or hex.

import { get, path, withQuery } from "./api.js";
import { asNumber, bytesOf, keyOf } from "./content.js";
import { bar, button, card, download, facts, h, hint, link, stack, table, update } from "./dom.js";
import { FORMATS, escaped, bytes, hex, hexDump, time } from "./format.js";
import { editAndSend } from "./job-changes.js";
import { prettyJson, readableJson, tryParse } from "./json.js";
import { needing } from "./permissions.js";
import { writeRecord } from "./write.js";

/** Browsers are slow with more, so it takes a click. */
const SHOWN_BYTES = 32768;
const PREVIEW_CHARS = 300;
const PREVIEW_BYTES = 48;
/** A browser would collapse these, or show them as a space or not at all. */
const AMBIGUOUS = /^ +| +$| {2,}|(?! )[\s\u00ad\u200b\u2060]/g;
const HEADERS_SHOWN = 200;

/** @param {string} text */
const muted = (text) => h("span", { class: "muted" }, text);

/**
 * The start, on one line.
 * @param {Valued} content
 * @returns {Child}
 */
export function preview({ value, value_base64: base64, value_decoded: decoded }) {
  const text = (decoded?.json ?? value)?.slice(0, PREVIEW_CHARS);
  if (text !== undefined) return /^\s*[{[]/.test(text) ? readableJson(text) : text;
  if (base64 === undefined) return muted("null");
  const start = base64.slice(0, (PREVIEW_BYTES / 3) * 4);
  const digits = hex([...(bytesOf({ value_base64: start }) ?? [])]);
  return [muted("hex "), digits, start !== base64 && "…"];
}

/**
 * The parameter `key_text` of the API finds the key by this text.
 * @param {LogRecord} record
 * @param {string} [form]
 */
export function keyPreview(record, form) {
  const number = asNumber(keyOf(record), form);
  if (number) return [muted(`${number.form} `), number.text];
  const text = record.key_decoded?.json ?? record.key;
  if (typeof text !== "string") return preview(keyOf(record));
  const start = text.slice(0, PREVIEW_CHARS).replace(/\p{Cs}$/u, "");
  return [start.replace(AMBIGUOUS, escaped) || muted('""'), start !== text && "…"];
}

/**
 * The ways to show it, the best first, each with its bytes.
 * @param {Valued} content
 * @param {Uint8Array} data
 */
function viewsOf(content, data) {
  const isJson = typeof tryParse(content.value ?? "") === "object";
  const json = bytesOf({ value: content.value_decoded?.json }) ?? (isJson ? data : null);
  const number = bytesOf({ value: asNumber(content)?.text });
  /** @type {Map<string, Uint8Array>} */
  const views = new Map();
  if (json) views.set("JSON", json);
  if (content.value_base64 !== undefined) views.set("Hex", data);
  if (number) views.set("Number", number);
  return views.set("Text", data).set("Hex", data);
}

/** @param {Decoded} decoded */
const schemaNote = ({ schema_id: id, format, error }) =>
  hint(
    link(withQuery("#/schemas", { id }), `Schema ${id}`),
    ` (${FORMATS[format]})`,
    error && `: ${error}`,
  );

/**
 * @param {string} title
 * @param {Valued} content
 * @param {string} file
 */
function viewer(title, content, file) {
  const data = bytesOf(content);
  if (data === null) return hint(`${title}: null`);
  const views = [...viewsOf(content, data)];
  const label = h("strong", { class: "grow" }, `${title} (${bytes(data.length)})`);
  const save = button("Download", () => download(file, [data]), "small");
  const element = stack();

  /**
   * @param {[string, Uint8Array]} view
   * @param {number} limit
   */
  function show(view, limit) {
    const [name, whole] = view;
    const part = whole.subarray(0, limit);
    const text = name === "Hex" ? hexDump(part) : new TextDecoder().decode(part);
    const switches = views.map((other) => {
      const control = button(other[0], () => show(other, limit), "small");
      control.ariaPressed = String(other === view);
      return control;
    });
    const showAll = button(`Show all ${bytes(whole.length)}`, () => show(view, Infinity), "small");
    update(
      element,
      bar(label, switches, save),
      content.value_decoded && schemaNote(content.value_decoded),
      h("pre", { tabindex: 0 }, name === "JSON" ? prettyJson(text) : text),
      whole.length > limit && bar(showAll),
    );
  }

  show(views[0], SHOWN_BYTES);
  return element;
}

/** @param {LogRecord["headers"]} headers */
const headerTable = (headers) => [
  table("Headers", headers.slice(0, HEADERS_SHOWN), "", [
    ["Header", (header) => header.key.slice(0, PREVIEW_CHARS), "mono clip"],
    ["Value", (header) => header.value?.slice(0, SHOWN_BYTES) ?? preview(header), "mono wrap"],
  ]),
  headers.length > HEADERS_SHOWN &&
    hint(`These are ${HEADERS_SHOWN} of ${headers.length} headers.`),
];

/**
 * @param {string} topic
 * @param {LogRecord} record
 * @param {() => unknown} onWritten
 */
export function details(topic, record, onWritten) {
  const file = `${topic}-${record.partition}-${record.offset}`;
  const tombstone = { ...record, value: null, value_base64: undefined, value_decoded: undefined };
  const edit = button("Edit and send", () => editAndSend(topic, record, onWritten), "small");
  const erase = button(
    "Write tombstone",
    () => writeRecord(topic, onWritten, tombstone, record.partition),
    "small",
  );
  const controls = record.key === null ? [edit] : [edit, erase];
  return stack(
    viewer("Value", record, file),
    viewer("Key", keyOf(record), `${file}-key`),
    record.headers.length > 0 && headerTable(record.headers),
    bar(controls.map((control) => needing(control, ["Write", "topic", topic]))),
  );
}

/** @param {Visit} visit */
export async function recordCard({ signal, query, reload, path: [, topic, , partition, offset] }) {
  const target = path`topics/${topic}/partitions/${partition}/records/${offset}`;
  /** @type {LogRecord} */
  const record = await get(
    withQuery(target, { decode: "true", isolation: query.get("isolation") ?? "" }),
    signal,
  );
  return card(
    "Record",
    facts({ Partition: partition, Offset: offset, Time: time(record.timestamp) }),
    details(topic, record, reload),
  );
}
