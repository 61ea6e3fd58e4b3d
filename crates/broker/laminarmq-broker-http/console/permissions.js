// Says why a user may not use a button. The broker decides, and checks each request again.

import { send } from "./api.js";
import { notify } from "./dom.js";
import { visible } from "./format.js";

/** How long a page relies on a response. */
const FRESH_MS = 30_000;
/** The most that the broker accepts in a request. */
const BATCH_MAX = 1000;

/** @typedef {{resource_type: string, name?: string}} Resource */
/** @typedef {{principal: string, operations: string[]}} Allowed */

/**
 * @typedef {object} Lookup
 * @property {number} began
 * @property {Promise<void>} done
 * @property {Allowed} [allowed] the latest response, also while a newer one is awaited
 */

/** @type {Map<string, Lookup>} */
const lookups = new Map();
/** @type {{resource: Resource, resolve: (allowed?: Allowed) => void}[]} */
const waiting = [];
let hasLogins = true;

/**
 * Forgets the rights of the previous user.
 * @param {Session} session
 */
export function checkRightsOf(session) {
  hasLogins = session.has_logins;
  lookups.clear();
}

/**
 * A list leaves out what the user may not describe.
 * @param {string} things such as "topics"
 */
export const noneYet = (things) =>
  hasLogins
    ? `There are no ${things} yet, or this user lacks the right Describe on them.`
    : `There are no ${things} yet.`;

addEventListener("hashchange", () => lookups.clear());

async function askForWaiting() {
  const batch = waiting.splice(0, BATCH_MAX);
  if (waiting.length > 0) askForWaiting();
  const resources = batch.map(({ resource }) => resource);
  /** @type {{principal: string, resources: {operations: string[]}[]} | undefined} */
  const response = await send("POST", "session/permissions", { resources }).catch(() => undefined);
  batch.forEach(({ resolve }, index) =>
    resolve(response && { principal: response.principal, ...response.resources[index] }),
  );
}

/**
 * The buttons that are built at the same time share a request.
 * @param {Resource} resource
 * @returns {Promise<Allowed | undefined>} nothing if the request fails
 */
const askFor = (resource) =>
  new Promise((resolve) => {
    if (waiting.push({ resource, resolve }) === 1) queueMicrotask(askForWaiting);
  });

/**
 * @param {Right} right
 * @param {number} ageMax in milliseconds
 */
function lookUp([, type, name], ageMax) {
  const resource = { resource_type: type, name };
  const key = JSON.stringify(resource);
  const earlier = lookups.get(key);
  if (earlier && performance.now() - earlier.began < ageMax) return earlier;
  /** @type {Lookup} */
  const lookup = {
    began: performance.now(),
    allowed: earlier?.allowed,
    done: askFor(resource).then((allowed) => {
      lookup.allowed = allowed;
    }),
  };
  lookups.set(key, lookup);
  return lookup;
}

/** @param {string} operation such as AlterConfigs */
const inSnakeCase = (operation) => operation.replace(/\B[A-Z]/g, "_$&").toLowerCase();

/** @param {Right} right */
function describe([operation, type, name]) {
  const named = name === undefined ? `any ${type}` : `the ${type} ${name}`;
  const resource = type === "cluster" ? "the cluster" : named;
  return `${operation === "DeleteRecords" ? "Delete" : operation} on ${resource}`;
}

/**
 * Empty unless a right is known to be missing.
 * @param {Right[]} rights
 * @param {Lookup[]} found one for each right
 */
function denial(rights, found) {
  const missing = rights.filter(
    ([operation], index) =>
      found[index].allowed?.operations.includes(inSnakeCase(operation)) === false,
  );
  if (missing.length === 0) return "";
  const principal = found.find(({ allowed }) => allowed)?.allowed?.principal;
  const [noun, pronoun] = missing.length === 1 ? ["right", "it"] : ["rights", "them"];
  return (
    `${principal} lacks the ${noun} ${missing.map(describe).join(" and ")}. ` +
    `An administrator can grant ${pronoun} on the page Access.`
  );
}

/**
 * Marks the button if the user lacks one of these rights. A click then says which.
 * @template {HTMLElement} T
 * @param {T} control
 * @param {Right[]} rights such as ["Delete", "topic", "orders"] or ["Alter", "cluster"]
 */
export function needing(control, ...rights) {
  if (!hasLogins) return control;
  const ownTitle = control.title;
  let reason = "";

  /** @param {Lookup[]} found */
  function mark(found) {
    reason = denial(rights, found);
    control.ariaDisabled = reason ? "true" : null;
    control.title = visible(reason) || ownTitle;
    if (!control.title) control.removeAttribute("title");
  }

  /** @param {number} ageMax */
  async function check(ageMax) {
    const found = rights.map((right) => lookUp(right, ageMax));
    mark(found);
    await Promise.all(found.map(({ done }) => done));
    mark(found);
  }

  /** @param {Event} event */
  function explain(event) {
    if (!reason) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    notify(reason);
    // The right may have been granted meanwhile.
    check(0);
  }

  control.addEventListener("click", explain, { capture: true });
  check(FRESH_MS);
  return control;
}
