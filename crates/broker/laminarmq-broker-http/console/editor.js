// The fields of a record or a job, and how they are encoded with the schemas of a topic.

import { get, hasStatus, inRegistry, isTemporary, newProducer, path } from "./api.js";
import {
  NUMBER_FORMS,
  asNumber,
  headerIn,
  isNumberForm,
  keyOf,
  numberToBase64,
} from "./content.js";
import { hint, messageOf, pair, update } from "./dom.js";
import { FORMATS } from "./format.js";
import { area, choice, controlOf, field } from "./forms.js";
import { fullDisks } from "./nodes.js";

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
  input.addEventListener("input", () => {
    // A tombstone would drop what is typed, and delete the present value of the key.
    if (controlOf(selector).value !== "null") return;
    controlOf(selector).value = AUTOMATIC;
    controlOf(selector).dispatchEvent(new Event("input", { bubbles: true }));
  });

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
    if (lines.includes(line)) return original[lines.indexOf(line)];
    const [key, value] = headerIn(line, true);
    return { key, value };
  }
  const read = () =>
    controlOf(input)
      .value.split("\n")
      .filter((line) => line.trim())
      .map(parse);
  return { input, read };
}

/**
 * Says how the values of a topic are encoded.
 * @param {() => string} topicOf
 * @param {LogRecord} [original]
 */
function schemaHint(topicOf, original) {
  const message = field("Message", "schema_message", {
    placeholder: "the first",
    value: original?.value_decoded?.message,
  });
  message.hidden = true;
  const element = hint();
  async function show() {
    const schema = await latestSchema(topicOf(), "value").catch(() => null);
    message.hidden = schema?.schemaType !== "PROTOBUF";
    update(
      element,
      schema && [
        `Enter JSON. It is encoded with version ${schema.version} of ${schema.subject} `,
        `(${FORMATS[schema.schemaType]}).`,
      ],
    );
  }
  show();
  return { element, message, show };
}

/**
 * @param {() => string} topicOf the topic whose schemas apply
 * @param {LogRecord} [original]
 */
export function recordEditor(topicOf, original) {
  const keyEditor = partEditor("key", original ? keyOf(original) : { value: null });
  const valueEditor = partEditor("value", original ?? { value: "" });
  const headersEditor = headerEditor(original?.headers ?? []);
  const schema = schemaHint(topicOf, original);
  controlOf(valueEditor.input).autofocus = true;

  /** @returns {Promise<NewRecord>} */
  async function read() {
    const topic = topicOf();
    const [key, value] = await Promise.all([keyEditor.read(topic), valueEditor.read(topic)]);
    // Such a header names the schema of the original bytes.
    const outdated = [
      !key.value_decoded && "__key_schema_id",
      !value.value_decoded && "__value_schema_id",
    ];
    const headers = headersEditor
      .read()
      .filter((header) => !original?.headers.includes(header) || !outdated.includes(header.key));
    return { key, value, headers, message: controlOf(schema.message).value.trim() };
  }

  const fields = [
    pair(keyEditor.input, keyEditor.selector),
    valueEditor.input,
    valueEditor.selector,
    schema.element,
    schema.message,
    headersEditor.input,
  ];
  return { fields, key: keyEditor, value: valueEditor, showSchema: schema.show, read };
}

/**
 * The body and the parameters of a request that writes the record.
 * @param {NewRecord} record
 */
export const encode = ({ key, value, headers, message }) => ({
  line: {
    key: key.value,
    key_base64: key.value_base64,
    value: value.value,
    value_base64: value.value_base64,
    headers,
  },
  query: {
    encode: encodedParts(key.isEncoded === true, value.isEncoded === true),
    schema_message: message,
  },
});

/**
 * Makes the submission of a form safe to repeat after its response was lost: the same values then
 * have the same producer.
 * @param {(values: Values, producer: string, closed: AbortSignal) => Promise<void>} write
 * @returns {(values: Values, closed: AbortSignal) => Promise<void>}
 */
export function repeatable(write) {
  /** @type {Map<string, string>} */
  const uncertain = new Map();
  return async (values, closed) => {
    const input = JSON.stringify(values);
    const producer = uncertain.get(input) ?? newProducer();
    try {
      await write(values, producer, closed);
    } catch (error) {
      if (!isTemporary(error)) throw error;
      uncertain.set(input, producer);
      const advice = "If you send it again unchanged, it is stored only once.";
      throw new Error(`${messageOf(error)}. ${advice}`, { cause: error });
    }
  };
}
