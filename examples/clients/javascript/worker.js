// Takes addresses from the queue "mails" over HTTP, and sends a mail to each, until Ctrl-C.
import { setTimeout } from "node:timers/promises";

const queue = `${process.env.LAMINARMQ_URL ?? "http://localhost:8080"}/v1/queues/mails`;

async function post(path) {
  const response = await fetch(`${queue}/${path}`, { method: "POST" });
  if (!response.ok) {
    throw new Error(`status ${response.status}: ${await response.text()}`);
  }
  return response;
}

async function sendMail(address) {
  console.log(`mail to ${address}`);
}

async function handle(job) {
  if (!job.value?.includes("@")) {
    // No retry can help, so the job becomes a dead letter.
    return "reject";
  }
  try {
    await sendMail(job.value);
    return "accept";
  } catch (error) {
    console.error(`delivery ${job.deliveries} failed: ${error.message}`);
    return "release";
  }
}

let running = true;
process.once("SIGINT", () => (running = false));

while (running) {
  try {
    // Waits up to two seconds for a job, which must then end within a minute.
    const response = await post("receive?wait=2&limit=1&lease=60");
    for (const job of (await response.json()).jobs) {
      await post(`leases/${job.receipt}/${await handle(job)}`);
    }
  } catch (error) {
    // A job without an outcome returns when its lease ends.
    console.error(error.message);
    await setTimeout(1000);
  }
}
