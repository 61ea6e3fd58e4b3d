// Mirrors.

/** @param {Visit} visit */
export function mirrorsPage(visit) {
  void visit;
}

/** @param {Visit} visit */
export function mirrorPage(visit) {
  void visit;
}
