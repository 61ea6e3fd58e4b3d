// The positions and ids of jobs, and what a duplicate means.

export const ID_HEADER = "laminarmq-id";
/** The headers with which a dead letter names its origin. */
export const ORIGIN_HEADER_PREFIX = "__dlq.errors.";

/** @param {{partition: number, offset: number}} job */
export const positionOf = ({ partition, offset }) => `${partition}-${offset}`;

/** @param {LogRecord["headers"]} headers */
export const idIn = (headers) => headers.findLast(({ key }) => key === ID_HEADER)?.value;

/**
 * Throws if the queue has stored nothing, so that the dialog keeps its text.
 * @param {Place} place
 */
export function checkStored(place) {
  if (!place.duplicate) return;
  const job = `${place.original ?? ""} job ${positionOf(place)}`.trim();
  const advice = place.original ? "" : ", or edit or reschedule that job if it is waiting";
  throw new Error(`Nothing was stored, because the ${job} has this id. Use another id${advice}.`);
}
