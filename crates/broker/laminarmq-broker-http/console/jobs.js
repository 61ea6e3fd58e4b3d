// The jobs of a queue: the oldest ones, a search, and what an operator can do with one.

import { get, hasStatus, path, send, withQuery } from "./api.js";
import {
  badge,
  bar,
  button,
  h,
  hint,
  link,
  messageOf,
  notify,
  problem,
  table,
  warning,
} from "./dom.js";
import { count, time } from "./format.js";
import { ask, checkbox } from "./forms.js";
import { ID_HEADER, idIn } from "./job-ids.js";
import { live } from "./live.js";
import { needing } from "./permissions.js";
import { Reading, SEARCH_S, withDeadline } from "./reading.js";
import { keyPreview, preview } from "./record.js";

const OLDEST_FIRST = 10;
/** The limit of the API. */
const OLDEST_MAX = 500;
/** Each takes a request with every refresh. */
const MATCHES_MAX = 10;
const ID_BYTES_MAX = 255;
const ORIGIN_HEADER_PREFIX = "__dlq.errors.";

/** @typedef {(jobs: Job[], empty: string) => Child} JobTable */

/**
 * @param {string} queue
 * @returns {Right[]}
 */
export const workerRights = (queue) => [
  ["Read", "topic", queue],
  ["Read", "group", queue],
];

/** @param {{partition: number, offset: number}} job */
export const positionOf = ({ partition, offset }) => `${partition}-${offset}`;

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

/** @param {number} value */
export const deliveryCount = (value) =>
  `${count(value)} ${value === 1 ? "delivery" : "deliveries"}`;

/** @param {Job} job */
export const finishedBadge = (job) => job.state === "finished" && badge("finished", "good");

/** @param {Job} job */
const isWaiting = ({ state }) => state === "ready" || state === "delayed";

/**
 * @param {string} queue
 * @param {Job} job
 * @param {() => unknown} onChange
 * @param {"job" | "letter"} noun
 */
export function cancelButton(queue, job, onChange, noun) {
  const [verb, done] = noun === "job" ? ["Cancel", "Cancelled"] : ["Discard", "Discarded"];
  const position = positionOf(job);
  const consequence = `This removes the ${noun} ${position} from ${queue}. It cannot be undone.`;
  const action = `${verb} ${noun}`;
  const hasId = noun === "job" && !job.lacksRecord && Boolean(idIn(job.headers));
  const fields = () => [
    h("p", {}, consequence),
    hasId && checkbox("Free its id, so that it can be sent again", "free_id"),
  ];
  const confirm = () =>
    ask({ title: action, action, kind: "danger" }, fields(), async (values) => {
      await send("DELETE", withQuery(path`queues/${queue}/jobs/${position}`, values));
      notify(`${done} the ${noun} ${position}.`);
      onChange();
    });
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
    onChange();
  }
  const control = button("Run now", run, "small");
  return job.state === "delayed" && needing(control, ...workerRights(queue));
}

/** @param {Job} job */
function state(job) {
  const { deliveries, due, last_error: error } = job;
  return [
    finishedBadge(job) || badge(job.state, job.state === "failed" ? "bad" : "muted"),
    deliveries ? ` ${deliveryCount(deliveries)}` : "",
    job.state === "finished" && hint("Accepted, cancelled, or moved to the dead letters"),
    typeof due === "number" && hint(`Due ${time(due)}`),
    error && h("div", { class: "bad" }, `Last error: ${error}`),
  ];
}

/**
 * @param {string} queue
 * @param {() => unknown} onChange
 * @returns {JobTable}
 */
export const jobTable = (queue, onChange) => (jobs, empty) =>
  h(
    "div",
    { class: "records" },
    table("Jobs", jobs, empty, [
      ["Job", (job) => jobLink(queue, job)],
      ["State", state, "wrap"],
      ["Sent", (job) => !job.lacksRecord && time(job.timestamp)],
      ["Key and value", content, "mono clip"],
      [
        "",
        (job) => [runButton(queue, job, onChange), cancelButton(queue, job, onChange, "job")],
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
    const peeked = await get(withQuery(path`queues/${queue}/jobs`, { limit }), signal);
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

/**
 * @param {string} queue
 * @param {string} selector a position, or `id:` and an id
 * @param {AbortSignal} signal
 * @returns {Promise<Job[]>} empty if there is no such job
 */
async function jobAt(queue, selector, signal) {
  try {
    const { job, record, ...status } = await get(path`queues/${queue}/jobs/${selector}`, signal);
    const [partition, offset] = job.split("-").map(Number);
    return [{ partition, offset, ...record, ...status, lacksRecord: record === null }];
  } catch (error) {
    if (hasStatus(error, 404)) return [];
    throw error;
  }
}

/**
 * The newest records of the queue that match.
 * @param {string} queue
 * @param {Values} filter
 * @param {AbortSignal} signal
 * @param {(record: LogRecord) => boolean} isWanted
 */
async function scan(queue, filter, signal, isWanted = () => true) {
  const reading = new Reading(queue, { kind: "end", ...filter });
  const deadline = withDeadline(signal);
  /** @type {LogRecord[]} */
  const found = [];
  try {
    while (reading.remaining > 0 && found.length < MATCHES_MAX) {
      const records = await reading.next(MATCHES_MAX - found.length, deadline);
      found.push(...records.filter(isWanted));
    }
  } catch (error) {
    if (signal.aborted || !deadline.aborted) throw error;
  }
  const end = found.length < MATCHES_MAX ? `${SEARCH_S} s` : `the newest ${MATCHES_MAX} matches`;
  const rest = reading.remaining > 0 ? [`The search has ended after ${end}.`] : [];
  return { found, gaps: [...reading.gaps, ...rest] };
}

/**
 * A letter has a position of its own, and that of its job in its headers.
 * @param {string} queue of dead letters
 * @param {string} source the queue of the job
 * @param {string} position of the job
 * @param {AbortSignal} signal
 */
function lettersOf(queue, source, position, signal) {
  const [partition, offset] = position.split("-").map(Number);
  const origin = Object.entries({ topic: source, partition, offset });
  /** @param {LogRecord} letter */
  const isWanted = ({ headers }) =>
    origin.every(
      ([name, value]) =>
        headers.findLast(({ key }) => key === ORIGIN_HEADER_PREFIX + name)?.value === String(value),
    );
  return scan(queue, { header: `${ORIGIN_HEADER_PREFIX}offset=${offset}` }, signal, isWanted);
}

/**
 * The queue finds one job by its id. The headers also show the others, and older finished ones.
 * @param {string} queue
 * @param {string} text
 * @param {string} source
 * @param {AbortSignal} signal
 */
async function search(queue, text, source, signal) {
  const mayBeId = new TextEncoder().encode(text).length <= ID_BYTES_MAX;
  /** @param {string} selector */
  const lookUp = async (selector) => ({ found: await jobAt(queue, selector, signal), gaps: [] });
  /** @param {unknown} error */
  const failed = (error) => ({ found: [], gaps: [messageOf(error)] });
  const searches = [
    /^\d{1,9}-\d{1,15}$/.test(text) &&
      (source === queue ? lookUp(text) : lettersOf(queue, source, text, signal)),
    // It is rejected if several jobs have the id.
    mayBeId &&
      lookUp(`id:${text}`).catch((error) =>
        hasStatus(error, 400) ? { found: [], gaps: [] } : Promise.reject(error),
      ),
    mayBeId && scan(queue, { header: `${ID_HEADER}=${text}` }, signal),
    scan(queue, { key: text }, signal),
  ].filter((result) => result !== false);
  const results = await Promise.all(searches.map((result) => result.catch(failed)));
  return {
    positions: [...new Set(results.flatMap(({ found }) => found.map(positionOf)))],
    gaps: [...new Set(results.flatMap(({ gaps }) => gaps))],
  };
}

/**
 * Searches once, and keeps the states of the jobs current.
 * @param {AbortSignal} signal
 * @param {string} queue
 * @param {JobTable} show
 * @param {string} text a position, an id or a key
 * @param {string} source to which a position refers: this queue, or one whose letters it has
 */
export function foundJobs(signal, queue, show, text, source) {
  const searched = search(queue, text, source, signal);
  async function load() {
    const { positions, gaps } = await searched;
    const jobs = await Promise.all(positions.map((position) => jobAt(queue, position, signal)));
    return { jobs: jobs.flat(), gaps };
  }
  return live(signal, load, ({ jobs, gaps }) => [
    gaps.map((gap) => warning(`Matches in ${queue} may be missing. ${gap}`)),
    show(jobs, `Nothing with this position, id or key was found in ${queue}.`),
  ]);
}
