// Logs in with a password or a token. The broker exchanges that for a cookie, which no script can
// read and which all tabs share.

import { BASE, credentials, get, hasStatus, request, send, withQuery } from "./api.js";
import { toBase64 } from "./content.js";
import { h, hint } from "./dom.js";
import { field, form } from "./forms.js";

const SESSION = withQuery("session", { path: BASE.pathname });

/** @param {Values} values */
function authorizationOf({ user, password, token }) {
  if (token?.trim()) return `Bearer ${token.trim()}`;
  return `Basic ${toBase64(new TextEncoder().encode(`${user.trim()}:${password}`))}`;
}

/**
 * @param {string} name
 * @returns {Promise<any>}
 */
const setting = (name) => get(`../console/${name}.json`);

/** @returns {Promise<string[]>} none if the broker needs no login, or takes certificates */
export const loginMethods = () => setting("logins");

/**
 * @param {string[]} methods
 * @returns {Promise<Session | null>}
 */
export async function currentSession(methods) {
  if (methods.length === 0) return get("session");
  if (!credentials.authorization && !(await setting("has-session"))) return null;
  return get("session").catch((error) => (hasStatus(error, 401) ? null : Promise.reject(error)));
}

/** @param {string} authorization */
async function logIn(authorization) {
  credentials.authorization = "";
  try {
    await request(SESSION, { method: "POST", headers: { authorization } });
    if (await setting("has-session")) return;
  } catch (error) {
    if (!hasStatus(error, 413)) throw error;
  }
  // The token is too long for a cookie, or the browser accepts none.
  credentials.authorization = authorization;
}

export const logOut = () => send("DELETE", SESSION);

/**
 * @param {string[]} methods
 * @param {() => unknown} onSuccess
 */
export function loginForm(methods, onSuccess) {
  const content = [
    h("h1", {}, "Log in"),
    field("User", "user", { autocomplete: "username", autocapitalize: "none" }),
    field("Password", "password", { type: "password", autocomplete: "current-password" }),
    methods.includes("token") && field("Or a token", "token", { type: "password" }),
    hint(
      "The users are those of Kafka clients. At its first start, the broker has created ",
      h("code", {}, "admin"),
      ".",
    ),
  ];
  const submit = h("button", { class: "primary grow" }, "Log in");
  return form("card narrow", content, submit, async (values) => {
    await logIn(authorizationOf(values));
    onSuccess();
  });
}
