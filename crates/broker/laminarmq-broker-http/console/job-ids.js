// The ids of jobs: what a duplicate means, and how a job is replaced.

import { get, hasStatus, path, send, withQuery } from "./api.js";
import { messageOf } from "./dom.js";
import { checkbox } from "./forms.js";

export const ID_HEADER = "laminarmq-id";

/** @param {LogRecord["headers"]} headers */
export const idIn = (headers) => headers.findLast(({ key }) => key === ID_HEADER)?.value;

/**
 * Throws if the queue has stored nothing, so that the dialog keeps its text.
 * @param {Place} place
 */
export function checkStored({ partition, offset, duplicate, original }) {
  if (!duplicate) return;
  const job = `${original ?? ""} job ${partition}-${offset}`.trim();
  throw new Error(
    `Nothing was stored, because the ${job} has this id. ` +
      (original ? "Replace that job, or use another id." : "Use another id."),
  );
}

/** The field `replace` of a form. */
export const replacementField = (checked = false) =>
  checkbox("Replace the jobs with this id: cancel them first", "replace", checked);

/**
 * The same for the edited copy of a record. It appears only if that is a job with an id.
 * @param {string} topic
 * @param {LogRecord} [original]
 */
export function replacementOf(topic, original) {
  if (!original || !idIn(original.headers)) return null;
  const field = replacementField(true);
  field.hidden = true;
  const reveal = () => field.removeAttribute("hidden");
  // Otherwise it is no queue, or the user could not cancel its jobs either.
  get(path`queues/${topic}`).then(reveal, () => field.remove());
  return field;
}

/**
 * Cancels the jobs with an id and frees it, and then sends the new job.
 * @template T
 * @param {string} queue
 * @param {string} id
 * @param {() => Promise<T>} sendJob
 */
export async function replacing(queue, id, sendJob) {
  const target = withQuery(path`queues/${queue}/jobs/${`id:${id}`}`, { free_id: "true" });
  try {
    await send("DELETE", target);
  } catch (error) {
    // No job has the id, or the queue will report the new one as a duplicate of a finished one.
    if (hasStatus(error, 404) || (hasStatus(error, 409) && (await isFinished(queue, id)))) {
      return sendJob();
    }
    throw error;
  }
  return sendJob().catch((error) => {
    throw new Error(`The earlier job is cancelled, but sending has failed. ${messageOf(error)}`);
  });
}

/**
 * @param {string} queue
 * @param {string} id
 */
const isFinished = async (queue, id) =>
  (await get(path`queues/${queue}/jobs/${`id:${id}`}`)).state === "finished";
