// One record, as JSON, text or hex.

import { get, path, withQuery } from "./api.js";
import { button, card, facts, h, problem, table, update } from "./dom.js";
import { bytes, hexDump, time } from "./format.js";

/** Browsers are slow with more, so it takes a click. */
const SHOWN_BYTES = 32768;
const PREVIEW_CHARS = 300;
const HEADERS_SHOWN = 200;
const INDENT_MAX = 40;
/** @type {Values} */
export const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** @param {Valued} it @returns {Uint8Array<ArrayBuffer> | null} */
function bytesOf({ value, value_base64: base64 }) {
  if (base64 !== undefined) return Uint8Array.from(atob(base64), (it) => it.charCodeAt(0));
  return typeof value === "string" ? new TextEncoder().encode(value) : null;
}

/** @param {LogRecord} record @returns {Valued} */
export const keyOf = (record) => ({ value: record.key, value_base64: record.key_base64, value_decoded: record.key_decoded });

/** The start, on one line. @param {Valued} it @returns {Child} */
export function preview({ value, value_base64: base64, value_decoded: decoded }) {
  if (decoded?.json !== undefined) return decoded.json.slice(0, PREVIEW_CHARS);
  if (base64 === undefined) return value?.slice(0, PREVIEW_CHARS) ?? h("span", { class: "muted" }, "null");
  const start = [...(bytesOf({ value_base64: base64.slice(0, 64) }) ?? [])];
  return [h("span", { class: "muted" }, "hex "), start.map((it) => it.toString(16).padStart(2, "0")).join(" ")];
}

/** @param {string | null | undefined} text */
function isJson(text) {
  try {
    return typeof JSON.parse(text ?? "") === "object";
  } catch {
    return false;
  }
}

/** Indents the tokens as they are written: a parser would round long numbers. @param {string} text @returns {Child} */
export function prettyJson(text) {
  const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g) ?? [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  return tokens.map((token, at) => {
    if (token === "{" || token === "[") return (depth += 1, token + newLine());
    if (token === "}" || token === "]") return (depth -= 1, newLine() + token);
    if (token === "," || token === ":") return token + (token === "," ? newLine() : " ");
    const kind = tokens[at + 1] === ":" ? "key" : "string";
    return tokens.length > SHOWN_BYTES ? token : h("span", { class: `json-${token.startsWith('"') ? kind : "other"}` }, token);
  }).reduce(joinTexts, []);
}

/** Keeps the number of nodes low. @param {Child[]} all @param {Child} next */
function joinTexts(all, next) {
  const last = all.at(-1);
  if (typeof last === "string" && typeof next === "string") all[all.length - 1] = last + next;
  else all.push(next);
  return all;
}

/** @param {string} title @param {Valued} content @param {string} file */
function viewer(title, content, file) {
  const data = bytesOf(content);
  if (data === null) return h("p", { class: "muted" }, `${title}: null`);
  const decoded = content.value_decoded;
  const json = bytesOf({ value: decoded?.json }) ?? (isJson(content.value) ? data : null);
  const formats = json ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
  let [format, limit] = [json || content.value_base64 === undefined ? formats[0] : "Hex", SHOWN_BYTES];
  const element = h("div", { class: "stack" });
  const download = () => {
    const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
    h("a", { href, download: file }).click();
    URL.revokeObjectURL(href);
  };
  const show = (/** @type {string} */ chosen, bytesMax = limit) => {
    [format, limit] = [chosen, bytesMax];
    const whole = (format === "JSON" && json) || data;
    const part = whole.subarray(0, limit);
    const text = format === "Hex" ? hexDump(part) : new TextDecoder().decode(part);
    const switches = formats.map((it) => h("button", { type: "button", class: "small", "aria-pressed": String(it === format), click: () => show(it) }, it));
    update(element,
      h("div", { class: "bar" }, h("strong", { class: "grow" }, `${title} (${bytes(data.length)})`), switches, button("Download", download, "small")),
      decoded && h("p", { class: "muted" }, h("a", { href: withQuery("#/schemas", { id: decoded.schema_id }) }, `Schema ${decoded.schema_id}`), ` (${FORMATS[decoded.format]})`, decoded.error && `: ${decoded.error}`),
      h("pre", { tabindex: 0 }, format === "JSON" ? prettyJson(text) : text),
      whole.length > limit && h("div", {}, button(`Show all ${bytes(whole.length)}`, () => show(format, Infinity), "small")));
  };
  show(format);
  return element;
}

/** @param {string} topic @param {LogRecord} record */
export function details(topic, record) {
  const file = `${topic}-${record.partition}-${record.offset}`;
  return h("div", { class: "stack" },
    viewer("Value", record, file),
    viewer("Key", keyOf(record), `${file}-key`),
    record.headers.length > 0 && table("Headers", record.headers.slice(0, HEADERS_SHOWN), "", [
      ["Header", (it) => it.key.slice(0, PREVIEW_CHARS), "mono clip"],
      ["Value", (it) => it.value?.slice(0, SHOWN_BYTES) ?? preview(it), "mono wrap"],
    ]),
    record.headers.length > HEADERS_SHOWN && h("p", { class: "muted" }, `These are ${HEADERS_SHOWN} of ${record.headers.length} headers.`));
}

/** @param {Visit} visit @param {string} topic @param {string} partition @param {string} offset */
export function recordPage({ signal }, topic, partition, offset) {
  const content = h("div", { class: "stack" });
  get(path`topics/${topic}/partitions/${partition}/records/${offset}?decode=true`, signal).then(
    (record) => update(content, facts({ Partition: record.partition, Offset: record.offset, Time: time(record.timestamp) }), details(topic, record)),
    (error) => update(content, problem(error)));
  return card("Record", content);
}
