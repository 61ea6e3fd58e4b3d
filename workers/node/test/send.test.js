import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { BrokerError, Client, send, UnavailableError } from "../src/index.ts";
import {
  api,
  BROKER,
  collect,
  createQueue,
  eventually,
  program,
  relay,
  take,
  unfinished,
} from "./support.js";

suite("send", { concurrency: true }, () => {
  test("bytes, text, JSON, keys and headers reach the handler", async (t) => {
    const [queue, bytes] = [await createQueue(), Buffer.from([9, 0, 255, 1]).subarray(1)];
    await send(queue, bytes, { key: bytes, headers: { binary: bytes } });
    await send(queue, '"é"\n', { key: "k&=", headers: { source: "shöp" } });
    await send(queue, { to: ["ada"] });
    await send(queue, null);
    await assert.rejects(send(queue, undefined), TypeError);
    const [binary, text, json, nothing] = await collect(t, queue, 4);
    assert.deepEqual([binary.value, binary.rawKey], [bytes, bytes]);
    assert.deepEqual(binary.rawHeaders, [["binary", bytes]]);
    assert.deepEqual([text.text(), text.key, text.headers], ['"é"\n', "k&=", { source: "shöp" }]);
    assert.deepEqual([json.json(), json.key, json.deliveries], [{ to: ["ada"] }, null, 1]);
    assert.equal(nothing.json(), null);
  });

  test("delays, due times and ids reach the broker", async () => {
    const queue = await createQueue();
    await send(queue, "a", { delay: 3600 });
    await send(queue, "b", { at: new Date(Date.now() + 3_600_000) });
    const first = await send(queue, "c", { id: "a&b" });
    assert.deepEqual(first, { partition: 0, offset: 2, duplicate: false });
    assert.deepEqual(await send(queue, "d", { id: "a&b" }), { ...first, duplicate: true });
    const { ready, delayed } = await api(`queues/${queue}`);
    assert.deepEqual([ready, delayed], [1, 2]);
  });

  test("a send whose responses are lost stores one job", async (t) => {
    const queue = await createQueue({ partitions: 3 });
    const faults = [];
    const url = await relay(t, async (_, pass) => {
      const response = await pass();
      if (faults.length === 0) return response;
      const status = faults.pop();
      return status && new Response("<h1>Proxy</h1>", { status });
    });
    const client = new Client({ url });
    for (const options of [{}, { delay: 3600 }, { id: "once" }]) {
      faults.push(0, 429, 502, 503, 504);
      assert.equal((await client.send(queue, "a", options)).duplicate, false);
    }
    assert.equal(await unfinished(queue), 3);
  });

  test("concurrent sends share a bounded number of producers", async (t) => {
    const [queue, names, busy] = [await createQueue(), new Set(), new Map()];
    const url = await relay(t, async (request, pass) => {
      const { producer, sequence } = Object.fromEntries(request.url.searchParams);
      // After a stall of the machine, a repetition may overlap with its request.
      if (busy.getOrInsert(producer, sequence) !== sequence)
        return new Response("", { status: 400 });
      names.add(producer);
      return pass().finally(() => busy.delete(producer));
    });
    const client = new Client({ url });
    await Promise.all(Array.from({ length: 150 }, (_, number) => client.send(queue, number)));
    assert.deepEqual([names.size, await unfinished(queue)], [64, 150]);
  });

  test("a null key is no key, and a negative delay has passed", async () => {
    const queue = await createQueue();
    await send(queue, "a", { key: null, delay: -1 });
    assert.equal((await take(queue)).key, null);
  });

  test("a dead node is passed over", async () => {
    const client = new Client({ url: `${process.env.TEST_DEAD_URL}, ${BROKER}` });
    assert.equal((await client.send(await createQueue(), "a")).offset, 0);
  });

  test("a timeout tells whether the job may be stored", async (t) => {
    const dead = new Client({ url: process.env.TEST_DEAD_URL, timeout: 0.2 });
    await assert.rejects(dead.send("q", "a"), {
      constructor: UnavailableError,
      mayBeStored: false,
    });
    const frozen = new Client({ url: await relay(t, () => new Promise(() => {})), timeout: 0.2 });
    // On a stalled machine, the time can end before the request is made.
    await eventually(() => frozen.send("q", "a").catch((error) => error.mayBeStored));
  });

  test("other statuses are thrown at once, and keep the doubt of a lost response", async (t) => {
    const unknown = { constructor: BrokerError, status: 404, code: "unknown_queue" };
    await assert.rejects(send("no/such?queue", "a"), { ...unknown, mayBeStored: false });
    let requests = 0;
    const url = await relay(t, (_, pass) => requests++ > 0 && pass());
    await assert.rejects(new Client({ url }).send("none", "a"), { ...unknown, mayBeStored: true });
    assert.ok(requests >= 2);
  });

  test("a program exits by itself after a send", async (t) => {
    const child = program(t, `await send("${await createQueue()}", "a");`);
    assert.deepEqual(await child.ended, [0, ""]);
  });
});
