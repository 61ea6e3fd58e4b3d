// The bytes of keys, values and headers.

import { splitOnce } from "./format.js";

/** The numbers that Kafka's serializers write. */
export const NUMBER_FORMS = [
  ["int32", "a 32-bit integer"],
  ["int64", "a 64-bit integer"],
  ["double", "a double"],
];

/** @param {Uint8Array} data */
export const toBase64 = (data) =>
  btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join(""));

/**
 * @param {Valued} content
 * @returns {Uint8Array<ArrayBuffer> | null}
 */
export function bytesOf({ value, value_base64: base64 }) {
  if (base64 !== undefined) return Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0));
  return typeof value === "string" ? new TextEncoder().encode(value) : null;
}

/**
 * @param {LogRecord} record
 * @returns {Valued}
 */
export const keyOf = (record) => ({
  value: record.key,
  value_base64: record.key_base64,
  value_decoded: record.key_decoded,
});

/**
 * Without a form, binary data of 4 or 8 bytes counts as an integer.
 * @param {Valued} content
 * @returns {{form: string, text: string} | undefined}
 */
export function asNumber(content, form = "") {
  if (content.value_decoded || (!form && content.value_base64 === undefined)) return undefined;
  const view = new DataView((bytesOf(content) ?? new Uint8Array()).buffer);
  form ||= view.byteLength === 4 ? "int32" : "int64";
  if (view.byteLength !== (form === "int32" ? 4 : 8)) return undefined;
  if (form === "int32") return { form, text: String(view.getInt32(0)) };
  if (form === "int64") return { form, text: String(view.getBigInt64(0)) };
  return form === "double" ? { form, text: String(view.getFloat64(0)) } : undefined;
}

/** @param {string} form */
export const isNumberForm = (form) => NUMBER_FORMS.some(([name]) => name === form);

/**
 * @param {string} text
 * @param {string} form
 */
export function numberToBase64(text, form) {
  const view = new DataView(new ArrayBuffer(form === "int32" ? 4 : 8));
  const isInteger = /^\s*-?\d+\s*$/.test(text);
  const fits =
    form === "double"
      ? text.trim() !== "" && !Number.isNaN(Number(text))
      : isInteger && BigInt.asIntN(8 * view.byteLength, BigInt(text)) === BigInt(text);
  if (!fits) throw new Error(`"${text}" is no number of the type ${form}.`);
  if (form === "int32") view.setInt32(0, Number(text));
  else if (form === "int64") view.setBigInt64(0, BigInt(text));
  else view.setFloat64(0, Number(text));
  return toBase64(new Uint8Array(view.buffer));
}

/**
 * The name of a typed header, and its value if it has one.
 * @param {string} text
 * @param {boolean} needsValue
 */
export function headerIn(text, needsValue) {
  const parts = text.includes("=") ? splitOnce(text, "=") : [text];
  const [name] = parts;
  // In "link: /a?b=c", the equals sign is a part of the value.
  if (!name.trim() || /:\s+\S/.test(name) || (needsValue && parts.length === 1)) {
    throw new Error(`Write the header “${text.trim()}” as name=value.`);
  }
  return parts.map((part) => part.trim());
}
