/** Combines the outcomes of a queue that arise while a request is in flight. */

import { BrokerError, type Problem } from "./errors.ts";
import type { Outcome } from "./outcome.ts";
import type { Transport } from "./transport.ts";

/** The broker's limit for the jobs of a receive, and for the outcomes of a request. */
export const JOBS_MAX = 500;
/** Below the broker's limit of 256 KiB for a body, and above the size of any one outcome. */
const BYTES_MAX = 200_000;

interface Entry extends PromiseWithResolvers<void> {
  receipt: string;
  json: string;
  /** The longest wait for a response. */
  seconds: number;
}

type Failures = { failures: (Problem & { receipt: string })[] };

export class Batcher {
  readonly #transport: Transport;
  readonly #path: string;
  /** It begins with the entries in flight. */
  readonly #entries: Entry[] = [];

  constructor(transport: Transport, queue: string) {
    this.#transport = transport;
    this.#path = `queues/${encodeURIComponent(queue)}/outcomes`;
  }

  /** Makes one attempt to store the outcome. */
  submit(receipt: string, outcome: Outcome, seconds: number): Promise<void> {
    const json = JSON.stringify({ receipt, ...outcome });
    const entry = { receipt, json, seconds, ...Promise.withResolvers<void>() };
    if (this.#entries.push(entry) === 1) setImmediate(() => void this.#drain());
    return entry.promise;
  }

  async #drain(): Promise<void> {
    while (this.#entries.length > 0) {
      let bytes = 0;
      const fits = (entry: Entry) => (bytes += Buffer.byteLength(entry.json)) <= BYTES_MAX;
      const batch = this.#entries.slice(0, JOBS_MAX).filter(fits);
      await this.#post(batch);
      this.#entries.splice(0, batch.length);
    }
  }

  async #post(batch: Entry[]): Promise<void> {
    const post = { path: this.#path, body: `{"outcomes":[${batch.map((it) => it.json).join()}]}` };
    try {
      const seconds = Math.min(...batch.map((it) => it.seconds));
      const { failures } = await this.#transport.post<Failures>(post, seconds);
      // A node that has lost its cluster responds in this way.
      if (failures.some((it) => it.status >= 500)) this.#transport.moveOn();
      const problems = new Map(failures.map((it) => [it.receipt, it]));
      for (const { receipt, resolve, reject } of batch) {
        const problem = problems.get(receipt);
        if (problem) reject(new BrokerError(problem));
        else resolve();
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
  }
}
