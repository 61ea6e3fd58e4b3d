// Numbers, sizes, times and bytes as text.

const UNKNOWN = "–";
const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const ZONE = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" });
const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** @type {Values} */
export const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** @param {number | null} value */
export const count = (value) => (value === null ? UNKNOWN : WHOLE.format(value));

/** @param {number | null} value */
export const short = (value) => (value === null ? UNKNOWN : SHORT.format(value));

/**
 * @param {number} value
 * @param {string} noun
 */
export const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** A message may begin with the name of a file, a topic or a config, whose case matters. */
const FIRST_WORD =
  /^((it|there|this|that|nothing|none) |[a-z]+[,:;]? (?!(is|has|looks|starts|ends|needs|lacks) ))/;

/** @param {string} text */
export const capitalized = (text) =>
  FIRST_WORD.test(text) ? text.charAt(0).toUpperCase() + text.slice(1) : text;

/**
 * @param {string} text
 * @param {[RegExp, string][]} replacements applied in this order
 */
export const reworded = (text, replacements) =>
  replacements.reduce((result, [pattern, words]) => result.replace(pattern, words), text);

/** @param {number | null} value */
export function bytes(value) {
  if (value === null) return UNKNOWN;
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), 5);
  return `${Number((value / 1024 ** power).toFixed(power && 1))} ${SIZE_UNITS[power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.max(Math.round(seconds), 0)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} d`;
}

/** The zone in which times are shown and entered: UTC, or else that of the browser. */
export const chosenZone = { isUtc: false };

export const BROWSER_ZONE = ZONE.resolvedOptions().timeZone;

/**
 * In the form of ISO 8601, in the chosen zone and without naming it.
 * @param {number} milliseconds
 */
export function localTime(milliseconds) {
  const minutes = chosenZone.isUtc ? 0 : new Date(milliseconds).getTimezoneOffset();
  return new Date(milliseconds - minutes * 60000).toISOString().slice(0, -"Z".length);
}

/**
 * The inverse of `localTime`. A text that names its zone keeps it.
 * @param {string} text
 */
export const parseTime = (text) =>
  Date.parse(chosenZone.isUtc && /T[\d:.]+$/.test(text) ? `${text}Z` : text);

/**
 * The offset of the chosen zone at that time, such as "UTC+2".
 * @param {number} milliseconds
 */
export function zone(milliseconds) {
  if (chosenZone.isUtc) return "UTC";
  const name = ZONE.formatToParts(milliseconds).find((part) => part.type === "timeZoneName");
  return name?.value.replace("GMT", "UTC").replace(/\+0$/, "");
}

/**
 * In the chosen zone, which it names.
 * @param {number} milliseconds
 */
export function time(milliseconds) {
  if (milliseconds < 0 || milliseconds >= Date.UTC(10_000)) return String(milliseconds);
  return `${localTime(milliseconds).replace("T", " ")} ${zone(milliseconds)}`;
}

/**
 * @param {string} text
 * @param {string} separator
 */
export function splitOnce(text, separator) {
  const [head, ...rest] = text.split(separator);
  return [head, rest.join(separator)];
}

/** @param {number[]} data */
export const hex = (data) => data.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");

/**
 * Each character as `\uXXXX`.
 * @param {string} text
 */
export const escaped = (text) =>
  text.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * Shows the characters that would be invisible, or would reorder the text around them.
 * @param {string} text
 */
export const visible = (text) =>
  text.replace(/(?![\n\t])[\p{Cc}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, escaped);

/** @param {Uint8Array} data */
export function hexDump(data) {
  const lines = [];
  for (let start = 0; start < data.length; start += 16) {
    const row = [...data.subarray(start, start + 16)];

    const letters = String.fromCharCode(
      ...row.map((byte) => (byte >= 32 && byte < 127 ? byte : 46)),
    );
    lines.push(`${start.toString(16).padStart(8, "0")}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}
