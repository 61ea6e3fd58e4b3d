// Users and connected clients.

import { aclCard, explanationCard, forAdministrators, grantAccess } from "./acls.js";
import { get, path, send } from "./api.js";
import { button, card, h, heading, links, notify, problem, stack, table, update } from "./dom.js";
import { bytes, count, duration } from "./format.js";
import { ask, checkbox, field } from "./forms.js";
import { filtered } from "./live.js";
import { loadNodes } from "./nodes.js";

const TABS = { Users: "#/access", ACLs: "#/access/acls", Clients: "#/access/clients" };

/** @param {Visit} visit */
export function accessPage(visit) {
  const { root, session } = visit;
  const [, tab = "users"] = visit.path;
  if (!session.may_describe_cluster) return update(root, h("h1", {}, "Access"), explanationCard());
  const content =
    tab === "acls"
      ? [session.has_logins && aclCard(visit), explanationCard()]
      : (tab === "clients" ? clients : users)(visit);
  update(
    root,
    h("h1", {}, "Access"),
    !session.has_logins && card(null, withoutLogins()),
    h("nav", { "aria-label": "Access" }, links(TABS, tab)),
    content,
  );
}

const withoutLogins = () =>
  h(
    "p",
    {},
    "This broker has no logins: everyone who can connect may do everything. ",
    h("code", {}, "laminarmq serve --secure"),
    " turns them on. Users can be prepared now, and ACLs afterwards.",
  );

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<{name: string}[]>}
 */
const loadUsers = async (signal) => (await get("users", signal)).users;

/** @param {Visit} visit */
function users({ signal, session, reload }) {
  /** @param {{name: string}} user */
  const actions = ({ name }) => [
    session.has_logins &&
      forAdministrators(button("Grant access", () => grantAccess({ user: name }, reload), "small")),
    forAdministrators(button("Set password", () => setPassword(reload, name), "small")),
    forAdministrators(button("Delete", () => removeUser(reload, name), "small danger")),
  ];
  const load = () => loadUsers(signal);
  const list = filtered(signal, "Search users", load, (rows) =>
    table("Users", rows, "There are no such users.", [
      ["Name", (user) => user.name, "wrap"],
      ["", actions, "actions"],
    ]),
  );
  const create = forAdministrators(button("Create user", () => setPassword(reload), "primary"));
  return card(heading("h2", "Users", create), list.content);
}

/**
 * @param {() => unknown} reload
 * @param {string} [existing] without it, a user is created
 */
function setPassword(reload, existing) {
  const fields = [
    !existing && field("Name", "name", { required: true }),
    field("Password", "password", {
      type: "password",
      autocomplete: "new-password",
      required: true,
    }),
  ];
  const title = existing ? `Password of ${existing}` : "Create user";
  ask({ title, action: "Save" }, fields, async (values) => {
    const name = existing ?? values.name.trim();
    if (!existing && (await loadUsers()).some((user) => user.name === name)) {
      throw new Error("This user exists. Change its password in the list.");
    }
    await send("PUT", path`users/${name}`, { password: values.password });
    notify("The password is set.");
    reload();
  });
}

/**
 * @param {() => unknown} reload
 * @param {string} name
 */
function removeUser(reload, name) {
  const fields = [
    h("p", {}, `${name} can no longer log in, and loses its connections.`),
    checkbox("Keep its rights, for a later user, a certificate or a token of this name", "keep"),
  ];
  ask({ title: "Delete user", action: "Delete user", kind: "danger" }, fields, async ({ keep }) => {
    await send("DELETE", `${path`users/${name}`}?delete_acls=${!keep}`);
    reload();
  });
}

/** @type {Column<KafkaClient & {node: number}>[]} */
const CLIENT_COLUMNS = [
  ["Client id", (client) => client.client_id, "clip"],
  ["User", (client) => client.principal, "clip"],
  ["Address", (client) => client.address],
  ["Software", (client) => client.software, "clip"],
  ["Node", (client) => client.node, "number"],
  ["Age", (client) => duration(client.age_seconds), "number"],
  ["Requests", (client) => count(client.requests), "number"],
  ["Sent", (client) => bytes(client.bytes_in), "number"],
  ["Received", (client) => bytes(client.bytes_out), "number"],
];

/** @param {Visit} visit */
function clients({ signal }) {
  const gaps = stack();
  const incomplete =
    "The list is incomplete: a node does not respond, or has more clients. " +
    "See laminarmq cluster connections.";
  async function load() {
    const nodes = await loadNodes(signal);
    const running = nodes.filter((node) => node.version !== null);
    /** @type {{clients: KafkaClient[], next: number | null}[]} */
    const pages = await Promise.all(
      running.map(({ id }) => get(path`nodes/${id}/clients`, signal)),
    );
    const isComplete = running.length === nodes.length && pages.every((page) => page.next === null);
    update(gaps, !isComplete && problem(incomplete));
    return pages.flatMap((page, index) =>
      page.clients.map((client) => ({ node: running[index].id, ...client })),
    );
  }
  const list = filtered(signal, "Search clients", load, (rows) =>
    table("Clients", rows, "No such client is connected.", CLIENT_COLUMNS),
  );
  return card("Connected Kafka clients", gaps, list.content);
}
