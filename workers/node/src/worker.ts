/** Runs the handler for the jobs that the thread of the worker receives. */

import { once } from "node:events";
import { extname } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isGeneratorObject } from "node:util/types";
import { Worker as Thread } from "node:worker_threads";
import { defaultClient, settingsOf, type Client } from "./client.ts";
import { ConfigurationError } from "./errors.ts";
import { Job, nameOf, type Delivery } from "./job.ts";
import { fromFailure, type Assignment, type FromThread, type ToThread } from "./messages.ts";
import { ACCEPT, NOT_STARTED, outcomeOf, type Outcome } from "./outcome.ts";

/** A name, names in the order of their priority, or names with their weights. */
export type Queues = string | readonly string[] | Readonly<Record<string, number>>;

/** To return accepts the job, and to throw releases it, except with `Reject` and `Postpone`. */
export type Handler = (job: Job) => unknown;

export interface WorkerOptions {
  /** The most handlers that run at the same time; by default 1. */
  concurrency?: number | undefined;
  /** By default, one with the settings of the environment. */
  client?: Client | undefined;
  /** Gets failed jobs, lost leases and outages; by default, they go to the standard error. */
  log?: ((message: string) => void) | undefined;
}

const SIGNALS = ["SIGINT", "SIGTERM"] as const;

export class Worker {
  readonly #assignment: Assignment;
  readonly #handler: Handler;
  readonly #log: (message: string) => void;
  #thread: Thread | undefined;
  #run: Promise<void> | undefined;
  #isStopping = false;
  /** The first error that the worker cannot outlast. */
  #failure: unknown;
  /** The start of the latest job. */
  #turn = Promise.resolve();

  constructor(queues: Queues, handler: Handler, options: WorkerOptions = {}) {
    const { concurrency = 1, client = defaultClient(), log = logToConsole } = options;
    const settings = settingsOf.get(client);
    if (!Number.isInteger(concurrency) || concurrency < 1) {
      throw new ConfigurationError(`the concurrency is ${concurrency}; use an integer from 1 on`);
    }
    if (!settings || typeof handler !== "function") {
      throw new TypeError("a worker needs a function as its handler, and a Client as its client");
    }
    this.#assignment = { settings, queues: listOf(queues), concurrency };
    this.#handler = handler;
    this.#log = log;
  }

  /**
   * Works until `stop()`, SIGINT or SIGTERM, and then until the outcomes of its jobs are stored.
   * It throws for a wrong login, a missing right or an untrusted certificate. A worker runs once.
   */
  run(): Promise<void> {
    return (this.#run ??= this.#isStopping ? Promise.resolve() : this.#work());
  }

  /** Lets running jobs finish, and returns the others to their queues. It does not wait. */
  stop(): void {
    this.#isStopping = true;
    this.#post({ type: "stop" });
  }

  async #work(): Promise<void> {
    const source = new URL(`thread${extname(import.meta.url)}`, import.meta.url);
    // Flags of the program, such as --input-type and --import, are not meant for this thread.
    this.#thread = new Thread(source, { workerData: this.#assignment, execArgv: [] });
    this.#thread.on("message", (message: FromThread) => this.#receive(message));
    const unlisten = () => SIGNALS.forEach((name) => process.off(name, onSignal));
    const onSignal = () => {
      // A second signal then ends the process at once.
      unlisten();
      this.stop();
    };
    for (const name of SIGNALS) process.on(name, onSignal);
    await once(this.#thread, "exit").catch((error: unknown) => this.#fail(error));
    unlisten();
    if (this.#failure) throw this.#failure;
  }

  #receive(message: FromThread): void {
    if (message.type === "job") void this.#handle(message.delivery);
    else if (message.type === "warning") this.#warn(message.message);
    else this.#fail(fromFailure(message.failure));
  }

  async #handle(delivery: Delivery): Promise<void> {
    // One start in each turn of the event loop, so that a signal is seen between blocking handlers.
    await (this.#turn = this.#turn.then(() => nextTurn()));
    const outcome = this.#isStopping ? NOT_STARTED : await this.#call(delivery);
    this.#post({ type: "outcome", receipt: delivery.receipt, outcome });
    if ("detail" in outcome) this.#warn(`${nameOf(delivery)} has failed: ${outcome.detail}`);
  }

  async #call(delivery: Delivery): Promise<Outcome> {
    try {
      const result = await this.#handler.call(undefined, new Job(delivery));
      if (!isGeneratorObject(result)) return ACCEPT;
      throw new TypeError("the handler is a generator, so its body has not run; remove its `*`");
    } catch (thrown) {
      return outcomeOf(thrown);
    }
  }

  #warn(message: string): void {
    try {
      this.#log(message);
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    this.stop();
  }

  #post(message: ToThread): void {
    this.#thread?.postMessage(message);
  }
}

/** Further lines are indented, so that the text of a job cannot pass for a message. */
function logToConsole(message: string): void {
  const printable = message.replace(/[^\P{Cc}\n\t]/gu, "\uFFFD");
  console.warn("laminarmq: %s", printable.replaceAll("\n", "\n  "));
}

function listOf(queues: Queues): string {
  if (typeof queues === "string" || Array.isArray(queues)) return [queues].flat().join(",");
  return Object.entries(queues)
    .map(([name, weight]) => `${name}:${weight}`)
    .join(",");
}
