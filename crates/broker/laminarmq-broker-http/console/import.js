// Appends the records of a file.

import { isTemporary, path, request, withQuery } from "./api.js";
import { keyOf } from "./content.js";
import { hint, notify, pair, stack, update } from "./dom.js";
import { csvDocuments, jsonDocuments, readText, textLines } from "./files.js";
import { count, plural } from "./format.js";
import { ask, choice, controlOf, field } from "./forms.js";
import { jsonParts, tryParse } from "./json.js";
import { acceptsIds, encodedParts, exactJson, latestSchema } from "./write.js";

/** Even with three bytes for a character, a request fits into a batch and passes nginx. */
const REQUEST_CHARS = 250_000;
const REQUEST_LINES = 5000;
const KINDS = [
  ["", "detected"],
  ["records", "records, as exported"],
  ["events", "JSON values"],
  ["csv", "CSV with a header"],
  ["lines", "lines of text"],
];

/**
 * @param {string} name
 * @param {string} text
 */
function detect(name, text) {
  if (/\.[ct]sv$/i.test(name)) return "csv";
  const first = tryParse(text.trimStart().split("\n", 1)[0]);
  if (first instanceof Object && "partition" in first && "offset" in first) return "records";
  return first instanceof Object || /json/i.test(name) ? "events" : "lines";
}

/**
 * The topic may have other partitions, and its retention could delete old records at once.
 * @param {string} record
 */
function withoutPlace(record) {
  const members = jsonParts(record).filter((member) => !/^"(partition|timestamp)":/.test(member));
  return `{${members.join(",")}}`;
}

/**
 * Cells are text, unless a schema has a number or a boolean for them. Protobuf reads both.
 * @param {SchemaVersion | null} schema
 */
function textColumns(schema) {
  /** @type {{fields?: {name: string}[], properties?: object}} */
  const { fields = [], properties = {} } = tryParse(schema?.schema ?? "") ?? {};
  const declared = [...fields.map((field) => [field.name, field]), ...Object.entries(properties)];
  const types = new Map(declared.map(([name, field]) => [name, JSON.stringify(field.type ?? "")]));
  return (/** @type {string} */ name) => {
    const type = types.get(name) ?? "";
    return (
      type.includes('"string"') || !/"(int|long|float|double|integer|number|boolean)"/.test(type)
    );
  };
}

/** @typedef {{lines: string[], query: Query}} Prepared */

/**
 * @param {string} topic
 * @param {string} kind
 * @param {string} text
 * @returns {Promise<Prepared>}
 */
async function prepare(topic, kind, text) {
  const [keys, values] = await Promise.all([
    latestSchema(topic, "key"),
    latestSchema(topic, "value"),
  ]);
  if (kind === "records")
    return prepareRecords(jsonDocuments(text).map(withoutPlace), keys, values);
  const query = { format: "lines", encode: encodedParts(keys !== null, values !== null) };
  if (kind === "csv") return { lines: csvDocuments(text, textColumns(values)), query };
  return { lines: kind === "lines" ? textLines(text) : jsonDocuments(text), query };
}

/**
 * Exported records keep their bytes if the topic has their schemas, or none.
 * @param {string[]} lines
 * @param {SchemaVersion | null} keySchema
 * @param {SchemaVersion | null} valueSchema
 * @returns {Promise<Prepared>}
 */
async function prepareRecords(lines, keySchema, valueSchema) {
  /** @type {LogRecord[]} */
  const records = lines.map((line) => JSON.parse(line));
  /** @param {Valued[]} contents */
  const idsOf = (contents) =>
    contents
      .filter((content) => (content.value_base64 ?? content.value ?? null) !== null)
      .map((content) => content.value_decoded?.schema_id);
  const encodesKeys = !(await acceptsIds(keySchema, idsOf(records.map(keyOf))));
  const encodesValues = !(await acceptsIds(valueSchema, idsOf(records)));
  const [message, ...others] = new Set(
    records.flatMap(({ value_decoded: decoded }) => (decoded ? [decoded.message] : [])),
  );
  if (encodesValues && others.length > 0) {
    throw new Error("The file has several Protobuf messages. Register its schema for this topic.");
  }
  if (encodesKeys) lines = lines.map((line, index) => withJson(line, "key", keyOf(records[index])));
  if (encodesValues) lines = lines.map((line, index) => withJson(line, "value", records[index]));
  const encode = encodedParts(encodesKeys, encodesValues);
  return { lines, query: { format: "records", encode, schema_message: message } };
}

/**
 * Replaces the bytes of a key or a value by their JSON.
 * @param {string} line
 * @param {string} part
 * @param {Valued} content
 */
function withJson(line, part, content) {
  const json = exactJson(content);
  if (json === undefined) return line;
  const others = jsonParts(line).filter((member) => !member.startsWith(`"${part}`));
  return `{${[...others, `"${part}":${JSON.stringify(json)}`].join(",")}}`;
}

/**
 * @param {string[]} lines
 * @returns {Generator<string[]>}
 */
function* batches(lines) {
  let batch = [];
  let chars = 0;
  for (const line of lines) {
    if (
      batch.length === REQUEST_LINES ||
      (batch.length > 0 && chars + line.length > REQUEST_CHARS)
    ) {
      yield batch;
      batch = [];
      chars = 0;
    }
    batch.push(line);
    chars += line.length;
  }
  if (batch.length > 0) yield batch;
}

/** The import of one file. After an error, it continues where it was. */
class Upload {
  stored = 0;
  #producer = `console-${crypto.getRandomValues(new BigUint64Array(1))}`;

  /**
   * @param {string} topic
   * @param {Prepared} file
   */
  constructor(topic, { lines, query }) {
    this.target = path`topics/${topic}/records`;
    this.lines = lines;
    this.query = query;
  }

  /**
   * @param {AbortSignal} stopped
   * @param {() => void} onProgress
   */
  async run(stopped, onProgress) {
    // Records with keys go to several partitions, of which only some may store them at first.
    const hasKeys = this.query.format === "records" || this.query.key_field;
    for (const batch of batches(this.lines.slice(this.stored))) {
      if (stopped.aborted) return;
      const once = hasKeys ? { producer: this.#producer, sequence: this.stored } : {};
      const target = withQuery(this.target, { ...this.query, ...once });
      await request(target, { method: "POST", body: batch.join("\n") }).catch((error) => {
        throw new Error(this.#explain(error));
      });
      this.stored += batch.length;
      onProgress();
    }
  }

  /** @param {Error} error */
  #explain(error) {
    const cause = error.message
      .replace(
        /^Nothing was stored, because of line (\d+)/,
        (_, line) => `Record ${count(this.stored + Number(line))}`,
      )
      .replace("add format=events", "choose JSON values");
    const rest = isTemporary(error) ? ", and maybe some of the next. Import continues there." : ".";
    return `${cause}. The first ${count(this.stored)} records are stored${rest}`;
  }
}

/**
 * @param {string} topic
 * @param {() => unknown} onWritten
 */
export function importFile(topic, onWritten) {
  const input = field("File", "file", { type: "file", required: true });
  const state = hint("Records get the present time, and the schema of the topic if it has one.");
  const fields = stack(
    input,
    pair(
      choice("Content", "kind", KINDS),
      field("Key from the field", "key_field", { placeholder: "none" }),
    ),
  );
  /** @type {Upload | null} */
  let upload = null;
  fields.addEventListener("input", () => {
    upload = null;
  });

  /** @param {Values} values */
  async function begin({ kind, key_field: keyField }) {
    const [chosen] = controlOf(input).files ?? [];
    const text = await readText(chosen);
    const { lines, query } = await prepare(topic, kind || detect(chosen.name, text), text);
    return new Upload(topic, { lines, query: { ...query, key_field: keyField.trim() } });
  }

  ask(
    { title: `Import into ${topic}`, action: "Import" },
    [fields, state],
    async (values, closed) => {
      upload ??= await begin(values);
      const current = upload;
      const progress = () =>
        `Imported ${count(current.stored)} of ${plural(current.lines.length, "record")}.`;
      await current.run(closed, () => update(state, progress()));
      notify(progress());
      onWritten();
    },
  );
}
