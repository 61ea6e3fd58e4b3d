// Numbers, sizes, times and bytes as text.

const UNKNOWN = "–";
const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

/** @param {number | null} value */
export const count = (value) => (value === null ? UNKNOWN : WHOLE.format(value));

/** @param {number | null} value */
export const short = (value) => (value === null ? UNKNOWN : SHORT.format(value));

/** @param {number} value @param {string} noun */
export const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** @param {number | null} value */
export function bytes(value) {
  if (value === null) return UNKNOWN;
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), 5);
  return `${Number((value / 1024 ** power).toFixed(power && 1))} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.max(Math.round(seconds), 0)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} d`;
}

/** In the time zone of the browser. @param {number} milliseconds */
export function time(milliseconds) {
  const local = new Date(milliseconds - new Date(milliseconds).getTimezoneOffset() * 60000);
  return milliseconds < 0 || Number.isNaN(local.getTime()) ? String(milliseconds) : local.toISOString().replace("T", " ").slice(0, -1);
}

/** Shows the characters that would be invisible, or would reorder the text around them. @param {string} text */
export const visible = (text) =>
  text.replace(/(?![\n\t])[\p{Cc}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @param {Uint8Array} data */
export function hexDump(data) {
  const lines = [];
  for (let start = 0; start < data.length; start += 16) {
    const row = [...data.subarray(start, start + 16)];
    const digits = row.map((it) => it.toString(16).padStart(2, "0")).join(" ");
    const letters = String.fromCharCode(...row.map((it) => (it >= 32 && it < 127 ? it : 46)));
    lines.push(`${start.toString(16).padStart(8, "0")}  ${digits.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}
