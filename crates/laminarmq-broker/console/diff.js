// The differences between two texts, by lines.

/** Above this product of the numbers of lines, the changed part is shown as removed and added. */
const CELLS_MAX = 4_000_000;

/** @param {string[]} old @param {string[]} now @returns {[" " | "-" | "+", string][]} */
export function diff(old, now) {
  let [head, tail] = [0, 0];
  const shorter = Math.min(old.length, now.length);
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  const changed = align(old.slice(head, old.length - tail), now.slice(head, now.length - tail));
  return [...marked(" ", old.slice(0, head)), ...changed, ...marked(" ", old.slice(old.length - tail))];
}

/** @param {" " | "-" | "+"} mark @param {string[]} lines @returns {[" " | "-" | "+", string][]} */
const marked = (mark, lines) => lines.map((it) => [mark, it]);

/** Keeps a longest common subsequence. @param {string[]} old @param {string[]} now */
function align(old, now) {
  if (old.length * now.length > CELLS_MAX) return [...marked("-", old), ...marked("+", now)];
  // Its length for the lines from each pair of positions on.
  const common = Array.from({ length: old.length + 1 }, () => new Uint16Array(now.length + 1));
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = now.length - 1; j >= 0; j--) common[i][j] = old[i] === now[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  }
  const lines = marked(" ", []);
  for (let [i, j] = [0, 0]; i < old.length || j < now.length;) {
    if (i < old.length && old[i] === now[j]) lines.push([" ", (j++, old[i++])]);
    else if (j === now.length || (i < old.length && common[i + 1][j] >= common[i][j + 1])) lines.push(["-", old[i++]]);
    else lines.push(["+", now[j++]]);
  }
  return lines;
}
