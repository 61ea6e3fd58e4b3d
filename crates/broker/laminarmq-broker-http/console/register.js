// Dialogs that change the schema registry.

import { Problem, get, inRegistry, path, send, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { h, hint, notify, pair, problem, warning } from "./dom.js";
import { textLines } from "./files.js";
import { FORMATS, plural } from "./format.js";
import { area, ask, choice, controlOf, field, withPreview } from "./forms.js";
import { indentedJson } from "./json.js";

const LEVELS = [
  "BACKWARD",
  "BACKWARD_TRANSITIVE",
  "FORWARD",
  "FORWARD_TRANSITIVE",
  "FULL",
  "FULL_TRANSITIVE",
  "NONE",
];

/**
 * @param {string} name
 * @param {number} [version]
 */
export const subjectAddress = (name, version) => withQuery(path`#/schemas/${name}`, { version });

/** @param {SchemaVersion} version */
export const schemaText = ({ schemaType, schema }) =>
  schemaType === "PROTOBUF" ? schema.replaceAll("\r\n", "\n").trimEnd() : indentedJson(schema);

/** @param {string} subject */
export const namingHint = (subject) =>
  !/-(key|value)$/.test(subject) &&
  warning(
    `No topic uses this subject by default. For the values of a topic ${subject}, ` +
      `name it ${subject}-value.`,
  );

/** @param {string} [subject] without it, the registry */
const configPath = (subject) => inRegistry(subject ? path`config/${subject}` : "config");

/**
 * @param {string} [subject]
 * @returns {Promise<string>}
 */
export const levelOf = async (subject) =>
  (await get(`${configPath(subject)}?defaultToGlobal=true`)).compatibilityLevel;

/**
 * @param {() => unknown} reload
 * @param {string} [subject]
 */
export async function setLevel(reload, subject) {
  const content = [
    choice("Level", "compatibility", LEVELS, await levelOf(subject)),
    hint(
      "With BACKWARD, a new version must read the records of the latest one; with FORWARD, ",
      "the reverse; with FULL, both. TRANSITIVE compares it with all versions.",
    ),
  ];
  ask(
    { title: `Compatibility of ${subject ?? "the registry"}`, action: "Save" },
    content,
    (values) => send("PUT", configPath(subject), values).then(reload),
  );
}

/**
 * @param {string} line
 * @returns {SchemaReference}
 */
function parseReference(line) {
  const [, name, subject, version = "-1"] =
    line.trim().match(/^(.+?)\s*=\s*(.+?)(?::(\d+))?$/) ?? [];
  if (!name) throw new Error(`The reference "${line}" is not NAME=SUBJECT:VERSION.`);
  return { name, subject, version: Number(version) };
}

/** @param {Values} values */
const bodyOf = ({ schemaType, schema, references }) => ({
  schemaType,
  schema,
  references: textLines(references).map(parseReference),
});

/**
 * @param {Values} values
 * @returns {Promise<Child>}
 */
async function check(values) {
  const subject = values.subject.trim();
  const target = inRegistry(path`compatibility/subjects/${subject}/versions?verbose=true`);
  /** @type {[{messages: string[]}, string]} */
  const [{ messages }, level] = await Promise.all([
    send("POST", target, bodyOf(values)),
    levelOf(subject),
  ]);
  if (messages.length === 0)
    return h("p", { class: "good" }, `Valid, and compatible at the level ${level}.`);
  return [problem(`Incompatible at the level ${level}:`), messages.map((message) => hint(message))];
}

/** @param {SchemaVersion} [base] the version to start from */
export function registerSchema(base) {
  const references = (base?.references ?? []).map(
    (row) => `${row.name}=${row.subject}:${row.version}`,
  );
  const text = area("Schema", "schema", 12, base && schemaText(base));
  controlOf(text).required = true;
  const fields = [
    pair(
      field("Subject", "subject", {
        value: base?.subject,
        placeholder: "orders-value",
        required: true,
      }),
      choice("Format", "schemaType", Object.entries(FORMATS), base?.schemaType),
    ),
    text,
    area(
      "References, one NAME=SUBJECT:VERSION on each line",
      "references",
      1,
      references.join("\n"),
    ),
  ];
  ask(
    { title: "Register schema", action: "Register" },
    withPreview(fields, async (values) => [await check(values), namingHint(values.subject.trim())]),
    async (values) => {
      const target = inRegistry(path`subjects/${values.subject.trim()}/versions`);
      const { subject, version, id } = await send("POST", target, bodyOf(values));
      notify(`Version ${version} of ${subject} has the id ${id}.`);
      location.hash = subjectAddress(subject, version);
    },
  );
}

/** @param {string} subject */
export function deleteSubject(subject) {
  const target = inRegistry(path`subjects/${subject}`);
  /** @type {() => Promise<number[]>} */
  const loadVersions = () => get(`${target}/versions`);
  function done() {
    location.hash = "#/schemas";
    notify(`Deleted ${subject}.`);
  }
  confirmPlan({ title: `Delete ${subject}`, action: "Delete subject" }, null, async () => {
    const versions = await loadVersions();
    const consequence =
      `This deletes ${plural(versions.length, "version")}. Stored records can still be read, ` +
      "but new ones are not checked or encoded with this subject.";
    // The registry has no plans.
    async function apply() {
      if ((await loadVersions()).some((version) => !versions.includes(version))) {
        throw new Problem(
          409,
          "the subject has a new version, so nothing is deleted",
          "plan_outdated",
        );
      }
      await send("DELETE", target);
    }
    return { view: h("p", {}, consequence), apply, done };
  });
}
