// Sends the records of a file in batches, each of which is stored once.

import { isTemporary, newProducer, path, request, withQuery } from "./api.js";
import { keyOf } from "./content.js";
import { messageOf } from "./dom.js";
import { acceptsIds, encodedParts, exactJson, latestSchema } from "./editor.js";
import { count, plural } from "./format.js";
import { forDialog } from "./preview.js";

/** Even with three bytes for a character, a request fits into a batch and passes nginx. */
const REQUEST_CHARS = 250_000;
const REQUEST_LINES = 5000;

/**
 * Exported records keep their bytes if the topic has their schemas, or none.
 * @param {string} topic
 * @param {FileContent} content
 * @param {string} decimal the decimal mark of a table; empty if it is to be detected
 * @returns {Promise<{lines: string[], query: Query}>}
 */
export async function prepare(topic, content, decimal) {
  const [keySchema, valueSchema] = await Promise.all([
    latestSchema(topic, "key"),
    latestSchema(topic, "value"),
  ]);
  const records = content.records.map(({ record }) => record);
  /** @param {Valued[]} contents */
  const idsOf = (contents) =>
    contents
      .filter((part) => (part.value_base64 ?? part.value ?? null) !== null)
      .map((part) => part.value_decoded?.schema_id);
  const encodesKeys = !(await acceptsIds(keySchema, idsOf(records.map(keyOf))));
  const encodesValues = !(await acceptsIds(valueSchema, idsOf(records)));
  const [message, ...others] = new Set(
    records.flatMap(({ value_decoded: decoded }) => (decoded ? [decoded.message] : [])),
  );
  if (encodesValues && others.length > 0) {
    throw new Error("The file has several Protobuf messages. Register its schema for this topic.");
  }
  // The topic may have other partitions, and its retention could delete records with old times.
  const lines = records.map((record) => {
    const key = bytesOrJson(keyOf(record), encodesKeys);
    const value = bytesOrJson(record, encodesValues);
    const { headers } = record;
    return JSON.stringify({ key: key.value, key_base64: key.value_base64, ...value, headers });
  });
  const encode = encodedParts(encodesKeys, encodesValues);
  const { csv } = content;
  const rows = csv && { csv_rows: true, csv_separator: csv.separator, csv_decimal: decimal };
  const query = { format: "records", create: false, encode, schema_message: message, ...rows };
  return { lines, query };
}

/**
 * @param {Valued} part
 * @param {boolean} isEncoded whether the broker encodes it with the schema of the topic
 * @returns {Valued}
 */
function bytesOrJson(part, isEncoded) {
  const json = isEncoded ? exactJson(part) : undefined;
  if (json !== undefined) return { value: json };
  return { value: part.value, value_base64: part.value_base64 };
}

/** The import of one file. After an error, it continues where it was. */
export class Upload {
  /** The number of records that the broker has confirmed. */
  stored = 0;
  /** Those of them that a queue has dropped, because it had their ids. */
  #duplicates = 0;
  /** Whether the request after the stored records may have been stored too. */
  isUncertain = false;
  /** Counts requests, so that those without keys go to the partitions in turn. */
  #sequence = 0;
  #producer = newProducer();

  /**
   * @param {string} topic
   * @param {FileContent} content
   * @param {{lines: string[], query: Query}} prepared
   */
  constructor(topic, { records, limits }, { lines, query }) {
    this.target = path`topics/${topic}/records`;
    this.records = records;
    this.batchBytesMax = limits?.batch_bytes ?? Infinity;
    this.lines = lines;
    this.query = query;
  }

  /**
   * Throws for the first record that does not match the schemas of the topic, and stores nothing.
   * @param {AbortSignal} signal
   */
  async check(signal) {
    if (!this.query.encode) return;
    const target = withQuery(this.target, { ...this.query, dry_run: true });
    for (let start = 0; start < this.lines.length;) {
      const batch = this.#batchAt(start);
      await request(target, { method: "POST", body: batch.join("\n"), signal }).catch((error) => {
        throw new Error(this.#locate(error, start), { cause: error });
      });
      start += batch.length;
    }
  }

  /**
   * @param {AbortSignal} stopped
   * @param {() => void} onProgress
   */
  async run(stopped, onProgress) {
    while (this.stored < this.lines.length && !stopped.aborted) {
      const batch = this.#batchAt(this.stored);
      this.isUncertain = true;
      // A request that has failed may be stored all the same, in all or some of its partitions.
      const once = { producer: this.#producer, sequence: this.#sequence };
      const target = withQuery(this.target, { ...this.query, ...once });
      /** @type {{records: Place[]}} */
      const { records } = await request(target, { method: "POST", body: batch.join("\n") }).catch(
        (error) => {
          this.isUncertain = isTemporary(error);
          const rest = this.isUncertain ? " Import continues there." : "";
          throw new Error(`${this.#locate(error, this.stored)} ${this.outcome()}.${rest}`);
        },
      );
      this.isUncertain = false;
      this.stored += batch.length;
      this.#duplicates += records.filter((place) => place.duplicate).length;
      this.#sequence += 1;
      onProgress();
    }
  }

  /**
   * All of its records may go to the same partition.
   * @param {number} start
   */
  #batchAt(start) {
    const batch = this.lines.slice(start, start + REQUEST_LINES);
    let chars = 0;
    let size = 0;
    const excess = batch.findIndex((line, index) => {
      chars += line.length;
      size += this.records[start + index].batch_bytes;
      return index > 0 && (chars > REQUEST_CHARS || size > this.batchBytesMax);
    });
    return excess < 0 ? batch : batch.slice(0, excess);
  }

  progress() {
    const imported = count(this.stored - this.#duplicates);
    const rest =
      this.#duplicates > 0
        ? ` The queue has dropped ${plural(this.#duplicates, "duplicate")}.`
        : "";
    return `Imported ${imported} of ${plural(this.lines.length, "record")}.${rest}`;
  }

  /** Says which records are in the topic. */
  outcome() {
    if (this.stored === 0)
      return `${this.isUncertain ? "Some records may be" : "Nothing is"} stored`;
    const first = this.stored === 1 ? "record is" : `${count(this.stored)} records are`;
    return `The first ${first} stored${this.isUncertain ? ", and maybe some of the next" : ""}`;
  }

  /**
   * The message of an error, with the line of the file instead of that of the request.
   * @param {unknown} error
   * @param {number} start the first record of the request
   */
  #locate(error, start) {
    const located = messageOf(error).replace(
      /^Nothing was stored, because of line (\d+)/,
      (_, line) => `Line ${this.records[start + Number(line) - 1].line} of the file`,
    );
    return forDialog(located);
  }
}
