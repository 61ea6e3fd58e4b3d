// Shows the page that the address names, after a login if the broker needs one.

import { access } from "./access.js";
import { get, hasLogin, setLogin } from "./api.js";
import { button, h, links, problem, update } from "./dom.js";
import { group, groups } from "./groups.js";
import { login } from "./login.js";
import { overview } from "./overview.js";
import { subject, subjects } from "./schemas.js";
import { topic } from "./topic.js";
import { topics } from "./topics.js";

const PAGES = { Overview: "#/", Topics: "#/topics", Groups: "#/groups", Schemas: "#/schemas", Access: "#/access" };
const [main, nav, identity] = ["main", "nav", "#session"].map((it) => /** @type {HTMLElement} */ (document.querySelector(it)));

let leaving = new AbortController();
/** @type {Session | null} */
let session = null;

/** @param {string[]} path @returns {(visit: Visit) => unknown} */
function pageOf([section, name]) {
  if (section === "topics") return name ? topic : topics;
  if (section === "groups") return name ? group : groups;
  if (section === "schemas") return name ? subject : subjects;
  return section === "access" ? access : overview;
}

/** @param {AbortSignal} signal @returns {Promise<Session>} */
async function logIn(signal) {
  /** @type {string[]} */
  const methods = await (await fetch("console/logins.json", { signal })).json();
  if (methods.length === 0 || hasLogin()) return get("session", signal);
  update(nav);
  update(identity);
  return login(main, methods);
}

function logOut() {
  setLogin(null);
  session = null;
  route();
}

async function route() {
  leaving.abort();
  leaving = new AbortController();
  document.querySelector("dialog")?.close();
  const [{ signal }, root, [address, query]] = [leaving, h("div", {}), location.hash.slice(2).split("?")];
  try {
    const path = address.split("/").map(decodeURIComponent);
    session ??= await logIn(signal);
    update(nav, links(PAGES, path[0] || "overview"));
    update(identity, session.has_logins ? [session.principal, hasLogin() && button("Log out", logOut, "small")] : `node ${session.node}`);
    document.title = [path[1] ?? path[0], "laminarmq"].filter(Boolean).join(" · ");
    main.replaceChildren(root);
    main.focus({ preventScroll: true });
    await pageOf(path)({ root, signal, path, query: new URLSearchParams(query), session });
  } catch (error) {
    if (!signal.aborted) update(main, h("div", {}, h("h1", {}, "This page cannot be shown"), problem(error)));
  }
}

addEventListener("hashchange", route);
addEventListener("logout", () => session !== null || !main.querySelector("form") ? logOut() : undefined);
addEventListener("keydown", (event) => {
  const search = main.querySelector("input[type=search]");
  if (event.key !== "/" || document.activeElement?.matches("input, textarea, select") || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
route();
