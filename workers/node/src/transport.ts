/** Makes single attempts of requests, on connections that are kept alive. */

import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { TLSSocket } from "node:tls";
import { BrokerError, TlsError, UnavailableError } from "./errors.ts";
import { isOutage, messageOf, type Problem } from "./errors.ts";
import { authorization, type Settings } from "./settings.ts";

/** Longer than the 10 s for which a node waits for a leader, so only a frozen node exceeds it. */
export const ATTEMPT_SECONDS = 15;

export interface Post {
  /** The part after `/v1/`. */
  path: string;
  query?: Record<string, string | number | undefined>;
  body?: string;
}

export class Transport {
  readonly #settings: Settings;
  readonly #nodes: URL[];
  readonly #agent: http.Agent;
  #authorization: string | undefined;
  /** Requests go to this node until one of them fails there. */
  #current = 0;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#nodes = settings.urls.map((url) => new URL(`${url}/v1/`));
    this.#authorization = settings.login && authorization(settings.login);
    this.#agent =
      this.#nodes[0]?.protocol === "https:"
        ? new https.Agent({ keepAlive: true, rejectUnauthorized: true, ...settings.tls })
        : new http.Agent({ keepAlive: true });
  }

  /** Returns the JSON of a successful response. */
  async post<Body>(post: Post, seconds = ATTEMPT_SECONDS): Promise<Body> {
    const [index, used] = [this.#current, this.#authorization];
    try {
      return (await this.#exchange(this.#nodes[index]!, post, seconds)) as Body;
    } catch (error) {
      if (isOutage(error) && index === this.#current) this.moveOn();
      const { login } = this.#settings;
      if (login && error instanceof BrokerError && error.status === 401) {
        // The file may have a new token or password by now.
        this.#authorization = authorization(login);
        if (this.#authorization !== used) return this.post(post, seconds);
      }
      throw error;
    }
  }

  moveOn(): void {
    this.#current = (this.#current + 1) % this.#nodes.length;
  }

  async #exchange(node: URL, { path, query = {}, body }: Post, seconds: number): Promise<unknown> {
    const request = http.request(node, {
      agent: this.#agent,
      method: "POST",
      // Apart from the URL, which would resolve a queue named "..".
      path: `${node.pathname}${path}?${queryString(query)}`,
      headers: {
        ...(body && { "content-type": "application/json" }),
        ...(this.#authorization && { authorization: this.#authorization }),
      },
    });
    const expire = () => request.destroy(new Error(`no response in ${seconds.toFixed(1)} s`));
    const timer = setTimeout(expire, seconds * 1000);
    let isConnected = request.reusedSocket;
    request.once("socket", (socket) => {
      if (socket.connecting) socket.once("connect", () => (isConnected = true));
    });
    // An error after the head of the response also ends its body, and is reported from there.
    request.on("error", () => {}).end(body);
    try {
      const [response] = (await once(request, "response")) as [http.IncomingMessage];
      return parse(node, response, await text(response));
    } catch (error) {
      if (error instanceof BrokerError) throw error;
      throw connectionError(node, request, error, isConnected || request.reusedSocket);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Seconds to wait after so many failures in a row. Chance keeps clients from moving in step. */
export function backoff(failures: number, error: unknown): number {
  const seconds = Math.min(0.02 * 2 ** failures, 1) * (0.5 + Math.random() / 2);
  return error instanceof BrokerError ? Math.max(seconds, error.retryAfter) : seconds;
}

function queryString(query: NonNullable<Post["query"]>): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined) parameters.set(name, String(value));
  }
  return parameters.toString();
}

function parse(node: URL, response: http.IncomingMessage, body: string): unknown {
  const status = response.statusCode ?? 0;
  const json = parseJson(body);
  if (status === 200 && json) return json;
  const advice = `${node.href} does not respond like the HTTP API; check the URL and any proxy`;
  const { code = "invalid_response", detail = advice } = (json ?? {}) as Partial<Problem>;
  const error = new BrokerError({ status, code, detail });
  // After a 503, the next node may serve the request at once.
  if (status === 429) error.retryAfter = Number(response.headers["retry-after"]) || 0;
  throw error;
}

function parseJson(body: string): unknown {
  try {
    return JSON.parse(body);
  } catch {
    return undefined;
  }
}

function connectionError(node: URL, request: http.ClientRequest, cause: unknown, isSent: boolean) {
  const { socket } = request;
  const { code = "" } = cause as NodeJS.ErrnoException;
  const isUntrusted = socket instanceof TLSSocket && Boolean(socket.authorizationError);
  if (isUntrusted || /^EPROTO$|^ERR_SSL_.*(ALERT|VERSION)/.test(code)) {
    const advice = "check that the node has TLS, and set `ca` or LAMINARMQ_TLS_CA to its authority";
    const what = `TLS with ${node.host} has failed: ${messageOf(cause).trim()}`;
    return new TlsError(`${what}; ${advice}`, { cause });
  }
  const error = new UnavailableError(`${node.host}: ${messageOf(cause)}`, { cause });
  error.mayBeStored = isSent;
  return error;
}
