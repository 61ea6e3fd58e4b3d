// The state of a job: why it waits, until when it is held, or how it has ended.

import { path, withQuery } from "./api.js";
import { badge, h, hint, link } from "./dom.js";
import { count, time } from "./format.js";
import { positionOf } from "./job-ids.js";

/** @param {number} value */
export const deliveryCount = (value) =>
  `${count(value)} ${value === 1 ? "delivery" : "deliveries"}`;

/**
 * A link to the page of a queue that shows and explains this job.
 * @param {string} queue
 * @param {string} position
 * @param {string} label
 */
export const jobSearchLink = (queue, position, label) =>
  link(withQuery(path`#/queues/${queue}`, { job: position }), label);

/**
 * @param {string} queue
 * @param {JobWait} wait
 */
const waitReason = (queue, { cause, text, until, job }) =>
  hint(
    cause === "worker" ? "Waits: " : "Waits because ",
    text,
    typeof until === "number" && ` until ${time(until)}`,
    ". ",
    job && jobSearchLink(queue, job, `Show job ${job}`),
  );

/**
 * @param {Queue} queue
 * @param {Job} job
 * @returns {Child}
 */
function ending({ dead_letter_queue: letters }, { replaced_by: successor, outcome, letter }) {
  if (successor) return `Replaced by ${successor}`;
  if (outcome === "accepted") return "Accepted by its worker";
  if (outcome === "cancelled") return "Cancelled or purged";
  if (!letter || !letters) return "Accepted, cancelled, or moved to the dead letters";
  return ["Moved to the dead letters: ", jobSearchLink(letters, letter, `Letter ${letter}`)];
}

/**
 * A list of the oldest jobs has no explanations, so it links to them.
 * @param {Queue} queue
 * @param {Job} job
 */
export function jobState(queue, job) {
  const { state, deliveries, due, waits, held_until: heldUntil, schedule, last_error: error } = job;
  const question = state === "held" ? "Until when?" : "Why does it wait?";
  return [
    badge(state, state === "failed" ? "bad" : "muted"),
    deliveries ? ` ${deliveryCount(deliveries)}` : "",
    state === "finished" && hint(ending(queue, job)),
    typeof due === "number" && hint(`Due ${time(due)}`),
    typeof heldUntil === "number" && hint(`Held until ${time(heldUntil)}`),
    waits?.map((wait) => waitReason(queue.name, wait)),
    !waits &&
      (state === "ready" || state === "held") &&
      hint(jobSearchLink(queue.name, positionOf(job), question)),
    schedule && hint(`From the schedule ${schedule.name}, for ${time(schedule.due)}`),
    error && h("div", { class: "bad" }, `Last error: ${error}`),
  ];
}
