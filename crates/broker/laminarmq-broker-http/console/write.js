// Writes one record: a new one, an edited copy, or a tombstone.

import { path, send, withQuery } from "./api.js";
import { messageOf, notify, pair } from "./dom.js";
import { encode, recordEditor, repeatable } from "./editor.js";
import { ask, controlOf, field } from "./forms.js";
import { checkStored } from "./job-ids.js";
import { partitionList } from "./position.js";
import { placement, storedKey } from "./tombstone.js";

/** @typedef {import("./tombstone.js").Target} Target */

/**
 * Writes a record to each target in turn.
 * @param {string} topic
 * @param {NewRecord} record
 * @param {Target[]} targets
 * @param {string} producer
 */
async function append(topic, record, targets, producer) {
  /** @type {Place[]} */
  const places = [];
  for (const target of targets) {
    const stored = storedKey(record.key, target);
    const headers = [...record.headers, ...(stored?.headers ?? [])];
    const { line, query } = encode({ ...record, ...stored, headers });
    const address = withQuery(path`topics/${topic}/records`, {
      format: "records",
      partition: target.partition,
      create: false,
      producer,
      sequence: 0,
      ...query,
    });
    const { records } = await send("POST", address, line).catch((error) => {
      if (places.length === 0) throw error;
      const written = partitionList(places.map((place) => place.partition));
      const message = `The record is written only to ${written}. ${messageOf(error)}`;
      throw new Error(message, { cause: error });
    });
    places.push(...records);
  }
  return places;
}

/**
 * @param {string} topic
 * @param {Target[]} targets
 * @param {Place[]} places
 */
function report(topic, targets, places) {
  const written = `Written to ${partitionList(places.map((place) => place.partition))} of ${topic}`;
  if (places.length > 1) return `${written}.`;
  const reason = targets[0].latest ? " That partition has the key." : "";
  return `${written} at offset ${places[0].offset}.${reason}`;
}

/**
 * @param {string} topic
 * @param {() => unknown} onWritten
 * @param {LogRecord} [original]
 * @param {number} [usual] the partition of the original, if that is in this topic
 */
export function writeRecord(topic, onWritten, original, usual) {
  const target = field("Topic", "topic", { value: topic, required: true });
  const topicOf = () => controlOf(target).value.trim();
  const editor = recordEditor(topicOf, original);
  target.addEventListener("change", editor.showSchema);
  // Its producer may have had another partitioner, and compaction works within a partition.
  const partition = field("Partition", "partition", {
    type: "number",
    min: 0,
    placeholder: "by the key",
    value: usual,
  });
  for (const cause of original ? [target, editor.key.input] : []) {
    cause.addEventListener("input", () => {
      controlOf(partition).value = "";
    });
  }
  const place = placement();
  const { key, value } = editor;
  for (const cause of [target, partition, key.input, key.selector, value.selector]) {
    cause.addEventListener("input", place.reset);
  }
  /**
   * By producer. A repetition must not search again, because it would find its own record.
   * @type {Map<string, Target[]>}
   */
  const chosen = new Map();

  /**
   * @param {Values} values
   * @param {string} producer
   * @param {AbortSignal} closed
   */
  async function write(values, producer, closed) {
    const name = topicOf();
    const record = await editor.read();
    const entered = values.partition === "" ? undefined : Number(values.partition);
    const isTombstone = record.value.value === null;
    const draft = { topic: name, key: record.key, isTombstone, partition: entered };
    const targets = chosen.get(producer) ?? (await place.choose(draft, closed));
    chosen.set(producer, targets);
    const places = await append(name, record, targets, producer);
    places.forEach(checkStored);
    notify(report(name, targets, places));
    if (name === topic) onWritten();
  }

  const content = [pair(target, partition), editor.fields, place.element];
  ask({ title: "Write record", action: "Write" }, content, repeatable(write));
}
