// The subjects of the schema registry, and the differences between their versions.

import { get, path, withQuery } from "./api.js";
import { diff } from "./diff.js";
import { card, choice, facts, form, h, searchable, table, update } from "./dom.js";
import { FORMATS, prettyJson } from "./record.js";

const PAGE = 100;

/** The registry is at the root of the port. @param {string} target @param {AbortSignal} signal */
const registry = (target, signal) => get(`../${target}`, signal);

/** @param {string} name @param {number} [version] */
const address = (name, version) => withQuery(path`#/schemas/${name}`, { version });

/** @param {Visit} visit */
export async function subjects(visit) {
  const id = visit.query.get("id");
  if (id !== null) return byId(visit, id);
  /** @param {Query} query */
  async function load({ search, after }) {
    const offset = Number(after ?? 0);
    /** @type {SchemaVersion[]} */
    const found = await registry(withQuery("schemas", { subjectPrefix: search, latestOnly: "true", offset, limit: PAGE + 1 }), visit.signal);
    const rows = found.slice(0, PAGE).map((it) => ({ ...it, schema: "" }));
    // A page of large schemas ends early.
    const isCut = found.length > PAGE || found.reduce((sum, it) => sum + it.schema.length, 0) > 2 ** 21;
    return { rows, next: isCut ? String(offset + rows.length) : null };
  }
  update(visit.root, h("h1", {}, "Schemas"), searchable(visit, "Subjects that start with", load, ({ rows }, search) =>
    rows.length === 0 && !search ? firstSchema() : table("Subjects", rows, "No subject has such a name.", [
      ["Subject", (it) => h("a", { href: address(it.subject) }, it.subject), "wrap"],
      ["Format", (it) => FORMATS[it.schemaType]],
      ["Version", (it) => it.version, "number"],
      ["Id", (it) => it.id, "number"],
    ])));
}

const firstSchema = () => [
  h("p", {}, "There are no schemas yet. Serializers register theirs with this setting:"),
  h("pre", {}, `schema.registry.url=${location.origin}`),
  h("p", {}, "So does the command line:"),
  h("pre", {}, "laminarmq schema register orders-value order.avsc"),
];

/** @param {Visit} visit @param {string} id */
async function byId({ signal }, id) {
  const [first] = await registry(path`schemas/ids/${id}/versions?deleted=true`, signal);
  location.replace(address(first.subject, first.version));
}

/** @param {Visit} visit */
export async function subject({ root, signal, query, path: [, name] }) {
  /** @type {(version: string | number) => Promise<SchemaVersion & {deleted: boolean}>} */
  const load = (version) => registry(path`subjects/${name}/versions/${version}?deleted=${String(version !== "latest")}`, signal);
  const [shown, all, config] = await Promise.all([
    load(query.get("version") ?? "latest"),
    /** @type {Promise<number[]>} */ (registry(path`subjects/${name}/versions?deleted=true`, signal)),
    registry(path`config/${name}?defaultToGlobal=true`, signal),
  ]);
  const base = query.get("base") ?? String(all.findLast((it) => it < shown.version) ?? "");
  const versions = all.map(String).reverse();
  const fields = [choice("Version", "version", versions, String(shown.version)), choice("Compare with", "base", [["", "the one before"], ...versions], query.get("base") ?? "")];
  update(root,
    h("h1", {}, name),
    facts({ Format: FORMATS[shown.schemaType], Version: `${shown.version}${shown.deleted ? " (deleted)" : ""}`, Id: shown.id, Compatibility: config.compatibilityLevel }),
    form("bar", fields, h("button", {}, "Show"), (values) => (location.hash = withQuery(address(name), values))),
    base && card(`Changes from version ${base} to ${shown.version}`, changes(await load(base), shown)),
    card("Schema", h("pre", { tabindex: 0 }, shown.schemaType === "PROTOBUF" ? text(shown) : prettyJson(shown.schema))),
    shown.references && card("References", table("References", shown.references, "", [
      ["Name", (it) => it.name, "wrap"],
      ["Subject", (it) => h("a", { href: address(it.subject, it.version) }, it.subject), "wrap"],
      ["Version", (it) => it.version, "number"],
    ])));
}

/** @param {SchemaVersion} it */
const text = (it) => it.schemaType === "PROTOBUF" ? it.schema.replaceAll("\r\n", "\n").trimEnd() : h("div", {}, prettyJson(it.schema)).textContent;

/** @param {SchemaVersion} old @param {SchemaVersion} now */
function changes(old, now) {
  const lines = diff(text(old).split("\n"), text(now).split("\n"));
  if (lines.every(([mark]) => mark === " ")) return h("p", { class: "muted" }, "The texts are the same.");
  const isNearChange = (/** @type {number} */ at) => lines.slice(Math.max(at - 3, 0), at + 4).some(([mark]) => mark !== " ");
  const element = h("pre", { tabindex: 0 });
  lines.forEach(([mark, line], at) => {
    if (mark !== " ") element.append(h(mark === "+" ? "ins" : "del", { class: mark === "+" ? "added" : "removed" }, `${mark} ${line}`));
    else if (isNearChange(at) || isNearChange(at - 1)) element.append(h("div", { class: !isNearChange(at) && "muted" }, isNearChange(at) ? `  ${line}` : "  …"));
  });
  return element;
}
