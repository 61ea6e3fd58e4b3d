/**
 * The thread that makes all requests of a worker. It has an event loop of its own, so that leases
 * are extended even while a handler blocks that of the program.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { Batcher, JOBS_MAX } from "./batcher.ts";
import { hasCode, isOutage, messageOf } from "./errors.ts";
import type { Delivery } from "./job.ts";
import { Lease, type Holder } from "./lease.ts";
import { toFailure, type Assignment, type FromThread, type ToThread } from "./messages.ts";
import type { Outcome } from "./outcome.ts";
import { ATTEMPT_SECONDS, backoff, Transport } from "./transport.ts";

/** A stop waits for the poll in flight: to abort it could lose jobs that were just leased. */
const POLL_SECONDS = 2;

const { settings, queues, concurrency } = workerData as Assignment;
const transport = new Transport(settings);
const holders = new Map<string, Holder>();
/** The jobs that the worker has, by their receipts. */
const running = new Map<string, Lease>();
/** The number of outcomes that are not stored yet. */
let settling = 0;
const stopping = new AbortController();
let stoppedAt = Infinity;
let wake = () => {};

function post(message: FromThread): void {
  parentPort!.postMessage(message);
}

function warn(message: string): void {
  post({ type: "warning", message });
}

function stop(): void {
  stoppedAt = Math.min(stoppedAt, performance.now());
  stopping.abort();
  wake();
}

function fail(error: unknown): void {
  post({ type: "failure", failure: toFailure(error) });
  stop();
}

function isOverdue(since: number): boolean {
  return performance.now() > Math.max(since, stoppedAt) + settings.timeout * 1000;
}

function holderOf(queue: string): Holder {
  const batcher = () => new Batcher(transport, queue);
  const create = () => ({ outcomes: batcher(), extensions: batcher(), warn, fail, isOverdue });
  return holders.getOrInsertComputed(queue, create);
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise<void>((resolve) => (wake = resolve));
}

/** The next jobs run while the outcomes of one earlier round are being stored. */
function freeSlots(): number {
  return concurrency - running.size - Math.max(0, settling - concurrency);
}

async function settle(receipt: string, outcome: Outcome): Promise<void> {
  const lease = running.get(receipt);
  running.delete(receipt);
  settling += 1;
  wake();
  await lease?.settle(outcome);
  settling -= 1;
  wake();
}

async function receive(): Promise<void> {
  const query = { queues, limit: Math.min(freeSlots(), JOBS_MAX), wait: POLL_SECONDS };
  const { jobs, lease } = await transport.post<{ jobs: Delivery[]; lease: number }>(
    { path: "receive", query },
    POLL_SECONDS + ATTEMPT_SECONDS,
  );
  for (const delivery of jobs) {
    running.set(delivery.receipt, new Lease(holderOf(delivery.queue), delivery, lease));
    post({ type: "job", delivery });
  }
}

async function receiveUntilStopped(): Promise<void> {
  const { signal } = stopping;
  let [failures, logged] = [0, ""];
  while (!signal.aborted) {
    try {
      await receive();
      [failures, logged] = [0, ""];
    } catch (error) {
      const isMissing = hasCode(error, "unknown_queue");
      if (!isMissing && !isOutage(error)) return fail(error);
      const awaited = isMissing ? "a queue" : "the cluster";
      if (logged !== awaited) warn(`waiting for ${awaited}: ${messageOf(error)}`);
      logged = awaited;
      await sleep(backoff(failures++, error) * 1000, undefined, { signal }).catch(() => {});
    }
    await until(() => signal.aborted || freeSlots() > 0);
  }
}

parentPort!.on("message", (message: ToThread) => {
  if (message.type === "stop") stop();
  else void settle(message.receipt, message.outcome);
});
await receiveUntilStopped();
await until(() => running.size === 0 && settling === 0);
// This ends only the thread, with its connections and any extension in flight.
process.exit();
