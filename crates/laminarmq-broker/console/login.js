// The form for a password or a token.

import { get, setLogin } from "./api.js";
import { field, form, h, update } from "./dom.js";

/** @param {Values} values */
function authorization({ user, password, token }) {
  if (token?.trim()) return `Bearer ${token.trim()}`;
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user.trim()}:${password}`)))}`;
}

/** @param {HTMLElement} root @param {string[]} methods @returns {Promise<Session>} */
export function login(root, methods) {
  return new Promise((resolve) => {
    const content = [
      h("h1", {}, "Log in"),
      field("User", "user", { autocomplete: "username", autocapitalize: "none" }),
      field("Password", "password", { type: "password", autocomplete: "current-password" }),
      methods.includes("token") && field("Or a token", "token", { type: "password" }),
      h("p", { class: "muted" }, "The users are those of Kafka clients. At its first start, the broker has created ", h("code", {}, "admin"), "."),
    ];
    update(root, form("card narrow", content, h("button", { class: "primary grow" }, "Log in"), async (values) => {
      setLogin(authorization(values));
      resolve(await get("session"));
    }));
    root.querySelector("input")?.focus();
  });
}
