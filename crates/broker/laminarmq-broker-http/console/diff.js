// The differences between two texts, by lines.

import { h, hint } from "./dom.js";

/** Above this product of the numbers of lines, the changed part is shown as removed and added. */
const CELLS_MAX = 4_000_000;
const CONTEXT_LINES = 3;

/**
 * @param {string} old
 * @param {string} now
 */
export function changes(old, now) {
  if (old === now) return hint("The texts are the same.");
  const lines = diff(old.split("\n"), now.split("\n"));
  /** @param {number} index */
  const isNearChange = (index) =>
    lines
      .slice(Math.max(index - CONTEXT_LINES, 0), index + CONTEXT_LINES + 1)
      .some(([mark]) => mark !== " ");
  const element = h("pre", { tabindex: 0 });
  lines.forEach(([mark, line], index) => {
    const text = `${mark} ${line}`;
    if (mark === "+") element.append(h("ins", { class: "added" }, text));
    else if (mark === "-") element.append(h("del", { class: "removed" }, text));
    else if (isNearChange(index)) element.append(h("div", {}, text));
    else if (isNearChange(index - 1)) element.append(h("div", { class: "muted" }, "  …"));
  });
  return element;
}

/**
 * @param {string[]} old
 * @param {string[]} now
 * @returns {[" " | "-" | "+", string][]}
 */
function diff(old, now) {
  let head = 0;
  let tail = 0;
  const shorter = Math.min(old.length, now.length);
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  const changed = align(old.slice(head, old.length - tail), now.slice(head, now.length - tail));
  return [
    ...marked(" ", old.slice(0, head)),
    ...changed,
    ...marked(" ", old.slice(old.length - tail)),
  ];
}

/**
 * @param {" " | "-" | "+"} mark
 * @param {string[]} lines
 * @returns {[" " | "-" | "+", string][]}
 */
const marked = (mark, lines) => lines.map((line) => [mark, line]);

/**
 * Keeps a longest common subsequence.
 * @param {string[]} old
 * @param {string[]} now
 */
function align(old, now) {
  if (old.length * now.length > CELLS_MAX) return [...marked("-", old), ...marked("+", now)];
  // Its length for the lines from each pair of positions on.
  const common = Array.from({ length: old.length + 1 }, () => new Uint16Array(now.length + 1));
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = now.length - 1; j >= 0; j--)
      common[i][j] =
        old[i] === now[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  }
  const lines = marked(" ", []);
  let i = 0;
  let j = 0;
  while (i < old.length || j < now.length) {
    if (i < old.length && old[i] === now[j]) {
      lines.push([" ", old[i]]);
      i++;
      j++;
    } else if (j === now.length || (i < old.length && common[i + 1][j] >= common[i][j + 1])) {
      lines.push(["-", old[i++]]);
    } else {
      lines.push(["+", now[j++]]);
    }
  }
  return lines;
}
