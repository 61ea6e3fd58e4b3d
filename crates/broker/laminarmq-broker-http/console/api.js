// Requests to the API. All addresses are relative, so that a proxy can serve them under any path.

import { capitalized } from "./format.js";

export class Problem extends Error {
  /**
   * @param {number} status
   * @param {string} [detail] A response of a proxy has none.
   */
  constructor(status, detail) {
    super(capitalized(detail ?? `the request has failed with status ${status}`));
    this.status = status;
    this.hasDetail = Boolean(detail);
  }
}

/**
 * @param {unknown} error
 * @param {number[]} statuses
 */
export const hasStatus = (error, ...statuses) =>
  error instanceof Problem && statuses.includes(error.status);

/** @param {unknown} error */
export const isTemporary = (error) => hasStatus(error, 0, 429, 502, 503, 504);

export const credentials = {
  /** A login that no cookie can hold. It exists only in the memory of this tab. */
  authorization: "",
  onRejected() {},
};

/** The address of the broker, with a slash at its end. */
export const BASE = new URL("..", import.meta.url);

/**
 * A tag for paths, whose values may contain anything.
 * @param {TemplateStringsArray} parts
 * @param {(string | number)[]} values
 */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/**
 * Leaves out what is empty.
 * @param {string} base
 * @param {Query} query
 */
export function withQuery(base, query) {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined && value !== "") parameters.set(name, String(value));
  }
  return parameters.size > 0 ? `${base}?${parameters}` : base;
}

/**
 * @param {string} target
 * @param {RequestInit & {headers?: Values}} options
 * @returns {Promise<any>}
 */
export async function request(target, options) {
  const response = await responseTo(target, options);
  return response.status === 204 ? response.text() : response.json();
}

/**
 * Throws unless the request succeeds.
 * @param {string} target
 * @param {RequestInit & {headers?: Values}} options
 */
export async function responseTo(target, options) {
  // A browser would resolve such a name as a step in the path, and address something else.
  if (/\/\.\.?(\/|$)/.test(target.split("?")[0])) {
    throw new Problem(400, "a browser cannot address the names . and ..; use the command line");
  }
  // With this header, the browser opens no dialog of its own for a password.
  const headers = new Headers({ ...options.headers, "x-requested-with": "laminarmq-console" });
  if (credentials.authorization) headers.set("authorization", credentials.authorization);
  const response = await fetch(`v1/${target}`, { ...options, headers }).catch((error) => {
    throw options.signal?.aborted ? error : new Problem(0, "the broker does not respond");
  });
  if (response.ok) return response;
  if (response.status === 401) credentials.onRejected();
  const { detail, message } = await response.json().catch(() => ({}));
  throw new Problem(response.status, detail ?? message);
}

/**
 * @param {string} target
 * @param {AbortSignal} [signal]
 */
export const get = (target, signal) => request(target, { signal });

/**
 * @param {string} method
 * @param {string} target
 * @param {unknown} [body]
 */
export function send(method, target, body) {
  const headers = { "content-type": "application/json" };
  return request(target, { method, body: JSON.stringify(body), headers });
}

/**
 * The registry is at the root of the port.
 * @param {string} target
 */
export const inRegistry = (target) => `../${target}`;
