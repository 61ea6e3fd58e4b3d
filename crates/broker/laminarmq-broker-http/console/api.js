// Requests to the API. All addresses are relative, so that a proxy can serve them under any path.

import { worded } from "./messages.js";

/** Longer than the broker waits for a leader and its response, so that its own error arrives. */
const READ_TIMEOUT_S = 30;
/** A change may also have a large body. */
const CHANGE_TIMEOUT_S = 60;
/** After this time without a response, the page says that it may be out of date. */
const OVERDUE_MS = 5000;

export class Problem extends Error {
  /**
   * @param {number} status
   * @param {string} [detail] A response of a proxy has none.
   * @param {string} [code]
   */
  constructor(status, detail, code) {
    super(worded(detail ?? `the request has failed with status ${status}`));
    this.status = status;
    this.code = code;
    this.hasDetail = Boolean(detail);
  }
}

/**
 * @param {unknown} error
 * @param {number[]} statuses
 */
export const hasStatus = (error, ...statuses) =>
  error instanceof Problem && statuses.includes(error.status);

/**
 * @param {unknown} error
 * @returns {boolean}
 */
export const isTemporary = (error) =>
  hasStatus(error, 0, 429, 502, 503, 504) || (error instanceof Error && isTemporary(error.cause));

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

let overdueReads = 0;

/** @param {number} change */
function countOverdue(change) {
  overdueReads += change;
  document.body.classList.toggle("overdue", overdueReads > 0);
}

/**
 * Marks the page while a read is overdue. Returns the function that ends the watch.
 */
function watchRead() {
  let isOverdue = false;
  const timer = setTimeout(() => {
    isOverdue = true;
    countOverdue(1);
  }, OVERDUE_MS);
  return () => (isOverdue ? countOverdue(-1) : clearTimeout(timer));
}

/**
 * Throws unless the request succeeds in time.
 * @param {string} target
 * @param {RequestInit & {headers?: Values}} options
 * @returns {Promise<any>}
 */
export async function request(target, options) {
  const isRead = options.method === undefined;
  const seconds = isRead ? READ_TIMEOUT_S : CHANGE_TIMEOUT_S;
  const timeout = AbortSignal.timeout(seconds * 1000);
  const signal = AbortSignal.any(options.signal ? [options.signal, timeout] : [timeout]);
  const endWatch = isRead ? watchRead() : undefined;
  try {
    return await exchange(target, { ...options, signal });
  } catch (error) {
    if (error instanceof Problem || options.signal?.aborted) throw error;
    const cause = timeout.aborted ? `has not responded within ${seconds} s` : "does not respond";
    throw new Problem(0, `the broker ${cause}`);
  } finally {
    endWatch?.();
  }
}

/**
 * @param {string} target
 * @param {RequestInit & {headers?: Values}} options
 */
async function exchange(target, options) {
  // A browser would resolve such a name as a step in the path, and address something else.
  if (/\/\.\.?(\/|$)/.test(target.split("?")[0])) {
    throw new Problem(400, "a browser cannot address the names . and ..; use the command line");
  }
  // With this header, the browser opens no dialog of its own for a password.
  const headers = new Headers({ ...options.headers, "x-requested-with": "laminarmq-console" });
  if (credentials.authorization) headers.set("authorization", credentials.authorization);
  const response = await fetch(`v1/${target}`, { ...options, headers });
  if (response.ok) return response.status === 204 ? response.text() : response.json();
  if (response.status === 401) credentials.onRejected();
  const { detail, message, code } = await response.json().catch(() => ({}));
  throw new Problem(response.status, detail ?? message, code);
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
 * Makes a dry run. Returns its `effect`, and a function that applies no more than that.
 * @param {(step: Query) => Promise<any>} change sends the request with these further parameters
 * @returns {Promise<DryRun<any>>}
 */
export async function dryRun(change) {
  const effect = await change({ dry_run: true });
  return { effect, apply: () => change({ plan: effect.plan }) };
}

/**
 * @param {string} target
 * @param {Query} query
 */
export const planDeletion = (target, query = {}) =>
  dryRun((step) => send("DELETE", withQuery(target, { ...query, ...step })));

/**
 * @param {string} target
 * @param {object} body
 */
export const planPost = (target, body = {}) =>
  dryRun((step) => send("POST", target, { ...body, ...step }));

/** The broker stores the requests of one producer with the same `sequence` once. */
export const newProducer = () => `console-${crypto.getRandomValues(new BigUint64Array(1))}`;

/**
 * The registry is at the root of the port.
 * @param {string} target
 */
export const inRegistry = (target) => `../${target}`;
