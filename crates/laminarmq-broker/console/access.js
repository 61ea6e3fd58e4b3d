// Users, ACLs and connected clients.

import { get, path, send, withQuery } from "./api.js";
import { ask, badge, button, card, choice, field, form, h, heading, links, live, notify, problem, table, update } from "./dom.js";
import { bytes, count, duration } from "./format.js";

const OPERATIONS = ["read", "write", "create", "delete", "alter", "describe", "describe_configs", "alter_configs", "cluster_action", "idempotent_write"];
const RESOURCES = ["topic", "group", "cluster", "transactional_id"];
const ROWS_MAX = 500;

/** @param {Visit} visit */
export function access(visit) {
  const [, tab = "users"] = visit.path;
  update(visit.root,
    h("h1", {}, "Access"),
    !visit.session.has_logins && card(null, h("p", {}, "This broker has no logins: everyone who can connect may do everything. ",
      h("code", {}, "laminarmq serve --secure"), " turns them on. Users can be prepared now, and ACLs afterwards.")),
    h("nav", { "aria-label": "Access" }, links({ Users: "#/access", ACLs: "#/access/acls", Clients: "#/access/clients" }, tab)),
    tab === "acls" ? [visit.session.has_logins && acls(visit), explain()] : (tab === "clients" ? clients : users)(visit));
}

/**
 * A list that the browser filters.
 * @template {object} T
 * @param {AbortSignal} signal @param {string} label @param {() => Promise<T[]>} load @param {(rows: T[]) => Child} show
 */
function filtered(signal, label, load, show) {
  const input = field(label, "search", { type: "search" });
  const list = live(signal, async () => {
    const search = input.querySelector("input")?.value.trim().toLowerCase() ?? "";
    return (await load()).filter((it) => Object.values(it).join(" ").toLowerCase().includes(search));
  }, (rows) => [show(rows.slice(0, ROWS_MAX)), rows.length > ROWS_MAX && h("p", { class: "muted" }, `These are ${ROWS_MAX} of ${count(rows.length)}; search for others.`)]);
  input.addEventListener("input", list.refresh);
  return { refresh: list.refresh, content: [input, list] };
}

/** @param {Visit} visit */
function users({ signal }) {
  const change = async (/** @type {string} */ method, /** @type {string} */ name, /** @type {unknown} */ body) => {
    await send(method, path`users/${name}`, body);
    await list.refresh();
  };
  const setPassword = (name = "") => ask(name ? `Password of ${name}` : "Create user", "Save", [
    !name && field("Name", "name", { required: true }),
    field("Password", "password", { type: "password", autocomplete: "new-password", required: true }),
  ], async (values) => {
    if (!name && (await load()).some((it) => it.name === values.name.trim())) throw new Error("This user exists. Change its password in the list.");
    await change("PUT", name || values.name.trim(), { password: values.password });
    notify("The password is set.");
  });
  const remove = (/** @type {string} */ name) =>
    ask("Delete user", "Delete user", h("p", {}, `${name} can no longer log in, and its connections are closed. Its ACLs stay.`), () => change("DELETE", name, undefined), "danger");
  /** @type {() => Promise<{name: string}[]>} */
  const load = async () => (await get("users", signal)).users;
  const list = filtered(signal, "Search users", load, (rows) => table("Users", rows, "There are no such users.", [
    ["Name", (it) => it.name, "wrap"],
    ["", (it) => [button("Set password", () => setPassword(it.name), "small"), " ", button("Delete", () => remove(it.name), "small danger")], "number"],
  ]));
  return card(heading("h2", "Users", button("Create user", () => setPassword(), "primary")), list.content);
}

/** @param {string} text */
const principal = (text) => (text.trim() === "" || text.includes(":") ? text.trim() : `User:${text.trim()}`);

/** @param {Acl} it */
const resource = (it) => (it.resource_type === "cluster" ? "the cluster" : `${it.resource_type} ${it.name}${it.pattern === "prefixed" ? "…" : ""}`);

/** @param {Acl} it */
const sentence = (it) => `${it.permission} ${it.principal} the operation ${it.operation} on ${resource(it)} from ${it.host === "*" ? "any host" : it.host}`;

/** @param {Visit} visit */
function acls({ signal }) {
  const create = () => ask("Create ACL", "Create", [
    field("User, or * for all", "principal", { required: true }),
    choice("Permission", "permission", ["allow", "deny"]),
    choice("Operation", "operation", [...OPERATIONS, "all"]),
    choice("Resource", "resource_type", RESOURCES),
    field("Name, or * for all", "name"),
    choice("The name is", "pattern", [["literal", "the whole name"], ["prefixed", "a prefix"]]),
    field("Host", "host", { placeholder: "any" }),
  ], async (values) => {
    await send("POST", "acls", { ...values, principal: principal(values.principal), name: values.name.trim() || null, host: values.host.trim() || null });
    await list.refresh();
  });
  const remove = (/** @type {Acl} */ it) => ask("Delete ACL", "Delete ACL", h("p", {}, `This deletes the rule: ${sentence(it)}.`), async () => {
    await send("DELETE", withQuery("acls", { ...it }));
    await list.refresh();
  }, "danger");
  const warnings = h("div", {});
  const load = async () => {
    /** @type {{acls: Acl[], flaws: {acl: Acl, reason: string}[]}} */
    const { acls, flaws } = await get("acls", signal);
    update(warnings, flaws.map((it) => h("p", { class: "bad" }, `The rule "${sentence(it.acl)}" can never match: ${it.reason}.`)));
    return acls;
  };
  const list = filtered(signal, "Search ACLs", load, (rows) => table("ACLs", rows, "There are no such ACLs. What no ACL allows is denied, except to super users.", [
    ["Principal", (it) => it.principal, "wrap"],
    ["Permission", (it) => badge(it.permission, it.permission === "allow" ? "good" : "bad")],
    ["Operation", (it) => it.operation],
    ["Resource", resource, "wrap"],
    ["Host", (it) => it.host],
    ["", (it) => button("Delete", () => remove(it), "small danger"), "number"],
  ]));
  return card(heading("h2", "ACLs", button("Create ACL", create, "primary")), warnings, list.content);
}

function explain() {
  /** @type {Values} */
  const reasons = { no_logins: "The broker has no logins.", super_user: "ACLs do not apply to a super user.", no_acl: "No ACL allows it." };
  const result = h("p", { role: "status" });
  const fields = [
    field("User", "principal", { placeholder: "you" }), choice("Operation", "operation", OPERATIONS), choice("Resource", "resource_type", RESOURCES),
    field("Name", "name"), field("Host", "host", { placeholder: "yours" }),
  ];
  return card("Why is a request allowed or denied?", form("bar", fields, h("button", {}, "Explain"), async (values) => {
    update(result);
    /** @type {Explanation} */
    const it = await get(withQuery("acls/explanation", { ...values, principal: principal(values.principal), name: values.name.trim(), host: values.host.trim() }));
    update(result, it.allowed ? badge("allowed", "good") : badge("denied", "bad"), " ", it.acl ? `The rule is: ${sentence(it.acl)}.` : reasons[it.reason],
      !it.allowed && !it.enforced && " ACLs are not enforced, so it is served all the same.");
  }), result);
}

/** @param {Visit} visit */
function clients({ signal }) {
  const failures = h("div", {});
  async function load() {
    /** @type {ClusterNode[]} */
    const nodes = (await get("nodes", signal)).nodes;
    const pages = await Promise.all(nodes.filter((it) => it.version !== null).map(async ({ id }) => ({ id, ...await get(path`nodes/${id}/clients`, signal) })));
    const isComplete = pages.length === nodes.length && pages.every((it) => it.next === null);
    update(failures, !isComplete && problem("The list is incomplete: a node does not respond, or has more clients. See laminarmq cluster connections."));
    return pages.flatMap((page) => /** @type {KafkaClient[]} */ (page.clients).map((it) => ({ node: Number(page.id), ...it })));
  }
  return card("Connected Kafka clients", failures, filtered(signal, "Search clients", load, (rows) => table("Clients", rows, "No such client is connected.", [
    ["Client id", (it) => it.client_id, "clip"],
    ["User", (it) => it.principal, "clip"],
    ["Address", (it) => it.address],
    ["Software", (it) => it.software, "clip"],
    ["Node", (it) => it.node, "number"],
    ["Age", (it) => duration(it.age_seconds), "number"],
    ["Requests", (it) => count(it.requests), "number"],
    ["Sent", (it) => bytes(it.bytes_in), "number"],
    ["Received", (it) => bytes(it.bytes_out), "number"],
  ])).content);
}
