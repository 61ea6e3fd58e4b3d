// Turns the address of a view into requests for its records.

import { get, path, withQuery } from "./api.js";
import { position, timePosition } from "./position.js";

/** With a node down, the other partitions are shown after this many seconds. */
const LEADER_WAIT_S = 1;

/** The limit of a search that runs without a button to stop it. */
export const SEARCH_S = 10;

/** @param {AbortSignal} signal */
export const withDeadline = (signal) =>
  AbortSignal.any([signal, AbortSignal.timeout(SEARCH_S * 1000)]);

/**
 * @param {Values} values
 * @returns {Query}
 */
function rangeQuery(values) {
  if (values.kind === "live") return { order: "oldest", offset: "end" };
  const until = values.until && timePosition(values.until);
  if (values.kind === "end") return { order: "newest", until };
  return { order: "oldest", offset: position(values), until };
}

/** The pages of one view. */
export class Reading {
  cursor = "";
  /** The most offsets that were ever left. */
  #total = 0;
  /** @type {RecordPage | undefined} */
  #last;

  /**
   * @param {string} topic
   * @param {Values} values
   * @param {Query} more
   */
  constructor(topic, values, more = {}) {
    const { partition, text, field, header, isolation } = values;
    this.target = path`topics/${topic}/records`;
    this.query = {
      partition,
      contains: text,
      field,
      header,
      isolation,
      ignore_case: values.ignore_case,
      decode: "true",
      leader_wait: LEADER_WAIT_S,
      key_text: values.key,
      ...rangeQuery(values),
      ...more,
    };
  }

  /**
   * @param {number} limit
   * @param {AbortSignal} signal
   */
  async next(limit, signal) {
    /** @type {RecordPage} */
    const page = await get(
      withQuery(this.target, { ...this.query, cursor: this.cursor, limit }),
      signal,
    );
    this.cursor = page.cursor;
    this.#last = page;
    this.#total = Math.max(this.#total, this.remaining);
    if (page.unavailable_partitions) this.query.leader_wait = 0;
    return page.records;
  }

  /** In offsets, of the partitions that have a leader. */
  get remaining() {
    return this.#last?.remaining ?? (this.#last?.end ? 0 : 1);
  }

  /** From 0 to 1. */
  get progress() {
    return this.#total && 1 - this.remaining / this.#total;
  }

  /** Why records may be missing. */
  get gaps() {
    const { unavailable_partitions: unavailable, held_back_partitions: held } = this.#last ?? {};
    return [
      unavailable && `These partitions have no leader, and are missing: ${unavailable.join(", ")}.`,
      held && `An open transaction holds back the latest records of partition ${held.join(", ")}.`,
    ].filter((text) => text !== undefined);
  }
}
