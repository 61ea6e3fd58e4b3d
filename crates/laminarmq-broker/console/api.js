// Requests to the API. The login is kept for this tab only.

const LOGIN = "laminarmq.authorization";

export class Problem extends Error {
  /** @param {number} status @param {string} detail */
  constructor(status, detail) {
    super(detail.charAt(0).toUpperCase() + detail.slice(1));
    this.status = status;
  }
}

export const hasLogin = () => sessionStorage.getItem(LOGIN) !== null;

/** @param {string | null} authorization */
export function setLogin(authorization) {
  if (authorization === null) sessionStorage.removeItem(LOGIN);
  else sessionStorage.setItem(LOGIN, authorization);
}

/** A tag for paths, whose values may contain anything. @param {TemplateStringsArray} parts @param {(string | number)[]} values */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/** Leaves out what is empty. @param {string} base @param {Query} query */
export function withQuery(base, query) {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value === undefined || value === "" ? [] : [[name, String(value)]]));
  return pairs.length > 0 ? `${base}?${new URLSearchParams(pairs)}` : base;
}

/** @param {string} target @param {RequestInit & {headers?: Values}} options */
export async function request(target, options) {
  const authorization = sessionStorage.getItem(LOGIN);
  // With credentials, the browser would open its own dialog after a wrong password.
  /** @type {RequestInit} */
  const login = authorization ? { credentials: "omit", headers: { ...options.headers, authorization } } : {};
  const response = await fetch(`v1/${target}`, { ...options, ...login }).catch((error) => {
    throw options.signal?.aborted ? error : new Problem(0, "the broker does not respond");
  });
  if (response.ok) return response;
  if (response.status === 401 && authorization) {
    setLogin(null);
    dispatchEvent(new Event("logout"));
  }
  const { detail, message } = await response.json().catch(() => ({}));
  throw new Problem(response.status, detail ?? message ?? `the request has failed with status ${response.status}`);
}

/** @param {string} target @param {AbortSignal} [signal] @returns {Promise<any>} */
export const get = async (target, signal) => (await request(target, { signal })).json();

/** @param {string} method @param {string} target @param {unknown} [body] @returns {Promise<any>} */
export async function send(method, target, body, type = "application/json") {
  const response = await request(target, { method, body: JSON.stringify(body), headers: { "content-type": type } });
  return response.status === 204 ? response.text() : response.json();
}

/**
 * Reads server-sent events; EventSource cannot send a login.
 * @param {string} target @param {AbortSignal} signal @returns {AsyncGenerator<Values[]>}
 */
export async function* events(target, signal) {
  const response = await request(target, { signal, headers: { accept: "text/event-stream" } });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let part = await reader?.read(); part?.value !== undefined; part = await reader?.read()) {
    const blocks = (rest + part.value).split("\n\n");
    rest = blocks.pop() ?? "";
    yield blocks.map((block) => Object.fromEntries(block.split("\n").map(eventField)));
  }
}

/** @param {string} line */
function eventField(line) {
  const colon = line.indexOf(":");
  return [line.slice(0, colon), line.slice(colon + 2)];
}
