// Finds the partitions that have a key. Clients hash keys differently, and compaction works within
// a partition, so a tombstone or a new value in another partition would leave the old value.

import { get, path } from "./api.js";
import { bytesOf, keyOf, toBase64 } from "./content.js";
import { hint, messageOf, stack, update, warning } from "./dom.js";
import { choice, controlOf } from "./forms.js";
import { jsonParts, readableJson, tryParse } from "./json.js";
import { partitionList, partitionNumbers } from "./position.js";
import { Reading, SEARCH_S, withDeadline } from "./reading.js";

/** A browser has six connections to a host for all of its tabs. */
const CONCURRENT_READS = 3;

/**
 * @typedef {object} Draft
 * @property {string} topic
 * @property {Part} key
 * @property {boolean} isTombstone
 * @property {number} [partition] as the user has entered it
 */

/**
 * @typedef {object} Finding
 * @property {LogRecord[]} latest the last record of the key in each partition, the newest first
 * @property {number[]} unsearched partitions that may have the key too
 * @property {string} reason why those were not searched to their start
 */

/**
 * Where to write. Without a partition, the broker hashes the key.
 * @typedef {{partition?: number, latest?: LogRecord}} Target
 */

/** @typedef {{label: string, targets: Target[]}} Option */

/** @param {Target[]} targets */
const listOf = (targets) => partitionList(targets.map((target) => target.partition));

/**
 * A topic whose configs the user may not read counts as compacted.
 * @param {Topic} topic
 */
const isCompacted = ({ retention }) => retention?.cleanup_policy.includes("compact") ?? true;

/**
 * Only a JSON document may differ in its spacing. `key_text` would also read any other text as a
 * number or a prefix, and so find another key.
 * @param {Part} key
 * @returns {Query}
 */
function keyFilter(key) {
  const text = key.value ?? "";
  // An empty parameter would be left out of the request.
  if (bytesOf(key)?.length === 0) return { key_text: '""' };
  if (key.isEncoded) return /^\s*[{[].*[\]}]\s*$/s.test(text) ? { key_text: text } : { key: text };
  return { key_base64: toBase64(bytesOf(key) ?? new Uint8Array()), decode: "false" };
}

/**
 * The same for all spacings and escapes of a document. Other text stands for a string.
 * @param {string} text
 */
const plainJson = (text) =>
  tryParse(text) === undefined ? JSON.stringify(text) : readableJson(jsonParts(`[${text}]`)[0]);

/**
 * The filters of the broker also pass similar keys, which a write must never replace.
 * @param {LogRecord} record
 * @param {Part} key
 */
function hasKey(record, key) {
  const decoded = key.isEncoded && record.key_decoded;
  if (!decoded) return bytesOf(keyOf(record))?.join() === bytesOf(key)?.join();
  const typed = plainJson(key.value ?? "");
  return [decoded.json, decoded.json_with_branches].some(
    (json) => json && plainJson(json) === typed,
  );
}

/**
 * The partitions take turns, so that the newest records of each are searched in time.
 * @param {Draft} draft
 * @param {number[]} partitions
 * @param {AbortSignal} closed
 * @returns {Promise<Finding>}
 */
async function findKey({ topic, key }, partitions, closed) {
  const signal = withDeadline(closed);
  const filter = keyFilter(key);
  const waiting = partitions.map((partition) => ({
    partition,
    reading: new Reading(topic, { kind: "end" }, { ...filter, partition }),
  }));
  /** @type {Finding} */
  const finding = { latest: [], unsearched: [], reason: "" };

  /**
   * @param {number} partition
   * @param {string} reason
   */
  function giveUp(partition, reason) {
    finding.unsearched.push(partition);
    finding.reason ||= reason;
  }

  async function search() {
    for (let turn = waiting.shift(); turn; turn = waiting.shift()) {
      const { partition, reading } = turn;
      try {
        const [record] = await reading.next(1, signal);
        if (record && hasKey(record, key)) finding.latest.push(record);
        else if (reading.remaining > 0) waiting.push(turn);
        else if (reading.gaps.length > 0) giveUp(partition, "a transaction is open");
      } catch (error) {
        giveUp(
          partition,
          signal.aborted ? `the search ends after ${SEARCH_S} s` : messageOf(error),
        );
      }
    }
  }

  await Promise.all(Array.from({ length: CONCURRENT_READS }, search));
  closed.throwIfAborted();
  finding.latest.sort((a, b) => b.timestamp - a.timestamp);
  return finding;
}

/**
 * What the user must know before the record goes to `target`.
 * @param {Draft} draft
 * @param {Finding} finding
 * @param {Target[]} holders the partitions in which the key has a value
 * @param {Target} target
 */
function doubts({ isTombstone }, { latest, unsearched, reason }, holders, target) {
  const isIncomplete = unsearched.length > 0;
  const isMissed = holders.some((holder) => holder.partition !== target.partition);
  const absence =
    latest.length > 0
      ? "This key has a tombstone already"
      : "No record has this key with exactly these bytes (check its spelling and its type)";
  return [
    isMissed &&
      `This key has a value in ${listOf(holders)}. ` +
        `A ${isTombstone ? "tombstone deletes" : "record replaces"} it only in its own partition.`,
    isIncomplete &&
      `The search for the key is incomplete in ${partitionList(unsearched)} (${reason}). ` +
        "If the key is there, its old value stays unless this record goes there too.",
    isTombstone &&
      !isIncomplete &&
      holders.length === 0 &&
      `${absence}, so this tombstone would delete nothing.`,
  ].filter((text) => text !== false);
}

/**
 * @param {Draft} draft
 * @param {Finding} finding
 * @param {Target[]} holders
 * @param {Target} target
 * @returns {Option[]}
 */
function options({ isTombstone }, { unsearched }, holders, target) {
  const suspects = [...holders, ...unsearched.map((partition) => ({ partition }))];
  const isHolder = holders.some((holder) => holder.partition === target.partition);
  const usual = target.partition === undefined ? "the partition by its hash" : listOf([target]);
  return [
    isTombstone &&
      unsearched.length > 0 && {
        label: `${listOf(suspects)}: wherever the key may be`,
        targets: suspects,
      },
    holders.length > 1 && { label: `${listOf(holders)}: all with the key`, targets: holders },
    ...holders.map((holder) => ({
      label: `${listOf([holder])}, which has the key`,
      targets: [holder],
    })),
    !isHolder && { label: `${usual}, anyway`, targets: [target] },
  ].filter((option) => option !== false);
}

/**
 * @param {Draft} draft
 * @param {AbortSignal} closed
 * @returns {Promise<{target: Target, doubts: string[], options: Option[]}>}
 */
async function plan(draft, closed) {
  const { topic, key, partition, isTombstone } = draft;
  const plain = { target: { partition }, doubts: [], options: [] };
  if (bytesOf(key) === null) return plain;
  const described = await get(path`topics/${topic}`, closed);
  const partitions = partitionNumbers(described);
  const mayMiss = partitions.length > 1 || key.isEncoded;
  if (!isTombstone && !(mayMiss && isCompacted(described))) return plain;
  const finding = await findKey(draft, partitions, closed);
  const known = finding.latest.map((latest) => ({ partition: latest.partition, latest }));
  const holders = known.filter(({ latest }) => latest.value !== null);
  const isEntered = (/** @type {Target} */ target) =>
    partition === undefined || target.partition === partition;
  const target = holders.find(isEntered) ?? known.find(isEntered) ?? { partition };
  return {
    target,
    doubts: doubts(draft, finding, holders, target),
    options: options(draft, finding, holders, target),
  };
}

/**
 * The key as the target has it, because the latest schema would encode it as other bytes.
 * @param {Part} key
 * @param {Target} target
 * @returns {{key: Part, headers: LogRecord["headers"]} | undefined}
 */
export function storedKey(key, { latest }) {
  if (!key.isEncoded || !latest) return undefined;
  const headers = latest.headers.filter((header) => header.key === "__key_schema_id");
  return { key: keyOf(latest), headers };
}

/** The part of a form that chooses the partitions of a record, and asks the user if in doubt. */
export function placement() {
  const element = stack();
  /** @type {(() => Target[]) | undefined} */
  let answer;

  /** Must follow each change of the draft. */
  function reset() {
    answer = undefined;
    update(element);
  }

  /**
   * Fails after it has shown a question, and returns the answer the next time.
   * @param {Draft} draft
   * @param {AbortSignal} closed
   */
  async function choose(draft, closed) {
    if (answer) return answer();
    const searching = hint("Looking for the key…");
    update(element, searching);
    const planned = await plan(draft, closed).catch((error) => {
      reset();
      throw error;
    });
    if (!searching.isConnected) throw new Error("The record has changed, so nothing is written.");
    reset();
    if (planned.doubts.length === 0) return [planned.target];
    const labels = planned.options.map(({ label }, index) => [String(index), label]);
    const selector = choice("Write to", "targets", [["", "choose…"], ...labels]);
    controlOf(selector).required = true;
    answer = () => planned.options[Number(controlOf(selector).value)].targets;
    update(element, planned.doubts.map(warning), selector);
    controlOf(selector).focus();
    element.scrollIntoView({ block: "center" });
    throw new Error("Nothing is written yet. Choose where to write, or cancel.");
  }

  return { element, reset, choose };
}
