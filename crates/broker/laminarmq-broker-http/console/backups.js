// The backup and its restore points.

/** @param {Visit} visit */
export function backupsPage(visit) {
  void visit;
}
