// Appends the records of a file, after a preview of all of it.

import { isTemporary, path, request, withQuery } from "./api.js";
import { keyOf } from "./content.js";
import {
  button,
  h,
  hint,
  messageOf,
  notify,
  pair,
  problem,
  sleep,
  stack,
  update,
  warning,
} from "./dom.js";
import { readParts } from "./files.js";
import { count, plural } from "./format.js";
import { ask, checkbox, choice, controlOf, field } from "./forms.js";
import { KINDS, checkRecords, forDialog, previewOf } from "./preview.js";
import { acceptsIds, encodedParts, exactJson, latestSchema } from "./write.js";

/** Even with three bytes for a character, a request fits into a batch and passes nginx. */
const REQUEST_CHARS = 250_000;
const REQUEST_LINES = 5000;
const TYPING_PAUSE_MS = 200;

/**
 * Exported records keep their bytes if the topic has their schemas, or none.
 * @param {string} topic
 * @param {FileContent} content
 * @returns {Promise<{lines: string[], query: Query}>}
 */
async function prepare(topic, content) {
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
  const rows = content.csv ? "true" : undefined;
  return { lines, query: { format: "records", encode, schema_message: message, csv_rows: rows } };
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
class Upload {
  stored = 0;
  /** Whether the request after the stored records may have been stored too. */
  isUncertain = false;
  /** Counts requests, so that those without keys go to the partitions in turn. */
  #sequence = 0;
  #producer = `console-${crypto.getRandomValues(new BigUint64Array(1))}`;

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
   * @param {AbortSignal} stopped
   * @param {() => void} onProgress
   */
  async run(stopped, onProgress) {
    while (this.stored < this.lines.length && !stopped.aborted) {
      const batch = this.#nextBatch();
      this.isUncertain = true;
      // A request that has failed may be stored all the same, in all or some of its partitions.
      const once = { producer: this.#producer, sequence: this.#sequence };
      const target = withQuery(this.target, { ...this.query, ...once });
      await request(target, { method: "POST", body: batch.join("\n") }).catch((error) => {
        this.isUncertain = isTemporary(error);
        throw new Error(this.#explain(error));
      });
      this.isUncertain = false;
      this.stored += batch.length;
      this.#sequence += 1;
      onProgress();
    }
  }

  /** All of its records may go to the same partition. */
  #nextBatch() {
    const batch = this.lines.slice(this.stored, this.stored + REQUEST_LINES);
    let [chars, size] = [0, 0];
    const excess = batch.findIndex((line, index) => {
      chars += line.length;
      size += this.records[this.stored + index].batch_bytes;
      return index > 0 && (chars > REQUEST_CHARS || size > this.batchBytesMax);
    });
    return excess < 0 ? batch : batch.slice(0, excess);
  }

  /** Says which records are in the topic. */
  outcome() {
    if (this.stored === 0)
      return `${this.isUncertain ? "Some records may be" : "Nothing is"} stored`;
    const first = this.stored === 1 ? "record is" : `${count(this.stored)} records are`;
    return `The first ${first} stored${this.isUncertain ? ", and maybe some of the next" : ""}`;
  }

  /** @param {Error} error */
  #explain(error) {
    const cause = error.message.replace(
      /^Nothing was stored, because of line (\d+)/,
      (_, line) => `Line ${this.records[this.stored + Number(line) - 1].line} of the file`,
    );
    return `${cause}. ${this.outcome()}.${this.isUncertain ? " Import continues there." : ""}`;
  }
}

/**
 * Another file or other options start a new import, which would repeat the stored records.
 * @param {Upload} earlier
 */
function leftovers(earlier) {
  const skip = checkbox(`Skip the first ${plural(earlier.stored, "record")}`, "skip_stored", false);
  return [
    warning(`${earlier.outcome()} from the earlier attempt. A new import starts at the beginning.`),
    earlier.stored > 0 && skip,
  ];
}

/** The names of these fields are parameters of the API. */
function optionFields() {
  const detected = { placeholder: "detected" };
  const kinds = [["", "detected"], ...Object.entries(KINDS)];
  return [
    pair(
      choice("Content", "format", kinds),
      field("Key from the field", "key_field", { placeholder: "none", list: "import-columns" }),
    ),
    h(
      "details",
      {},
      h("summary", {}, "More options"),
      stack(
        pair(
          field("Encoding", "encoding", detected),
          field("Lines to skip", "skip_lines", { type: "number", min: 0, ...detected }),
        ),
        pair(
          field("Separator", "csv_separator", detected),
          choice("Spaces", "csv_spaces", [["", "detected"], "keep", "trim"]),
        ),
        field("Column names", "columns", { placeholder: "from the header" }),
      ),
    ),
  ];
}

/**
 * @param {Element} fields
 * @returns {Query}
 */
function optionsIn(fields) {
  const controls = /** @type {NodeListOf<HTMLInputElement>} */ (fields.querySelectorAll("[name]"));
  const options = Object.fromEntries([...controls].map(({ name, value }) => [name, value.trim()]));
  return { ...options, csv_separator: options.csv_separator.replace(/^(\\t|tab)$/, "\t") };
}

/**
 * @param {AsyncIterable<FilePart>} parts
 * @param {(content: FileContent, isComplete: boolean) => void} show
 */
async function collect(parts, show) {
  /** @type {FileContent | null} */
  let content = null;
  for await (const part of parts) {
    checkRecords(part);
    if (content) {
      for (const record of part.records) content.records.push(record);
      content.warnings = { ...part.warnings, ...content.warnings };
    }
    content ??= part;
    show(content, part.next === null);
  }
  return content;
}

/**
 * @param {string} topic
 * @param {() => unknown} onWritten
 */
export function importFile(topic, onWritten) {
  const input = field("File", "file", { type: "file", required: true });
  const options = stack(optionFields());
  const columns = h("datalist", { id: "import-columns" });
  const preview = h("div", { class: "stack", "aria-live": "polite" });
  const usual = hint("Records get the present time, and the schema of the topic if it has one.");
  const state = stack(usual);
  const fields = h("div", { class: "stack", input: read }, input, options, columns);
  let reading = new AbortController();
  /** @type {FileContent | null} */
  let content = null;
  /** @type {Upload | null} */
  let upload = null;
  /** @type {Upload | null} */
  let earlier = null;
  let running = new AbortController();

  function abandonUpload() {
    running.abort();
    running = new AbortController();
    if (upload && (upload.stored > 0 || upload.isUncertain)) earlier = upload;
    if (upload) update(state, usual, earlier && leftovers(earlier));
    upload = null;
    fields.closest("form")?.querySelector(":scope > .problem")?.replaceChildren();
  }

  /** @param {boolean} isReady whether the preview has all records, and all are valid */
  const offerImport = (isReady) =>
    fields.closest("form")?.querySelector("button.primary")?.toggleAttribute("disabled", !isReady);

  async function read() {
    reading.abort();
    reading = new AbortController();
    const { signal } = reading;
    const [file] = controlOf(input).files ?? [];
    abandonUpload();
    offerImport(false);
    update(preview, file && hint("Reading…"));
    if (!file) return;
    await sleep(TYPING_PAUSE_MS);
    try {
      content = await collect(
        readParts(topic, file, optionsIn(options), signal),
        (found, isAll) => {
          signal.throwIfAborted();
          update(preview, previewOf(found, isAll));
          update(
            columns,
            found.csv?.columns.map((value) => h("option", { value })),
          );
        },
      );
      offerImport(Boolean(content?.records.length));
    } catch (error) {
      if (signal.aborted) return;
      const again = isTemporary(error) && button("Read again", read);
      update(preview, problem(forDialog(messageOf(error))), again);
    }
  }

  ask(
    { title: `Import into ${topic}`, action: "Import" },
    [fields, preview, state],
    async (values, closed) => {
      if (!content) return;
      const changed = running.signal;
      const current = upload ?? new Upload(topic, content, await prepare(topic, content));
      if (!upload && earlier && values.skip_stored === "true") {
        current.stored = Math.min(earlier.stored, current.lines.length);
      }
      const progress = () =>
        `Imported ${count(current.stored)} of ${plural(current.lines.length, "record")}.`;
      const show = () => changed.aborted || update(state, hint(progress()));
      if (!changed.aborted) upload = current;
      show();
      await current.run(AbortSignal.any([closed, changed]), show);
      if (changed.aborted)
        throw new Error("The import has stopped, because its input has changed.");
      notify(progress());
      onWritten();
    },
  );
  offerImport(false);
  fields.closest("dialog")?.addEventListener("close", () => reading.abort());
}
