// Dialogs that send a job, or replace one.

import { get, hasStatus, path, send, withQuery } from "./api.js";
import { button, h, hint, notify, pair, update } from "./dom.js";
import { encode, recordEditor, repeatable } from "./editor.js";
import { parseTime } from "./format.js";
import { ask, checkbox, choice, field, withDependent } from "./forms.js";
import { ORIGIN_HEADER_PREFIX, checkStored, positionOf } from "./job-ids.js";
import { timeField } from "./position.js";
import { writeRecord } from "./write.js";

/** @param {Pick<Job, "state">} job */
export const isWaiting = ({ state }) => state === "ready" || state === "delayed";

/**
 * @param {number} [max]
 * @param {boolean} [required]
 */
const delayField = (max, required) =>
  field("Delay in seconds", "delay", { type: "number", min: 0, max, step: "any", required });

/**
 * @param {Queue} queue
 * @param {() => unknown} onChange
 */
export function sendJob({ name, max_delay: max }, onChange) {
  const editor = recordEditor(() => name);
  const freeing = h("div", { class: "stack" });
  const placeholder = "none; a job with an id is stored once";
  const fields = [
    editor.fields,
    pair(field("Id", "id", { placeholder }), max > 0 && delayField(max)),
    freeing,
  ];
  /** @type {{id: string, job: Place} | undefined} */
  let removed;

  /**
   * @param {Values} values
   * @param {string} producer
   */
  async function post({ id, delay, free_id: freesId }, producer) {
    const { line, query } = encode(await editor.read());
    if (freesId && removed?.id === id) {
      await send("DELETE", path`queues/${name}/jobs/${positionOf(removed.job)}?free_id=true`);
    }
    const once = { producer, sequence: 0, format: "records" };
    const target = withQuery(path`queues/${name}/jobs`, { ...query, ...once, id, delay });
    /** @type {Place} */
    const job = (await send("POST", target, line)).records[0];
    if (job.original && id) {
      removed = { id, job };
      update(freeing, checkbox(`Free the id of the ${job.original} job`, "free_id"));
    }
    checkStored(job);
    notify(`Sent the job ${positionOf(job)}.`);
    onChange();
  }

  ask({ title: "Send job", action: "Send" }, fields, repeatable(post));
}

/**
 * @param {string} queue
 * @param {Job} job
 * @param {() => unknown} onChange
 */
export function reschedule(queue, job, onChange) {
  const due = typeof job.due === "number" ? new Date(job.due).toISOString() : undefined;
  const kinds = [
    ["delay", "after a delay"],
    ["time", "at a time"],
  ];
  const fields = [
    hint("The job keeps its key, value, headers and id, and gets a new position."),
    pair(
      withDependent(choice("Deliver it", "kind", kinds), {
        delay: delayField(undefined, true),
        time: timeField("Time", "time", due, true),
      }),
    ),
  ];
  ask(
    { title: `Reschedule job ${positionOf(job)}`, action: "Reschedule" },
    fields,
    async (values) => {
      const query = { delay: values.delay, due: values.time && parseTime(values.time) };
      const target = withQuery(path`queues/${queue}/jobs/${positionOf(job)}/replace`, query);
      const moved = await send("POST", target);
      notify(`The job is rescheduled, and is now ${moved.job}.`);
      onChange();
    },
  );
}

/**
 * Null if the topic is no queue, or the user may not see its jobs.
 * @param {string} topic
 * @param {LogRecord} record
 * @returns {Promise<(Pick<Job, "state" | "dead_letter"> & {isLetter: boolean}) | null>}
 */
async function jobOf(topic, record) {
  /** @type {Topic} */
  const { traits } = await get(path`topics/${topic}`);
  if (!traits.includes("queue") && !traits.includes("dead_letters")) return null;
  const job = await get(path`queues/${topic}/jobs/${positionOf(record)}`).catch((error) =>
    hasStatus(error, 403, 404) ? null : Promise.reject(error),
  );
  return job && { ...job, isLetter: traits.includes("dead_letters") };
}

/**
 * Replaces a job that waits, or a dead letter. Of any other record, it writes a copy.
 * @param {string} topic
 * @param {LogRecord} record
 * @param {() => unknown} onChange
 */
export async function editAndSend(topic, record, onChange) {
  const job = await jobOf(topic, record);
  const origin = job?.isLetter ? job.dead_letter?.queue : undefined;
  const headers = record.headers.filter(({ key }) => !key.startsWith(ORIGIN_HEADER_PREFIX));
  // The copy of a letter belongs in its queue, without the old error.
  const draft = origin ? { ...record, headers } : record;
  const writeCopy = () =>
    writeRecord(origin ?? topic, onChange, draft, origin ? undefined : record.partition);
  if (!job || !isWaiting(job) || (job.isLetter && !origin)) return writeCopy();

  const queue = origin ?? topic;
  const kind = origin ? "letter" : "job";
  const old = `${kind} ${positionOf(record)}`;
  const editor = recordEditor(() => queue, draft);
  const copy = button(
    "Write a copy instead",
    () => {
      copy.closest("dialog")?.close();
      writeCopy();
    },
    "small",
  );
  const fields = [
    hint(
      `This sends a new job to ${queue}, and removes the ${old}. `,
      "If the new job is rejected, nothing changes.",
    ),
    editor.fields,
    h("div", {}, copy),
  ];
  ask({ title: `Replace ${old}`, action: "Replace" }, fields, async () => {
    const { line, query } = encode(await editor.read());
    const target = path`queues/${queue}/${kind}s/${positionOf(record)}/replace`;
    const replaced = await send("POST", withQuery(target, query), line);
    notify(`Replaced the ${old} by the job ${replaced.job} of ${queue}.`);
    onChange();
  });
}
