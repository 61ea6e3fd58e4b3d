// The ids of jobs: what a duplicate means, and how a job is replaced.

import { get, hasStatus, path, responseTo, withQuery } from "./api.js";
import { messageOf } from "./dom.js";
import { plural } from "./format.js";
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
export const replacementField = () =>
  checkbox("Replace the jobs with this id: cancel them first", "replace");

/**
 * The same for the edited copy of a record. It appears only if that is a job with an id.
 * @param {string} topic
 * @param {LogRecord} [original]
 */
export function replacementOf(topic, original) {
  if (!original || !idIn(original.headers)) return null;
  const field = checkbox("Replace the jobs with this id, unless it is changed", "replace", true);
  field.hidden = true;
  const reveal = () => field.removeAttribute("hidden");
  // Otherwise it is no queue, or the user could not cancel its jobs either.
  get(path`queues/${topic}`).then(reveal, () => field.remove());
  return field;
}

/**
 * Sends a job. With an `id`, it first cancels the jobs that have it, and frees it.
 * @param {string} queue
 * @param {string | undefined} id
 * @param {() => Promise<string>} sendJob returns the message of its success
 */
export async function replacing(queue, id, sendJob) {
  const headers = id && (await cancel(queue, id));
  if (!headers) return sendJob();
  const count = Number(headers.get("laminarmq-cancelled-jobs"));
  const cancelled = `Cancelled ${plural(count, "job")} with this id.`;
  const keeper = headers.get("laminarmq-id-kept-by");
  if (headers.get("laminarmq-search-complete") === "false") {
    throw new Error(`${cancelled} Nothing was sent, because further ones may be left. Try again.`);
  }
  if (keeper) {
    throw new Error(
      `${cancelled} Nothing was sent, because the finished job ${keeper} keeps the id. ` +
        "Use another id.",
    );
  }
  const sent = await sendJob().catch((error) => {
    throw new Error(`${cancelled} Sending has failed. ${messageOf(error)}`);
  });
  return count > 0 ? `${cancelled} ${sent}` : sent;
}

/**
 * Returns the headers of the response, or null if there is nothing to cancel.
 * @param {string} queue
 * @param {string} id
 */
async function cancel(queue, id) {
  const target = withQuery(path`queues/${queue}/jobs/${`id:${id}`}`, { free_id: "true" });
  try {
    return (await responseTo(target, { method: "DELETE" })).headers;
  } catch (error) {
    // No job has the id, or the queue will report the new one as a duplicate of a finished one.
    if (hasStatus(error, 404) || (hasStatus(error, 409) && (await isFinished(queue, id)))) {
      return null;
    }
    throw error;
  }
}

/**
 * @param {string} queue
 * @param {string} id
 */
const isFinished = async (queue, id) =>
  (await get(path`queues/${queue}/jobs/${`id:${id}`}`)).state === "finished";
