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

/**
 * A name that ends with * is a prefix. Alone, * is the literal that matches all names.
 * @param {string} typed
 */
function patternOf(typed) {
  const prefix = typed.trim().match(/^(.+)\*$/)?.[1];
  return { name: prefix ?? typed.trim(), pattern: prefix ? "prefixed" : "literal" };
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
    const { name, pattern } = patternOf(values.name);
    await send("POST", "acls", {
      ...values,
      principal: principal(values.principal),
      name: name || null,
      pattern,
      host: values.host.trim() || null,
    });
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

/**
 * Read and Write include Describe.
 * @param {Values} values
 * @returns {Acl[]}
 */
function rulesOf({ user, role, topic, group, transactional_id: transactionalId }) {
  const rights =
    role === "produce"
      ? [
          ["write", "topic", topic],
          ["write", "transactional_id", transactionalId],
        ]
      : [
          ["read", "topic", topic],
          ["read", "group", group],
        ];
  return rights
    .filter(([, , name]) => name.trim())
    .map(([operation, type, typed]) => ({
      principal: principal(user),
      permission: "allow",
      operation,
      resource_type: type,
      ...patternOf(typed),
      host: "*",
    }));
}

/**
 * All rights that a producer or a consumer needs.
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
      withDependent(choice("May", "role", ["produce", "consume"]), {
        produce: field("Transactional id, or a prefix with *", "transactional_id", {
          placeholder: "none",
        }),
        consume: field("Group, or a prefix with *", "group", { required: true }),
      }),
    ),
  ];
  const content = withPreview(fields, async (values) =>
    rulesOf(values).map((acl) => hint(sentence(acl))),
  );
  ask({ title: "Grant access", action: "Grant" }, content, async (values) => {
    for (const acl of rulesOf(values)) await send("POST", "acls", acl);
    notify("The rights are granted.");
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
