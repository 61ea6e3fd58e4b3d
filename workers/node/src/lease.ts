/** Holds one job from its delivery until its outcome is stored. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Batcher } from "./batcher.ts";
import { hasCode, isOutage, messageOf } from "./errors.ts";
import { nameOf, type Delivery } from "./job.ts";
import type { Outcome } from "./outcome.ts";
import { ATTEMPT_SECONDS, backoff } from "./transport.ts";

/** What the leases of a queue share. */
export interface Holder {
  outcomes: Batcher;
  /** Apart from the outcomes, so that a slow one of those delays no extension. */
  extensions: Batcher;
  warn(message: string): void;
  fail(error: unknown): void;
  /** Whether the worker has tried to stop for too long. `since` is the start of the attempts. */
  isOverdue(since: number): boolean;
}

/** The job was delivered again or removed, perhaps together with its queue. */
const LOST = ["stale_receipt", "invalid_receipt", "unknown_queue", "not_a_queue"];

export class Lease {
  readonly #holder: Holder;
  readonly #job: Delivery;
  readonly #seconds: number;
  #timer: NodeJS.Timeout | undefined;
  #state: "running" | "settling" | "ended" = "running";

  constructor(holder: Holder, job: Delivery, seconds: number) {
    this.#holder = holder;
    // The value may be large, and only the handler needs it.
    this.#job = { ...job, value: null, value_base64: "" };
    this.#seconds = seconds;
    this.#extendIn(seconds / 4);
  }

  /** Repeats the outcome through an outage. It never throws. */
  async settle(outcome: Outcome): Promise<void> {
    this.#state = "settling";
    await this.#store(outcome);
    this.#state = "ended";
    clearTimeout(this.#timer);
  }

  async #store(outcome: Outcome): Promise<void> {
    const [holder, since] = [this.#holder, performance.now()];
    for (let failures = 0; ; failures++) {
      try {
        return await holder.outcomes.submit(this.#job.receipt, outcome, ATTEMPT_SECONDS);
      } catch (error) {
        // Most likely an earlier attempt has succeeded, and only its response was lost.
        if (failures > 0 && hasCode(error, "stale_receipt")) return;
        if (hasCode(error, ...LOST)) return this.#warn("has ended too late for its outcome", error);
        if (!isOutage(error)) return holder.fail(error);
        if (holder.isOverdue(since)) return this.#warn("may run again after this stop", error);
        await sleep(backoff(failures, error) * 1000);
      }
    }
  }

  #extendIn(seconds: number, failures = 0): void {
    if (this.#state === "ended") return;
    this.#timer = setTimeout(() => void this.#extend(failures), seconds * 1000);
  }

  /** It begins after a quarter of the lease, and a frozen node takes another, so half is left. */
  async #extend(failures: number): Promise<void> {
    const lease = this.#seconds;
    // The limit grows, so that a node that is only slow gets to respond.
    const seconds = Math.min(ATTEMPT_SECONDS, (lease / 4) * (failures + 1));
    try {
      await this.#holder.extensions.submit(
        this.#job.receipt,
        { outcome: "extend", lease },
        seconds,
      );
      this.#extendIn(lease / 4);
    } catch (error) {
      if (isOutage(error)) this.#extendIn(backoff(failures, error), failures + 1);
      else if (!hasCode(error, ...LOST)) this.#holder.fail(error);
      else if (this.#state === "running")
        this.#warn("has lost its lease, and may run twice", error);
    }
  }

  #warn(what: string, error: unknown): void {
    this.#holder.warn(`${nameOf(this.#job)} ${what}: ${messageOf(error)}`);
  }
}
