// Finds jobs and dead letters by a position, an id or a key.

import { get, hasStatus, path } from "./api.js";
import { h, messageOf, warning } from "./dom.js";
import { ID_HEADER, ORIGIN_HEADER_PREFIX, positionOf } from "./job-ids.js";
import { live } from "./live.js";
import { Reading, SEARCH_S, withDeadline } from "./reading.js";

/** Each takes a request with every refresh. */
const MATCHES_MAX = 10;
const ID_BYTES_MAX = 255;

/** @typedef {import("./jobs.js").JobTable} JobTable */

/**
 * @param {string} queue
 * @param {string} selector a position, or `id:` and an id
 * @param {AbortSignal} signal
 * @returns {Promise<Job[]>} empty if there is no such job
 */
async function jobAt(queue, selector, signal) {
  try {
    const { job, record, ...status } = await get(
      path`queues/${queue}/jobs/${selector}?decode=true`,
      signal,
    );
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
 * Keeps the states of the matches current. It searches again after a change, and when a match has
 * finished, because that may have a successor.
 * @param {AbortSignal} signal
 * @param {string} queue
 * @param {JobTable} show
 * @param {string} text a position, an id or a key
 * @param {string} source to which a position refers: this queue, or one whose letters it has
 */
export function foundJobs(signal, queue, show, text, source) {
  let searched = search(queue, text, source, signal);
  let finished = Infinity;

  async function loadFound() {
    const { positions, gaps } = await searched;
    const found = await Promise.all(positions.map((position) => jobAt(queue, position, signal)));
    const jobs = found.flat();
    return { jobs, gaps, finished: jobs.filter(isFinished).length };
  }

  async function load() {
    let found = await loadFound();
    if (found.finished > finished) {
      searched = search(queue, text, source, signal);
      found = await loadFound();
    }
    finished = found.finished;
    return found;
  }

  const list = live(signal, load, ({ jobs, gaps }) => [
    gaps.map((gap) => warning(`Matches in ${queue} may be missing. ${gap}`)),
    unfinishedFirst(jobs, show, `Nothing with this position, id or key was found in ${queue}.`),
  ]);
  const reload = list.refresh;
  list.refresh = () => {
    searched = search(queue, text, source, signal);
    return reload();
  };
  return list;
}

/** @param {Job} job */
const isFinished = (job) => job.state === "finished";

/**
 * Beside its successor, a job that was replaced or redriven is folded away.
 * @param {Job[]} jobs
 * @param {JobTable} show
 * @param {string} empty
 */
function unfinishedFirst(jobs, show, empty) {
  const finished = jobs.filter(isFinished);
  const others = jobs.filter((job) => !isFinished(job));
  if (finished.length === 0 || others.length === 0) return show(jobs, empty);
  const summary = h("summary", {}, `Finished matches (${finished.length})`);
  return [show(others, empty), h("details", {}, summary, show(finished, empty))];
}
