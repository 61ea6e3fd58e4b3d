import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { suite, test } from "node:test";
import { Client, Postpone, Reject, send } from "../src/index.ts";
import { api, collect, createQueue, eventually, program, relay } from "./support.js";
import { BROKER, start, take, unfinished } from "./support.js";

async function queueWith(values, options) {
  const queue = await createQueue(options);
  for (const value of values) await send(queue, value);
  return queue;
}

suite("worker", { concurrency: true }, () => {
  test("the end of the handler decides the outcome", async (t) => {
    const cause = new Error(`half a pair \ud800 ${"long ".repeat(100_000)}`);
    const thrown = {
      fail: () => new TypeError("no mail server", { cause }),
      reject: () => new Reject("no address"),
      later: () => new Postpone(3600),
      never: () => new Postpone(1e9),
      nothing: () => undefined,
    };
    const queue = await queueWith(["accept", ...Object.keys(thrown)], { max_deliveries: 2 });
    function sendMail(job) {
      if (job.text() !== "accept") throw thrown[job.text()]();
    }
    const worker = start(t, queue, sendMail, { concurrency: 6 });
    await eventually(async () => (await unfinished(queue)) === 1);
    worker.stop();
    const letters = await collect(t, `dlq.${queue}`, 4);
    await worker.done;
    const details = Object.fromEntries(
      letters.map((it) => [it.text(), it.headers["__dlq.errors.detail"]]),
    );
    assert.deepEqual(Object.keys(details).toSorted(), ["fail", "never", "nothing", "reject"]);
    assert.match(details.fail, /^TypeError: no mail server\n[^]*sendMail[^]*cause.*half a pair/);
    assert.match(details.never, /at most seven days/);
    const failures = (name) => worker.lines.filter((line) => line.includes(name)).length;
    assert.deepEqual([failures("no mail server"), failures("no address")], [2, 1]);
    assert.equal((await api(`queues/${queue}`)).delayed, 1);
  });

  test("a generator is not accepted", async (t) => {
    const queue = await queueWith(["a"], { max_deliveries: 1 });
    start(t, queue, async function* () {});
    await eventually(async () => (await api(`queues/${queue}`)).dead === 1);
  });

  test("a worker leaves a node that cannot store its outcome", async (t) => {
    const queue = await queueWith(["a"]);
    const cutOff = await relay(t, ({ url, body }, pass) => {
      if (!url.pathname.endsWith("/outcomes")) return pass();
      const problem = { status: 503, code: "no_leader", detail: "no leader" };
      const failures = JSON.parse(body).outcomes.map(({ receipt }) => ({ receipt, ...problem }));
      return Response.json({ failures });
    });
    await collect(t, queue, 1, { client: new Client({ url: [cutOff, BROKER] }) });
    assert.equal(await unfinished(queue), 0);
  });

  test("a worker holds no more jobs than it runs, and they finish at a stop", async (t) => {
    const [urgent, other] = [await queueWith("ab"), await queueWith("cde")];
    const [started, gate] = [[], Promise.withResolvers()];
    const handler = (job) => started.push(job.text()) && gate.promise;
    const worker = start(t, [urgent, other], handler, { concurrency: 3 });
    await eventually(() => started.length >= 3);
    const { held } = await api(`queues/${other}`);
    worker.stop();
    gate.resolve();
    await worker.done;
    assert.deepEqual([started, held], [["a", "b", "c"], 1]);
    assert.deepEqual([await unfinished(urgent), await unfinished(other)], [0, 2]);
  });

  test("the jobs of a poll in flight at a stop go back without a delivery", async (t) => {
    const queue = await queueWith("a", { backoff: 600, max_backoff: 600 });
    const url = await relay(t, (_, pass) => pass().finally(() => worker.stop()));
    const handler = t.mock.fn();
    const worker = start(t, { [queue]: 3 }, handler, { client: new Client({ url }) });
    await worker.done;
    assert.deepEqual([handler.mock.callCount(), (await take(queue)).deliveries], [0, 1]);
  });

  test("leases are extended while the event loop is blocked, and SIGTERM waits", async (t) => {
    const queue = await queueWith("ab", { lease: 1, max_deliveries: 100 });
    const extensions = [];
    const url = await relay(t, async ({ body }, pass) => {
      const response = await pass();
      if (body.includes('"extend"')) extensions.push(await response.clone().json());
      return response;
    });
    const child = program(
      t,
      `import { readSync, writeSync } from "node:fs";
      const block = () => { writeSync(1, "started"); readSync(0, Buffer.alloc(1)); };
      await new Worker("${queue}", block, { client: new Client({ url: "${url}" }) }).run();`,
    );
    await once(child.stdout, "data");
    // Each follows a quarter of a lease after the last. A machine that stalls may lose the lease.
    await eventually(() => extensions.length >= 5 || extensions.at(-1)?.failures.length);
    child.kill("SIGTERM");
    child.stdin.end();
    const [status, errors] = await child.ended;
    assert.deepEqual([status, await unfinished(queue)], [0, errors.includes("too late") ? 2 : 1]);
  });

  test("an outcome is repeated, and its lease extended until it is stored", async (t) => {
    const queue = await queueWith("a", { lease: 1 });
    let [isExtended, isStored] = [false, false];
    const url = await relay(t, async ({ body }, pass) => {
      isExtended ||= body.includes('"extend"');
      if (!body.includes('"accept"') || isStored) return pass();
      if (!isExtended) return new Response("", { status: 503 });
      isStored = (await pass()).ok;
    });
    await collect(t, queue, 1, { client: new Client({ url }) });
    assert.ok(isStored);
  });

  test("a stale receipt is logged, and the worker continues", async (t) => {
    const queue = await queueWith("a");
    const purge = () => api(`queues/${queue}/purge`, {}).then(() => send(queue, "b"));
    const worker = start(t, queue, (job) => (job.text() === "a" ? purge() : worker.stop()));
    await worker.done;
    assert.match(worker.lines.join(), /job 0-0 .* too late.*stale_receipt/);
    assert.equal(await unfinished(queue), 0);
  });

  test("a worker waits for the cluster and for its queue, and logs each once", async (t) => {
    const name = randomUUID();
    let requests = 0;
    const url = await relay(t, async (_, pass) => {
      if (++requests === 6) await queueWith("a", { name });
      return requests > 2 && pass();
    });
    const client = new Client({ url: [process.env.TEST_DEAD_URL, url] });
    const worker = start(t, name, () => worker.stop(), { client });
    await worker.done;
    const awaited = worker.lines.map((line) => line.split(":")[0]);
    assert.deepEqual(awaited, ["waiting for the cluster", "waiting for a queue"]);
  });
});
