// One queue: its state, its oldest jobs, and what an operator can do with them.

import { get, path, request, send, withQuery } from "./api.js";
import {
  badge,
  button,
  card,
  facts,
  h,
  heading,
  hint,
  link,
  notify,
  pair,
  problem,
  table,
  update,
} from "./dom.js";
import { bytes, count, duration, plural, time } from "./format.js";
import { area, ask, checkbox, confirmDanger, field } from "./forms.js";
import { live } from "./live.js";
import { COUNT_COLUMNS, oldestAge } from "./queues.js";
import { keyPreview, preview } from "./record.js";

const JOBS_SHOWN = 20;

/** @param {Visit} visit */
export function queuePage({ root, signal, reload, path: [, name] }) {
  /** @type {() => Promise<Queue>} */
  const load = () => get(path`queues/${name}`, signal);
  const state = live(signal, load, (queue) => [
    heading(
      "h1",
      name,
      button("Send job", () => sendJob(queue, reload), "primary"),
      Boolean(queue.dead) && button("Redrive", () => redrive(queue, reload)),
      button("Purge", () => purge(queue, reload), "danger"),
      button("Delete", () => remove(queue), "danger"),
    ),
    queue.problems.map(problem),
    queue.paused && problem("The queue is paused, and delivers no jobs."),
    facts({
      Ready: count(queue.ready),
      Held: count(queue.held),
      Delayed: count(queue.delayed),
      Dead: count(queue.dead),
      Oldest: oldestAge(queue),
    }),
    queue.estimated && hint("These numbers are estimates."),
    policy(queue),
    queue.partitions > 1 && card("Partitions", partitionTable(queue)),
  ]);
  const peek = () => get(withQuery(path`queues/${name}/jobs`, { limit: JOBS_SHOWN }), signal);
  const jobs = live(signal, peek, (peeked) => jobTable(name, peeked));
  update(root, state, card("Oldest jobs", jobs));
}

/** @param {Queue} queue */
function policy(queue) {
  const { dead_letter_queue: letters } = queue;
  return hint(
    `A lease lasts ${duration(queue.lease)}, and the first retry waits ${queue.backoff} s. `,
    letters === null
      ? "These are dead letters, so they stay until they are accepted. "
      : [
          `If delivery ${queue.max_deliveries} fails, the job moves to `,
          link(path`#/queues/${letters}`, letters),
          ". ",
        ],
    queue.order === "key" && "Jobs with the same key run one after another. ",
    queue.max_bytes !== null && `A partition is full at ${bytes(queue.max_bytes)}. `,
    "The ",
    link(path`#/topics/${queue.name}`, "topic"),
    " also has recently finished jobs.",
  );
}

/** @param {Queue} queue */
const partitionTable = (queue) =>
  table("Partitions", queue.partition_states, "", [
    ["Partition", (row) => row.partition, "number"],
    ...COUNT_COLUMNS,
    ["Start offset", (row) => count(row.start_offset), "number"],
  ]);

/**
 * @param {string} name
 * @param {{jobs: Job[], unavailable_partitions: number[]}} peeked
 */
function jobTable(name, { jobs, unavailable_partitions: missing }) {
  /** @param {Job} job */
  const place = ({ partition, offset }) =>
    link(path`#/topics/${name}/records/${partition}/${offset}`, `${partition}-${offset}`);
  return [
    missing.length > 0 &&
      problem(`The jobs of these partitions are missing: ${missing.join(", ")}.`),
    table("Oldest jobs", jobs, "There are no jobs to show.", [
      ["Job", place],
      ["Sent", (job) => time(job.timestamp)],
      ["State", (job) => badge(job.state, job.state === "failed" ? "bad" : "muted")],
      ["Deliveries", (job) => job.deliveries, "number"],
      ["Key", (job) => keyPreview(job), "mono clip"],
      ["Value", preview, "mono clip"],
    ]),
  ];
}

/**
 * @param {Queue} queue
 * @param {() => unknown} reload
 */
function sendJob({ name, max_delay: max }, reload) {
  const fields = [
    area("Value", "value", 8),
    pair(
      field("Key", "key"),
      max > 0 && field("Delay in seconds", "delay", { type: "number", min: 0, max, step: "any" }),
    ),
  ];
  ask({ title: "Send job", action: "Send" }, fields, async ({ value, key, delay }) => {
    const target = withQuery(path`queues/${name}/jobs`, { key, delay, format: "value" });
    await request(target, { method: "POST", body: value });
    notify("Sent the job.");
    reload();
  });
}

/**
 * @param {Queue} queue
 * @param {() => unknown} reload
 */
function redrive({ name, dead }, reload) {
  const status = h(
    "p",
    { "aria-live": "polite" },
    `This moves ${plural(dead ?? 0, "dead letter")} back into ${name}.`,
  );
  ask({ title: "Redrive", action: "Redrive" }, status, async (_, closed) => {
    let moved = 0;
    let skipped = 0;
    let reason = "";
    let cursor = "";
    do {
      const step = await send("POST", withQuery(path`queues/${name}/redrive`, { cursor }));
      moved += step.moved;
      skipped += step.skipped;
      reason = step.skip_reason ?? reason;
      cursor = step.next;
      update(status, `${plural(moved, "job")} so far…`);
    } while (cursor && !closed.aborted);
    const rest = skipped > 0 ? ` Skipped ${count(skipped)}; the last one because ${reason}.` : "";
    notify(`Moved ${plural(moved, "job")}.${rest}`);
    reload();
  });
}

/** @param {Queue} queue */
function unfinished({ ready, held, delayed, failed }) {
  if (ready === null) return "all unfinished jobs";
  return plural(ready + (held ?? 0) + (delayed ?? 0) + (failed ?? 0), "unfinished job");
}

/**
 * @param {Queue} queue
 * @param {() => unknown} reload
 */
function purge(queue, reload) {
  const consequence =
    `This removes ${unfinished(queue)} from ${queue.name}, ` +
    "including those that are held or delayed.";
  confirmDanger("Purge queue", consequence, async () => {
    const { removed } = await send("POST", path`queues/${queue.name}/purge`);
    notify(`Removed ${plural(removed, "job")}.`);
    reload();
  });
}

/** @param {Queue} queue */
function remove(queue) {
  const { name, dead } = queue;
  const content = [
    h("p", {}, `This deletes the queue with ${unfinished(queue)}. It cannot be undone.`),
    queue.dead_letter_queue !== null &&
      checkbox(`Keep its dead letters (${count(dead)})`, "keep", dead !== 0),
    field("Type the name of the queue", "name", { required: true }),
  ];
  ask(
    { title: `Delete ${name}`, action: "Delete queue", kind: "danger" },
    content,
    async (values) => {
      if (values.name.trim() !== name) throw new Error(`Type ${name} to delete the queue.`);
      await send("DELETE", withQuery(path`queues/${name}`, { keep_dead_letters: values.keep }));
      location.hash = "#/queues";
      notify(`Deleted ${name}.`);
    },
  );
}
