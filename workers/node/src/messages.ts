/** What a worker and its thread send to each other. */

import { BrokerError, ConfigurationError, LaminarmqError, messageOf, TlsError } from "./errors.ts";
import type { Problem } from "./errors.ts";
import type { Delivery } from "./job.ts";
import type { Outcome } from "./outcome.ts";
import type { Settings } from "./settings.ts";

export interface Assignment {
  settings: Settings;
  queues: string;
  concurrency: number;
}

export type ToThread = { type: "stop" } | { type: "outcome"; receipt: string; outcome: Outcome };

export type FromThread =
  | { type: "job"; delivery: Delivery }
  | { type: "warning"; message: string }
  | { type: "failure"; failure: Failure };

/** An error as data, because a message loses the class and the fields of an error. */
type Failure = Problem | { message: string; name: string };

export function toFailure(error: unknown): Failure {
  if (error instanceof BrokerError) {
    return { status: error.status, code: error.code, detail: error.detail };
  }
  return { message: messageOf(error), name: error instanceof Error ? error.name : "" };
}

export function fromFailure(failure: Failure): LaminarmqError {
  if ("status" in failure) return new BrokerError(failure);
  const Kind = { ConfigurationError, TlsError }[failure.name] ?? LaminarmqError;
  return new Kind(failure.message);
}
