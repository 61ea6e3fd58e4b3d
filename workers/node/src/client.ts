/** Sends jobs. */

import { setTimeout as sleep } from "node:timers/promises";
import { isTransient, LaminarmqError, messageOf, UnavailableError } from "./errors.ts";
import { Producers } from "./producers.ts";
import { resolveSettings, type ClientOptions, type Settings } from "./settings.ts";
import { ATTEMPT_SECONDS, backoff, Transport, type Post } from "./transport.ts";

export interface SendOptions {
  key?: string | Uint8Array | null | undefined;
  headers?: Readonly<Record<string, string | Uint8Array>> | undefined;
  /** Seconds until the job is delivered. */
  delay?: number | undefined;
  /** The time at which it is delivered, in place of `delay`. */
  at?: Date | undefined;
  /** The queue stores no other job with this id within its `id-window`. */
  id?: string | undefined;
}

export interface Sent {
  partition: number;
  offset: number;
  /** Whether the queue knew the id, and has stored nothing. The offset is that of the first job. */
  duplicate: boolean;
}

type Stored = { records: [{ partition: number; offset: number; duplicate?: boolean }] };

/** Kept outside the clients, so that their workers get the secrets, and their logs do not. */
export const settingsOf = new WeakMap<Client, Settings>();

/** It needs no closing: idle connections do not keep the process alive. */
export class Client {
  readonly #producers = new Producers();
  readonly #transport: Transport;
  readonly #timeout: number;

  constructor(options: ClientOptions = {}) {
    const settings = resolveSettings(options);
    settingsOf.set(this, settings);
    this.#transport = new Transport(settings);
    this.#timeout = settings.timeout;
  }

  /** Stores a job once. Bytes and strings are stored as they are, and other values as JSON. */
  async send(queue: string, value: unknown, options: SendOptions = {}): Promise<Sent> {
    const deadline = performance.now() + this.#timeout * 1000;
    const { at, id } = options;
    // A negative delay has passed already.
    const delay = options.delay === undefined ? undefined : Math.max(0, options.delay);
    const path = `queues/${encodeURIComponent(queue)}/jobs`;
    const query = { format: "records", delay, due: at?.getTime(), id };
    const body = encode(value, options);
    return this.#producers.lend((producer) =>
      this.#store(queue, { path, query: { ...query, ...producer }, body }, deadline),
    );
  }

  async #store(queue: string, post: Post, deadline: number): Promise<Sent> {
    const secondsLeft = () => Math.max(0, deadline - performance.now()) / 1000;
    // A frozen node must leave time for another.
    const attemptSeconds = Math.min(ATTEMPT_SECONDS, this.#timeout / 2);
    let [cause, mayBeStored]: [LaminarmqError | undefined, boolean] = [undefined, false];
    for (let failures = 0; secondsLeft() > 0; failures++) {
      try {
        const seconds = Math.min(attemptSeconds, secondsLeft());
        const { records } = await this.#transport.post<Stored>(post, seconds);
        const [{ partition, offset, duplicate = false }] = records;
        return { partition, offset, duplicate };
      } catch (error) {
        if (error instanceof LaminarmqError) error.mayBeStored = mayBeStored ||= error.mayBeStored;
        if (!isTransient(error)) throw error;
        cause = error;
        const pause = backoff(failures, error);
        if (pause >= secondsLeft()) break;
        await sleep(pause * 1000);
      }
    }
    const what = `a send to ${JSON.stringify(queue)} has timed out after ${this.#timeout} s`;
    const why = cause ? messageOf(cause) : "it has waited for earlier sends";
    const next = mayBeStored ? "the job may be stored" : "the job is not stored, so send it again";
    const error = new UnavailableError(`${what} (${why}); ${next}`, { cause });
    throw Object.assign(error, { mayBeStored });
  }
}

let shared: Client | undefined;

/** It reads the environment at its first use. */
export function defaultClient(): Client {
  return (shared ??= new Client());
}

/** `Client.send`, with the settings of the environment. */
export async function send(queue: string, value: unknown, options?: SendOptions): Promise<Sent> {
  return defaultClient().send(queue, value, options);
}

function encode(value: unknown, { key = null, headers = {} }: SendOptions): string {
  return JSON.stringify({
    ...field("value", value),
    ...(key !== null && field("key", key)),
    headers: Object.entries(headers).map(([name, it]) => ({ key: name, ...field("value", it) })),
  });
}

function field(name: string, value: unknown): Record<string, string> {
  const view = value instanceof ArrayBuffer ? new Uint8Array(value) : value;
  if (ArrayBuffer.isView(view)) {
    const bytes = Buffer.from(view.buffer, view.byteOffset, view.byteLength);
    return { [`${name}_base64`]: bytes.toString("base64") };
  }
  const text: string | undefined = typeof value === "string" ? value : JSON.stringify(value);
  if (text !== undefined) return { [name]: text.toWellFormed() };
  throw new TypeError(
    `a ${name} of the type ${typeof value} has no JSON; send text, bytes or data`,
  );
}
