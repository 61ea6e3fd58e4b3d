import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Client, send } from "../src/index.ts";
import { BROKER, collect, createQueue, relay, start, unfinished } from "./support.js";

const never = () => new Promise(() => {});

suite("frozen nodes", { concurrency: true }, () => {
  test("a send and a poll move on to the next node", async (t) => {
    const [queue, url] = [await createQueue(), [await relay(t, never), BROKER]];
    const client = new Client({ url });
    await Promise.all([client.send(queue, "a"), collect(t, queue, 1, { client })]);
    assert.equal(await unfinished(queue), 0);
  });

  test("a stop ends after the timeout if no outcome can be stored", async (t) => {
    const queue = await createQueue();
    await send(queue, "a");
    const url = await relay(t, ({ body }, pass) => (body ? never() : pass()));
    const worker = start(t, queue, () => worker.stop(), {
      client: new Client({ url, timeout: 1 }),
    });
    await worker.done;
    assert.match(worker.lines.join(), /may run again after this stop/);
  });
});
