// Shows the page that the address names, after a login if the broker needs one.

import { accessPage } from "./access.js";
import { credentials, hasStatus } from "./api.js";
import { backupsPage } from "./backups.js";
import { button, h, ignoreRepetition, links, notify, problem, update, warning } from "./dom.js";
import { splitOnce } from "./format.js";
import { groupPage, groupsPage } from "./groups.js";
import { currentSession, logOut, loginForm, loginMethods } from "./login.js";
import { mirrorPage, mirrorsPage } from "./mirrors.js";
import { nodePage, nodesPage } from "./nodes.js";
import { overviewPage } from "./overview.js";
import { checkRightsOf } from "./permissions.js";
import { queuePage } from "./queue.js";
import { queuesPage } from "./queues.js";
import { subjectPage, subjectsPage } from "./schemas.js";
import { topicPage } from "./topic.js";
import { topicsPage } from "./topics.js";
import { forgetVisits, onLogoutElsewhere, recordVisit } from "./visits.js";
import { zoneSwitch } from "./zone.js";

/** @typedef {(visit: Visit) => unknown} Page */
/** @typedef {{title: string, list: Page, item?: Page, needsCluster?: boolean}} Section */

/** @type {Section[]} */
const SECTIONS = [
  { title: "Overview", list: overviewPage, needsCluster: true },
  { title: "Topics", list: topicsPage, item: topicPage },
  { title: "Queues", list: queuesPage, item: queuePage },
  { title: "Groups", list: groupsPage, item: groupPage },
  { title: "Schemas", list: subjectsPage, item: subjectPage },
  { title: "Nodes", list: nodesPage, item: nodePage, needsCluster: true },
  { title: "Backups", list: backupsPage, needsCluster: true },
  { title: "Mirrors", list: mirrorsPage, item: mirrorPage },
  { title: "Access", list: accessPage },
];

/** @param {string} selector */
const part = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));
const main = part("main");

let leaving = new AbortController();
/** @type {Session | null} */
let session = null;

async function route() {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving;
  document.querySelector("dialog")?.close();
  recordVisit();
  try {
    session ??= await admit();
    if (session && !signal.aborted) await showPage(session, signal);
  } catch (error) {
    if (signal.aborted) return;
    update(main, h("div", {}, h("h1", {}, "This page cannot be shown"), problem(error)));
  }
}

/** Shows who is logged in, or else the form for that. */
async function admit() {
  const methods = await loginMethods();
  const found = await currentSession(methods);
  if (found) {
    checkRightsOf(found);
    const exit = button("Log out", leave, "small");
    const name = found.has_logins ? found.principal : `node ${found.node}`;
    update(part("#session"), name, methods.length > 0 && exit);
  } else {
    update(part("nav"));
    update(part("#session"));
    update(main, loginForm(methods, route));
    main.querySelector("input")?.focus();
  }
  return found;
}

async function leave() {
  try {
    // The session may have ended already.
    await logOut().catch((error) => hasStatus(error, 401) || Promise.reject(error));
  } finally {
    forgetVisits();
    forgetUser();
  }
}

/** Removes all that the user saw at once, also if the broker does not respond. */
function forgetUser() {
  session = null;
  credentials.authorization = "";
  document.title = "laminarmq";
  for (const selector of ["nav", "#session", "main"]) update(part(selector));
  notify("");
  route();
}

/** The address stays, so that the user continues there after a new login. */
function forgetSession() {
  if (session !== null) forgetUser();
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 */
function showPage(session, signal) {
  const [address, query] = splitOnce(location.hash.slice("#/".length), "?");
  const path = address.split("/").map(decodeURIComponent);
  const allowed = SECTIONS.filter(
    ({ needsCluster }) => session.may_describe_cluster || !needsCluster,
  );
  const named = allowed.find(({ title }) => title.toLowerCase() === path[0]);
  const section = named ?? allowed[0];
  const targets = allowed.map(({ title }) => [title, `#/${title.toLowerCase()}`]);
  update(part("nav"), links(Object.fromEntries(targets), section.title.toLowerCase()));
  document.title = `${path[1] ?? section.title} · laminarmq`;

  const root = h("div", {});
  const denied = !named && SECTIONS.find(({ title }) => title.toLowerCase() === path[0]);
  main.replaceChildren(root);
  if (denied) {
    main.prepend(warning(`The page ${denied.title} needs the right Describe on the cluster.`));
  }
  main.focus({ preventScroll: true });
  const page = (path[1] && named?.item) || section.list;
  return page({ root, signal, path, query: new URLSearchParams(query), session, reload: route });
}

/** @param {KeyboardEvent} event */
function focusSearchOnSlash(event) {
  const search = main.querySelector("input[type=search]");
  const isTyping = document.activeElement?.matches("input, textarea, select");
  if (event.key !== "/" || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
}

credentials.onRejected = forgetSession;
onLogoutElsewhere(forgetUser);
update(part("#zone"), zoneSwitch(route));
addEventListener("hashchange", route);
addEventListener("keydown", focusSearchOnSlash);
addEventListener("click", ignoreRepetition, { capture: true });
addEventListener("keydown", ignoreRepetition, { capture: true });
route();
