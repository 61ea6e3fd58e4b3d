/** What the tests share. tests/workers/test_node_workers.py starts their brokers. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { buffer, text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "../src/index.ts";

/** A broker without logins. */
export const BROKER = process.env.LAMINARMQ_URL;

export async function api(path, body) {
  const post = body && { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(`${BROKER}/v1/${path}`, post);
  assert.ok(response.ok, `${path}: ${await response.clone().text()}`);
  return response.json();
}

/** No lease ends by itself, and no retry waits, unless a test asks for it. */
export async function createQueue(options = {}) {
  const queue = { name: randomUUID(), lease: 600, backoff: 0, ...options };
  await api("queues", queue);
  return queue.name;
}

export async function unfinished(queue) {
  const { ready, held, delayed, failed } = await api(`queues/${queue}`);
  return ready + held + delayed + failed;
}

export async function take(queue) {
  const { jobs } = await api(`queues/${queue}/receive?wait=50`, {});
  return jobs[0];
}

export async function eventually(probe) {
  for (let attempts = 0; !(await probe()); attempts++) {
    assert.ok(attempts < 3000, `timed out waiting for ${probe}`);
    await sleep(20);
  }
}

/** Starts a worker, which keeps its log in `lines`, and is stopped with the test. */
export function start(t, queues, handler, options) {
  const lines = [];
  const worker = new Worker(queues, handler, { log: (line) => lines.push(line), ...options });
  t.after(() => worker.stop());
  return Object.assign(worker, { lines, done: worker.run() });
}

/** Returns the first jobs that a worker gets. */
export async function collect(t, queues, count, options) {
  const jobs = [];
  const worker = start(t, queues, (job) => jobs.push(job) === count && worker.stop(), options);
  await worker.done;
  return jobs;
}

/** Runs a program, which has the exports of the package. */
export function program(t, source) {
  const index = JSON.stringify(import.meta.resolve("../src/index.ts"));
  const code = `import { Client, send, Worker } from ${index}; ${source}`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", code]);
  t.after(() => child.kill("SIGKILL"));
  const errors = text(child.stderr);
  const ended = once(child, "exit").then(async ([status]) => [status, await errors]);
  return Object.assign(child, { ended });
}

/**
 * Starts a proxy that serves the broker under /mq, and returns its URL. `intercept` gets a request
 * and a function that passes it on. It returns a response, or nothing to close the connection.
 */
export async function relay(t, intercept) {
  async function serve(request, response) {
    assert.match(request.url, /^\/mq\/v1\//);
    const [url, body] = [new URL(BROKER + request.url.slice(3)), await buffer(request)];
    const pass = () => fetch(url, { method: "POST", body });
    const result = await intercept({ url, body: body.toString() }, pass);
    if (!result) return response.destroy();
    response.writeHead(result.status, Object.fromEntries(result.headers));
    response.end(await result.text());
  }
  // A client abandons a request whose time is up.
  const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
    serve(request, response).catch(() => response.destroy());
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}/mq/`;
}
