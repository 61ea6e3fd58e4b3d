// The jobs of a queue: the oldest ones, and what an operator can do with one.

import { get, path, send, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { bar, button, h, hint, link, notify, problem, table } from "./dom.js";
import { count, time } from "./format.js";
import { checkbox } from "./forms.js";
import { editAndSend, isWaiting, reschedule } from "./job-changes.js";
import { idIn, positionOf } from "./job-ids.js";
import { jobState } from "./job-state.js";
import { live } from "./live.js";
import { needing } from "./permissions.js";
import { keyPreview, preview } from "./record.js";

const OLDEST_FIRST = 10;
/** The limit of the API. */
const OLDEST_MAX = 500;

/** @typedef {(jobs: Job[], empty: string) => Child} JobTable */

/**
 * @param {string} queue
 * @returns {Right[]}
 */
export const workerRights = (queue) => [
  ["Read", "topic", queue],
  ["Read", "group", queue],
];

/**
 * @param {string} queue
 * @param {Job} job
 */
export const jobLink = (queue, job) =>
  job.lacksRecord
    ? positionOf(job)
    : link(path`#/topics/${queue}/records/${job.partition}/${job.offset}`, positionOf(job));

/** @param {Job} job */
export function content(job) {
  if (job.lacksRecord) return h("span", { class: "muted" }, "deleted, or too large to show");
  return [job.key !== null && h("div", { class: "muted" }, keyPreview(job)), preview(job)];
}

/**
 * @param {string} queue
 * @param {Job} job
 * @param {() => unknown} onChange
 * @param {"job" | "letter"} noun
 */
export function cancelButton(queue, job, onChange, noun) {
  const [verb, participle] = noun === "job" ? ["Cancel", "Cancelled"] : ["Discard", "Discarded"];
  const position = positionOf(job);
  const consequence = `This removes the ${noun} ${position} from ${queue}. It cannot be undone.`;
  const action = `${verb} ${noun}`;
  const hasId = noun === "job" && !job.lacksRecord && Boolean(idIn(job.headers));
  function done() {
    notify(`${participle} the ${noun} ${position}.`);
    onChange();
  }
  function confirm() {
    const fields = hasId && checkbox("Free its id, so that it can be sent again", "free_id");
    confirmPlan({ title: action, action }, fields, (values) => ({
      view: h("p", {}, consequence),
      apply: () => send("DELETE", withQuery(path`queues/${queue}/jobs/${position}`, values)),
      done,
    }));
  }
  return isWaiting(job) && needing(button(verb, confirm, "small danger"), ...workerRights(queue));
}

/**
 * @param {string} queue
 * @param {Job} job
 * @param {() => unknown} onChange
 */
function runButton(queue, job, onChange) {
  async function run() {
    await send("POST", path`queues/${queue}/jobs/${positionOf(job)}/run`);
    notify(`The job ${positionOf(job)} is ready.`);
    await onChange();
  }
  const control = button("Run now", run, "small");
  return job.state === "delayed" && needing(control, ...workerRights(queue));
}

/**
 * @param {Queue} queue
 * @param {Job} job
 * @param {() => unknown} onChange
 */
function rescheduleButton({ name, max_delay: delayMax }, job, onChange) {
  const control = button("Reschedule", () => reschedule(name, job, onChange), "small");
  const mayMove = job.state === "delayed" || (job.state === "ready" && delayMax > 0);
  return mayMove && needing(control, ["Write", "topic", name], ...workerRights(name));
}

/**
 * @param {string} queue which has the job or the letter
 * @param {Job} job
 * @param {() => unknown} onChange
 */
export function editButton(queue, job, onChange) {
  const control = button("Edit", () => editAndSend(queue, job, onChange), "small");
  /** @type {Right} */
  const writing = ["Write", "topic", job.dead_letter?.queue ?? queue];
  return isWaiting(job) && !job.lacksRecord && needing(control, writing, ...workerRights(queue));
}

/**
 * @param {Queue} queue
 * @param {() => unknown} onChange
 * @returns {JobTable}
 */
export const jobTable = (queue, onChange) => (jobs, empty) =>
  h(
    "div",
    { class: "records" },
    table("Jobs", jobs, empty, [
      ["Job", (job) => jobLink(queue.name, job)],
      ["State", (job) => jobState(queue, job), "wrap"],
      ["Sent", (job) => !job.lacksRecord && time(job.timestamp)],
      ["Key and value", content, "mono clip"],
      [
        "",
        (job) => [
          runButton(queue.name, job, onChange),
          rescheduleButton(queue, job, onChange),
          editButton(queue.name, job, onChange),
          cancelButton(queue.name, job, onChange, "job"),
        ],
        "actions",
      ],
    ]),
  );

/**
 * @param {AbortSignal} signal
 * @param {string} queue
 * @param {JobTable} show
 * @param {string} empty
 */
export function oldestJobs(signal, queue, show, empty) {
  let limit = OLDEST_FIRST;
  async function load() {
    /** @type {{jobs: Job[], unavailable_partitions: number[]}} */
    const peeked = await get(
      withQuery(path`queues/${queue}/jobs`, { limit, decode: true }),
      signal,
    );
    return { ...peeked, limit };
  }
  function showMore() {
    limit = Math.min(5 * limit, OLDEST_MAX);
    list.refresh();
  }
  const list = live(signal, load, ({ jobs, unavailable_partitions: missing }) => [
    missing.length > 0 &&
      problem(`These partitions have no leader, and are missing: ${missing.join(", ")}.`),
    show(jobs, empty),
    jobs.length >= limit &&
      bar(
        hint(`These are the oldest ${count(limit)}; search for others.`),
        limit < OLDEST_MAX && button("Show more", showMore, "small"),
      ),
  ]);
  return list;
}
