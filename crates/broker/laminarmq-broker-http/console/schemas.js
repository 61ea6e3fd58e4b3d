// The subjects of the schema registry, and their versions.

import { BASE, get, inRegistry, path, withQuery } from "./api.js";
import { changes } from "./diff.js";
import { button, card, facts, h, heading, link, table, update } from "./dom.js";
import { FORMATS } from "./format.js";
import { choice, form } from "./forms.js";
import { prettyJson } from "./json.js";
import { searchable } from "./live.js";
import { needing, noneYet } from "./permissions.js";
import {
  deleteSubject,
  levelOf,
  namingHint,
  registerSchema,
  schemaText,
  setLevel,
  subjectAddress,
} from "./register.js";

const PAGE = 100;
/** The registry may have ended a page early if its schemas have this many characters. */
const LARGE_PAGE_CHARS = 2 ** 21;

/** @param {string} subject it has the ACLs of this topic */
const topicOf = (subject) => subject.replace(/-(key|value)$/, "");

/** @param {Visit} visit */
export async function subjectsPage(visit) {
  const { root, signal, query, reload } = visit;
  const id = query.get("id");
  if (id !== null) {
    const [first] = await get(inRegistry(path`schemas/ids/${id}/versions?deleted=true`), signal);
    return location.replace(subjectAddress(first.subject, first.version));
  }
  const load = (/** @type {Query} */ page) => loadSubjects(page, signal);
  const list = searchable(visit, "Subjects that start with", load, ({ rows }, search) =>
    rows.length === 0 && !search ? firstSchema() : subjectTable(rows),
  );
  const title = heading(
    "h1",
    "Schemas",
    visit.session.may_describe_cluster &&
      needing(
        button("Set default level", () => setLevel(reload)),
        ["AlterConfigs", "cluster"],
      ),
    needing(
      button("Register schema", () => registerSchema(), "primary"),
      ["Write", "topic"],
    ),
  );
  update(root, title, list);
}

/**
 * @param {Query} query
 * @param {AbortSignal} signal
 */
async function loadSubjects({ search, after }, signal) {
  const offset = Number(after ?? 0);
  const query = { subjectPrefix: search, latestOnly: "true", offset, limit: PAGE + 1 };
  /** @type {SchemaVersion[]} */
  const found = await get(inRegistry(withQuery("schemas", query)), signal);
  const rows = found.slice(0, PAGE).map((row) => ({ ...row, schema: "" }));
  const chars = found.reduce((sum, row) => sum + row.schema.length, 0);
  const hasMore = found.length > PAGE || chars > LARGE_PAGE_CHARS;
  return { rows, next: hasMore ? String(offset + rows.length) : null };
}

/** @param {SchemaVersion[]} rows */
const subjectTable = (rows) =>
  table("Subjects", rows, "No subject has such a name.", [
    ["Subject", (row) => link(subjectAddress(row.subject), row.subject), "wrap"],
    ["Format", (row) => FORMATS[row.schemaType]],
    ["Version", (row) => row.version, "number"],
    ["Id", (row) => row.id, "number"],
  ]);

const firstSchema = () => [
  h("p", {}, `${noneYet("schemas")} Serializers register theirs with this setting:`),
  h("pre", {}, `schema.registry.url=${BASE.href.slice(0, -1)}`),
  h("p", {}, "So does the command line:"),
  h("pre", {}, "laminarmq schema register orders-value order.avsc"),
];

/** @param {Visit} visit */
export async function subjectPage({ root, signal, query, reload, path: [, name] }) {
  const versionsPath = inRegistry(path`subjects/${name}/versions`);
  /** @type {(version: string) => Promise<SchemaVersion>} */
  const load = (version) =>
    get(versionsPath + path`/${version}?deleted=${String(version !== "latest")}`, signal);
  /** @type {[SchemaVersion, number[], string]} */
  const [shown, numbers, level] = await Promise.all([
    load(query.get("version") ?? "latest"),
    get(`${versionsPath}?deleted=true`, signal),
    levelOf(name),
  ]);
  const base =
    query.get("base") ?? String(numbers.findLast((number) => number < shown.version) ?? "");
  const versions = numbers.map(String).reverse();
  const fields = [
    choice("Version", "version", versions, String(shown.version)),
    choice("Compare with", "base", [["", "the one before"], ...versions], query.get("base") ?? ""),
  ];
  const text = shown.schemaType === "PROTOBUF" ? schemaText(shown) : prettyJson(shown.schema);
  const { metadata, ruleSet } = shown;
  update(
    root,
    heading(
      "h1",
      name,
      needing(
        button("Set level", () => setLevel(reload, name)),
        ["AlterConfigs", "topic", topicOf(name)],
      ),
      needing(
        button("New version", () => registerSchema(shown), "primary"),
        ["Write", "topic", topicOf(name)],
      ),
      needing(
        button("Delete", () => deleteSubject(name), "danger"),
        ["DeleteRecords", "topic", topicOf(name)],
      ),
    ),
    namingHint(name),
    facts({
      Format: FORMATS[shown.schemaType],
      Version: [shown.version, shown.deleted && " (deleted)"],
      Id: shown.id,
      Compatibility: level,
    }),
    form("bar", fields, h("button", {}, "Show"), (values) => {
      location.hash = withQuery(subjectAddress(name), values);
    }),
    base &&
      card(
        `Changes from version ${base} to ${shown.version}`,
        changes(schemaText(await load(base)), schemaText(shown)),
      ),
    card("Schema", h("pre", { tabindex: 0 }, text)),
    shown.references && card("References", referenceTable(shown.references)),
    (metadata ?? ruleSet) &&
      card(
        "Metadata and rules",
        h("pre", { tabindex: 0 }, prettyJson(JSON.stringify({ metadata, ruleSet }))),
      ),
  );
}

/** @param {SchemaReference[]} references */
const referenceTable = (references) =>
  table("References", references, "", [
    ["Name", (row) => row.name, "wrap"],
    ["Subject", (row) => link(subjectAddress(row.subject, row.version), row.subject), "wrap"],
    ["Version", (row) => row.version, "number"],
  ]);
