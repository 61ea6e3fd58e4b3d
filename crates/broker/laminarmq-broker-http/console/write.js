// Writes one record: a new one, an edited copy, or a tombstone.

import { get, hasStatus, inRegistry, path, send, withQuery } from "./api.js";
import { NUMBER_FORMS, asNumber, isNumberForm, keyOf, numberToBase64 } from "./content.js";
import { hint, messageOf, notify, pair, update } from "./dom.js";
import { FORMATS, splitOnce } from "./format.js";
import { area, ask, choice, controlOf, field } from "./forms.js";
import { checkStored, idIn, replacementOf, replacing } from "./job-ids.js";
import { fullDisks } from "./nodes.js";
import { partitionList, placement, storedKey } from "./tombstone.js";

const AUTOMATIC = "auto";
const FORMS = [
  [AUTOMATIC, "the topic's schema, or else text"],
  ["text", "text, even with a schema"],
  ["base64", "bytes in base64"],
  ...NUMBER_FORMS,
];

/**
 * @param {string} topic
 * @param {string} part
 * @returns {Promise<SchemaVersion | null>}
 */
export async function latestSchema(topic, part) {
  try {
    return await get(inRegistry(path`subjects/${topic}-${part}/versions/latest`));
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    // On a full disk, the registry cannot create its log.
    const cause = hasStatus(error, 500, 503) && (await fullDisks());
    if (cause) throw new Error(cause, { cause: error });
    throw error;
  }
}

/**
 * Whether bytes with these schemas are right for the topic as they are.
 * @param {SchemaVersion | null} schema the latest of the topic
 * @param {(number | undefined)[]} ids
 */
export async function acceptsIds(schema, ids) {
  if (schema === null) return true;
  for (const id of new Set(ids)) {
    if (id === undefined) return false;
    /** @type {string[]} */
    const subjects = await get(inRegistry(path`schemas/ids/${id}/subjects`)).catch((error) =>
      hasStatus(error, 403, 404) ? [] : Promise.reject(error),
    );
    if (!subjects.includes(schema.subject)) return false;
  }
  return true;
}

/** @param {Valued} content */
export const exactJson = ({ value_decoded: decoded }) =>
  decoded?.json_with_branches ?? decoded?.json;

/**
 * @param {boolean} key
 * @param {boolean} value
 */
export function encodedParts(key, value) {
  if (key) return value ? "both" : "key";
  return value ? "value" : undefined;
}

/**
 * @param {"key" | "value"} part
 * @param {Valued} content
 */
function editable(part, content) {
  const text = exactJson(content) ?? content.value;
  if (text === null) return { form: part === "key" ? AUTOMATIC : "null", text: "" };
  if (text !== undefined) return { form: AUTOMATIC, text };
  return (part === "key" && asNumber(content)) || { form: "base64", text: content.value_base64 };
}

/**
 * The fields for a key or a value.
 * @param {"key" | "value"} part
 * @param {Valued} original
 */
function partEditor(part, original) {
  const initial = editable(part, original);
  const input =
    part === "key"
      ? field("Key", part, { value: initial.text, placeholder: "none" })
      : area("Value", part, 8, initial.text);
  const forms = part === "key" ? FORMS : [...FORMS, ["null", "null, a tombstone"]];
  const selector = choice(`Write the ${part} as`, `${part}_form`, forms, initial.form);
  // A field changes line ends, so an untouched one stands for the original bytes.
  const untouched = controlOf(input).value;

  /**
   * @param {string} topic
   * @returns {Promise<Part>}
   */
  async function read(topic) {
    const text = controlOf(input).value;
    const form = controlOf(selector).value;
    const isUntouched = text === untouched && form === initial.form;
    if (isUntouched && exactJson(original) !== undefined) {
      const fits = await acceptsIds(await latestSchema(topic, part), [
        original.value_decoded?.schema_id,
      ]);
      return fits ? original : { value: text, isEncoded: true };
    }
    if (isUntouched && typeof original.value !== "string") return original;
    if (form === "null" || (part === "key" && text === "" && !isUntouched)) return { value: null };
    if (form === "base64") return { value_base64: text.replace(/\s/g, "") };
    if (isNumberForm(form)) return { value_base64: numberToBase64(text, form) };
    const isEncoded = form === AUTOMATIC && (await latestSchema(topic, part)) !== null;
    if (form === AUTOMATIC && !isEncoded && original.value_decoded) {
      throw new Error(`There is no subject ${topic}-${part}. Register it, or choose text.`);
    }
    const edited = original.value?.includes("\r\n") ? text.replaceAll("\n", "\r\n") : text;
    return { value: isUntouched ? original.value : edited, isEncoded };
  }

  return { input, selector, read };
}

/**
 * Lines that are not edited keep their bytes.
 * @param {LogRecord["headers"]} original
 */
function headerEditor(original) {
  const lines = original.map(({ key, value, value_base64: base64 }) =>
    `${key}=${value ?? base64 ?? ""}`.replace(/[\r\n]/g, " "),
  );
  const input = area("Headers, one name=value on each line", "headers", 2, lines.join("\n"));
  /** @param {string} line */
  function parse(line) {
    const [name, value] = splitOnce(line, "=");
    return original[lines.indexOf(line)] ?? { key: name.trim(), value };
  }
  const read = () =>
    controlOf(input)
      .value.split("\n")
      .filter((line) => line.trim())
      .map(parse);
  return { input, read };
}

/**
 * Says how the values of the chosen topic are encoded.
 * @param {HTMLLabelElement} target
 * @param {LogRecord} [original]
 */
function schemaHint(target, original) {
  const message = field("Message", "schema_message", {
    placeholder: "the first",
    value: original?.value_decoded?.message,
  });
  message.hidden = true;
  const element = hint();
  async function show() {
    const schema = await latestSchema(controlOf(target).value.trim(), "value").catch(() => null);
    message.hidden = schema?.schemaType !== "PROTOBUF";
    update(
      element,
      schema && [
        `Enter JSON. It is encoded with version ${schema.version} of ${schema.subject} `,
        `(${FORMATS[schema.schemaType]}).`,
      ],
    );
  }
  target.addEventListener("change", show);
  show();
  return [element, message];
}

/**
 * Writes a record to each target in turn.
 * @param {string} topic
 * @param {{key: Part, value: Part, headers: LogRecord["headers"]}} record
 * @param {import("./tombstone.js").Target[]} targets
 * @param {string} message of Protobuf
 */
async function append(topic, record, targets, message) {
  /** @type {Place[]} */
  const places = [];
  for (const target of targets) {
    const stored = storedKey(record.key, target);
    const { key, value } = { ...record, ...stored };
    const line = {
      key: key.value,
      key_base64: key.value_base64,
      value: value.value,
      value_base64: value.value_base64,
      headers: [...record.headers, ...(stored?.headers ?? [])],
    };
    const address = withQuery(path`topics/${topic}/records`, {
      format: "records",
      partition: target.partition,
      encode: encodedParts(key.isEncoded === true, value.isEncoded === true),
      schema_message: message,
    });
    const { records } = await send("POST", address, line).catch((error) => {
      if (places.length === 0) throw error;
      const written = partitionList(places.map((place) => place.partition));
      throw new Error(`The record is written only to ${written}. ${messageOf(error)}`);
    });
    places.push(...records);
  }
  return places;
}

/**
 * @param {string} topic
 * @param {import("./tombstone.js").Target[]} targets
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
 */
export function writeRecord(topic, onWritten, original) {
  const editors = {
    key: partEditor("key", original ? keyOf(original) : { value: null }),
    value: partEditor("value", original ?? { value: "" }),
    headers: headerEditor(original?.headers ?? []),
  };
  const target = field("Topic", "topic", { value: topic, required: true });
  // Its producer may have had another partitioner, and compaction works within a partition.
  const partition = field("Partition", "partition", {
    type: "number",
    min: 0,
    placeholder: "by the key",
    value: original?.partition,
  });
  for (const cause of original ? [target, editors.key.input] : []) {
    cause.addEventListener("input", () => {
      controlOf(partition).value = "";
    });
  }
  const place = placement();
  const { key: keyEditor, value: valueEditor } = editors;
  for (const cause of [
    target,
    partition,
    keyEditor.input,
    keyEditor.selector,
    valueEditor.selector,
  ]) {
    cause.addEventListener("input", place.reset);
  }
  controlOf(editors.value.input).autofocus = true;
  const content = [
    pair(target, partition),
    pair(editors.key.input, editors.key.selector),
    editors.value.input,
    editors.value.selector,
    schemaHint(target, original),
    editors.headers.input,
    replacementOf(topic, original),
    place.element,
  ];

  ask({ title: "Write record", action: "Write" }, content, async (values, closed) => {
    const name = values.topic.trim();
    // An append would create a mistyped topic.
    if (name !== topic) await get(path`topics/${name}`);
    const [key, value] = await Promise.all([editors.key.read(name), editors.value.read(name)]);
    // Such a header names the schema of the original bytes.
    const outdated = [
      !key.value_decoded && "__key_schema_id",
      !value.value_decoded && "__value_schema_id",
    ];
    const headers = editors.headers
      .read()
      .filter((header) => !original?.headers.includes(header) || !outdated.includes(header.key));
    const entered = values.partition === "" ? undefined : Number(values.partition);
    const draft = { topic: name, key, isTombstone: value.value === null, partition: entered };
    const targets = await place.choose(draft, closed);
    const write = async () => {
      const record = { key, value, headers };
      const places = await append(name, record, targets, values.schema_message.trim());
      places.forEach(checkStored);
      return report(name, targets, places);
    };
    // Another id makes it another job, and the jobs with that id are not the user's to lose.
    const id = idIn(original?.headers ?? []);
    const replaces = name === topic && values.replace && id && id === idIn(headers);
    notify(await replacing(name, replaces ? id : undefined, write));
    if (name === topic) onWritten();
  });
}
