// ACLs, and the rule that decides a request.

import { get, send, withQuery } from "./api.js";
import { confirmDanger } from "./confirm.js";
import {
  badge,
  button,
  card,
  h,
  heading,
  hint,
  notify,
  pair,
  stack,
  table,
  update,
  warning,
} from "./dom.js";
import { plural } from "./format.js";
import { ask, choice, field, form, withDependent, withPreview } from "./forms.js";
import { filtered } from "./live.js";
import { needing } from "./permissions.js";

const OPERATIONS = [
  "read",
  "write",
  "create",
  "delete",
  "alter",
  "describe",
  "describe_configs",
  "alter_configs",
  "cluster_action",
  "idempotent_write",
];
const RESOURCES = ["topic", "group", "cluster", "transactional_id"];
/** @type {Values} */
const REASONS = {
  no_logins: "The broker has no logins.",
  super_user: "ACLs do not apply to a super user.",
  no_acl: "No ACL allows it.",
};

/** @param {HTMLElement} control one that changes users or ACLs */
export const forAdministrators = (control) => needing(control, ["Alter", "cluster"]);

/** @param {string} typed */
function principal(typed) {
  const name = typed.trim();
  return name === "" || name.includes(":") ? name : `User:${name}`;
}

/** @param {Acl} acl */
const resource = ({ resource_type: type, name, pattern }) =>
  type === "cluster" ? "the cluster" : `${type} ${name}${pattern === "prefixed" ? "…" : ""}`;

/** @param {Acl} acl */
const sentence = (acl) =>
  `${acl.permission} ${acl.principal} the operation ${acl.operation} on ${resource(acl)} ` +
  `from ${acl.host === "*" ? "any host" : acl.host}`;

/**
 * @param {Acl} acl
 * @param {string} topic
 */
function appliesTo({ resource_type: type, name, pattern }, topic) {
  return (
    type === "topic" &&
    (pattern === "prefixed" ? topic.startsWith(name) : [topic, "*"].includes(name))
  );
}

/**
 * @param {Visit} visit
 * @param {string} [topic] only the ACLs that apply to it
 */
export function aclCard({ signal, reload }, topic) {
  const warnings = stack();
  async function load() {
    /** @type {{acls: Acl[], flaws: {acl: Acl, reason: string}[]}} */
    const { acls, flaws } = await get("acls", signal);
    update(
      warnings,
      flaws.map(({ acl, reason }) =>
        warning(`The rule "${sentence(acl)}" can never match: ${reason}.`),
      ),
    );
    return acls.filter((acl) => topic === undefined || appliesTo(acl, topic));
  }
  const none = "There are no such ACLs. What no ACL allows is denied, except to super users.";
  const list = filtered(signal, "Search ACLs", load, (rows) =>
    table("ACLs", rows, none, [
      ["Principal", (acl) => acl.principal, "wrap"],
      ["Permission", (acl) => badge(acl.permission, acl.permission === "allow" ? "good" : "bad")],
      ["Operation", (acl) => acl.operation],
      ["Resource", resource, "wrap"],
      ["Host", (acl) => acl.host],
      [
        "",
        (acl) => forAdministrators(button("Delete", () => remove(acl, reload), "small danger")),
        "actions",
      ],
    ]),
  );
  const title = heading(
    "h2",
    "ACLs",
    forAdministrators(button("Create ACL", () => create(topic, reload))),
    forAdministrators(button("Grant access", () => grantAccess({ topic }, reload), "primary")),
  );
  return card(title, warnings, list.content);
}

/**
 * The broker takes a name that ends with * as a prefix.
 * @param {object} rights
 * @returns {Promise<Granted>}
 */
const grant = (rights) => send("POST", "acls/grants", rights);

/** @param {Granted} granted */
function report({ created, existing }) {
  const rest = existing.length > 0 ? ` ${plural(existing.length, "ACL")} existed already.` : "";
  notify(`Created ${plural(created.length, "ACL")}.${rest}`);
}

/**
 * @param {string | undefined} topic
 * @param {() => unknown} reload
 */
function create(topic, reload) {
  const fields = [
    pair(
      field("User, or * for all", "principal", { required: true }),
      field("Host", "host", { placeholder: "any" }),
    ),
    pair(
      choice("Permission", "permission", ["allow", "deny"]),
      choice("Operation", "operation", [...OPERATIONS, "all"]),
    ),
    pair(
      choice("Resource", "resource_type", RESOURCES),
      field("Name, a prefix with *, or * for all", "name", { value: topic }),
    ),
  ];
  ask({ title: "Create ACL", action: "Create" }, fields, async (values) => {
    const { permission, operation, resource_type, name, host } = values;
    await grant({
      principal: principal(values.principal),
      permission,
      operations: [operation],
      resources: [{ resource_type, name: name.trim() || null }],
      host: host.trim() || null,
    }).then(report);
    reload();
  });
}

/**
 * @param {Acl} acl
 * @param {() => unknown} reload
 */
function remove(acl, reload) {
  confirmDanger("Delete ACL", `This deletes the rule: ${sentence(acl)}.`, () =>
    send("DELETE", withQuery("acls", { ...acl })).then(reload),
  );
}

/** @param {Values} values */
function roleIn({ user, role, ...names }) {
  const resources = Object.entries(names)
    .map(([type, name]) => ({ resource_type: type, name: name.trim() }))
    .filter(({ name }) => name);
  return { principal: principal(user), [role]: true, resources };
}

/**
 * All rights that a producer or a consumer needs, or someone who only looks at a queue.
 * @param {{user?: string, topic?: string}} given
 * @param {() => unknown} reload
 */
export function grantAccess({ user, topic }, reload) {
  const fields = [
    pair(
      field("User", "user", { value: user, required: true }),
      field("Topic, or a prefix with *", "topic", { value: topic, required: true }),
    ),
    pair(
      withDependent(choice("May", "role", ["produce", "consume", "inspect"]), {
        produce: field("Transactional id, or a prefix with *", "transactional_id", {
          placeholder: "none",
        }),
        consume: field("Group, or a prefix with *", "group", { required: true }),
      }),
    ),
  ];
  const content = withPreview(fields, async (values) => {
    const { created, existing } = await grant({ ...roleIn(values), dry_run: true });
    return [
      created.map((acl) => hint(sentence(acl))),
      existing.map((acl) => hint(`${sentence(acl)} (exists)`)),
    ];
  });
  ask({ title: "Grant access", action: "Grant" }, content, async (values) => {
    report(await grant(roleIn(values)));
    reload();
  });
}

export function explanationCard() {
  const result = h("p", { role: "status" });
  const fields = [
    field("User", "principal", { placeholder: "you" }),
    choice("Operation", "operation", OPERATIONS),
    choice("Resource", "resource_type", RESOURCES),
    field("Name", "name"),
    field("Host", "host", { placeholder: "yours" }),
  ];
  const question = form("bar", fields, h("button", {}, "Explain"), async (values) => {
    update(result);
    const query = {
      ...values,
      principal: principal(values.principal),
      name: values.name.trim(),
      host: values.host.trim(),
    };
    /** @type {Explanation} */
    const { allowed, enforced, reason, acl } = await get(withQuery("acls/explanation", query));
    update(
      result,
      allowed ? badge("allowed", "good") : badge("denied", "bad"),
      " ",
      acl ? `The rule is: ${sentence(acl)}.` : REASONS[reason],
      !allowed && !enforced && " ACLs are not enforced, so it is served all the same.",
    );
  });
  return card("Why is a request allowed or denied?", question, result);
}
