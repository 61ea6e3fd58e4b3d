// Works on JSON as it is written, because a parser would round long numbers.

import { h } from "./dom.js";

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g;
const INDENT_MAX = 40;
/** Browsers are slow with more elements. */
const COLORED_TOKENS_MAX = 32768;

/** @param {string} token */
const depthChange = (token) =>
  Number(token === "{" || token === "[") - Number(token === "}" || token === "]");

/**
 * @param {string} text
 * @returns {any} undefined if it is no JSON
 */
export function tryParse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Shows the characters of escapes such as \u00e4.
 * @param {string} token
 */
const readable = (token) => (token.includes("\\") && JSON.stringify(tryParse(token))) || token;

/** @param {string} text */
export const readableJson = (text) => text.replace(TOKEN, readable);

/**
 * The tokens with their line breaks, each with its class if it has a color.
 * @param {string} text
 * @returns {string[][]}
 */
function layOut(text) {
  const tokens = text.match(TOKEN) ?? [];
  let depth = 0;
  return tokens.map((token, index) => {
    const change = depthChange(token);
    depth = Math.max(depth + change, 0);
    const lineBreak = `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
    if (change > 0 || token === ",") return [token + lineBreak];
    if (change < 0) return [lineBreak + token];
    if (token === ":") return [": "];
    if (!token.startsWith('"')) return [token, "json-other"];
    return [readable(token), tokens[index + 1] === ":" ? "json-key" : "json-string"];
  });
}

/** @param {string} text */
export const indentedJson = (text) =>
  layOut(text)
    .map(([piece]) => piece)
    .join("");

/**
 * @param {string} text
 * @returns {Child}
 */
export function prettyJson(text) {
  const pieces = layOut(text);
  if (pieces.length > COLORED_TOKENS_MAX) return indentedJson(text);
  return pieces.map(([piece, kind]) => (kind ? h("span", { class: kind }, piece) : piece));
}

/**
 * The elements of a valid array, or the members of an object, each on one line.
 * @param {string} text
 */
export function jsonParts(text) {
  const parts = [""];
  let depth = 0;
  for (const [token] of text.trim().slice(1, -1).matchAll(TOKEN)) {
    depth += depthChange(token);
    if (token === "," && depth === 0) parts.push("");
    else parts[parts.length - 1] += token.replace(/[\r\n]/g, "");
  }
  return parts.filter(Boolean);
}

/**
 * The names and values of a valid object.
 * @param {string} text
 * @returns {[name: string, json: string][]}
 */
export const jsonMembers = (text) =>
  jsonParts(text).map((member) => {
    const [[name]] = member.matchAll(TOKEN);
    return [JSON.parse(name), member.slice(name.length + ":".length)];
  });
