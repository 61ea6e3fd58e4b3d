/** What the end of a handler means for its job. */

import { inspect } from "node:util";

/** A handler throws it for a job that can never succeed, which becomes a dead letter at once. */
export class Reject extends Error {
  override name = "Reject";
}

/** A longer delay would make the broker reject all outcomes of the same request. */
const POSTPONE_SECONDS_MAX = 7 * 86_400;

/** A handler throws it for a job that it cannot do yet. That uses up no delivery. */
export class Postpone extends Error {
  override name = "Postpone";
  readonly delay: number | undefined;

  /** @param delay Seconds until the next delivery; by default the backoff of the queue. */
  constructor(delay?: number) {
    super("the job is postponed");
    if (delay !== undefined && !(delay <= POSTPONE_SECONDS_MAX)) {
      throw new RangeError(`cannot postpone a job by ${delay} s; choose at most seven days`);
    }
    this.delay = delay === undefined ? delay : Math.max(0, delay);
  }
}

/** An entry of a request for outcomes, without its receipt. */
export type Outcome =
  | { outcome: "accept" }
  | { outcome: "release" | "reject"; reason: string; detail: string }
  | { outcome: "postpone"; delay: number | undefined }
  | { outcome: "extend"; lease: number };

export const ACCEPT: Outcome = { outcome: "accept" };
export const NOT_STARTED: Outcome = { outcome: "postpone", delay: 0 };

/** Characters kept of each end of a text: no less than the broker keeps, and within one request. */
const END_LENGTH = 4096;

export function outcomeOf(thrown: unknown): Outcome {
  if (thrown instanceof Postpone) return { outcome: "postpone", delay: thrown.delay };
  const [reason, detail] = describe(thrown);
  const outcome = thrown instanceof Reject ? "reject" : "release";
  return { outcome, reason: abridge(reason), detail: abridge(detail) };
}

/** Anything can be thrown, also a value that cannot be printed. */
function describe(thrown: unknown): [reason: string, detail: string] {
  try {
    // Unlike `stack`, this includes the causes.
    const detail = inspect(thrown);
    if (thrown instanceof Reject) return [String(thrown.message) || thrown.name, detail];
    return [Error.isError(thrown) ? String(thrown) : detail, detail];
  } catch {
    return ["the handler has thrown a value that cannot be printed", ""];
  }
}

/** The broker rejects JSON with half of a surrogate pair. */
function abridge(text: string): string {
  if (text.length <= 2 * END_LENGTH) return text.toWellFormed();
  return `${text.slice(0, END_LENGTH)}\n...\n${text.slice(-END_LENGTH)}`.toWellFormed();
}
