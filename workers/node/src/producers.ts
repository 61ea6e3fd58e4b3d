/** Named producers, with which the broker recognizes a repeated send. */

import { randomUUID } from "node:crypto";

/** The most sends in flight. Each name takes a little memory in each partition that it reaches. */
const PRODUCERS_MAX = 64;

export interface Producer {
  producer: string;
  sequence: number;
}

/** Lends each name to one send at a time. Further sends wait in the order of their arrival. */
export class Producers {
  /** A stack, so that a sender without concurrency uses one name. */
  readonly #idle = Array.from({ length: PRODUCERS_MAX }, () => ({
    producer: randomUUID() as string,
    sequence: 0,
  }));
  /** The end of the line of waiting sends. */
  #last: Promise<unknown> = Promise.resolve();
  #wakeFirst = () => {};

  async lend<Result>(use: (producer: Producer) => Promise<Result>): Promise<Result> {
    const turn = this.#last.then(() => this.#take());
    this.#last = turn;
    const producer = await turn;
    producer.sequence += 1;
    try {
      return await use(producer);
    } finally {
      this.#idle.push(producer);
      this.#wakeFirst();
    }
  }

  async #take(): Promise<Producer> {
    if (this.#idle.length === 0) await new Promise<void>((wake) => (this.#wakeFirst = wake));
    return this.#idle.pop()!;
  }
}
