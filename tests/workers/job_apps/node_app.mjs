// The same as python_app.py with tasks.py.
import { appendFileSync, existsSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { send, Worker } from "../../../workers/node/src/index.ts";

const record = (name, value) => appendFileSync(name, `${value}\n`);

function isFirstRun({ number }) {
  const isFirst = !existsSync(`began-${number}`);
  writeFileSync(`began-${number}`, "");
  return isFirst;
}

async function perform(task) {
  if (Date.now() / 1000 < task.due) record("early", task.number);
  if (task.first_run === "fails" && isFirstRun(task)) throw new Error("the first run fails");
  if (task.first_run === "hangs" && isFirstRun(task)) {
    record("hanging", process.pid);
    await sleep(3_600_000);
  }
  record("done", task.number);
}

if (process.argv[2] === "send") {
  for await (const line of createInterface({ input: process.stdin })) {
    const task = JSON.parse(line);
    const due = Date.now() / 1000 + task.delay;
    await send("node", { ...task, due }, task.delay ? { delay: task.delay } : {});
  }
} else {
  await new Worker("node", (job) => perform(job.json()), { concurrency: 4 }).run();
}
