// Dialogs that resize, trim or delete a topic.

import { path, planDeletion, planPost, send } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { h, notify, warning } from "./dom.js";
import { bytes, plural } from "./format.js";
import { ask, field } from "./forms.js";
import {
  partitionChoice,
  partitionList,
  partitionNumbers,
  partitionOrAll,
  position,
  positionFields,
} from "./position.js";

const RESIZINGS = {
  partitions: {
    title: "Add partitions",
    label: "Partitions in total",
    noun: "partition",
    effect: "Partitions cannot be removed again. Keys then go to other partitions than before.",
  },
  replication_factor: {
    title: "Change replicas",
    label: "Replicas of each partition",
    noun: "replica",
    effect: "New replicas copy all records from the leaders. Three survive the loss of one node.",
  },
};

const TRIM_POSITIONS = [
  ["time", "before a time"],
  ["offset", "before an offset"],
  ["end", "all records"],
];

/**
 * @param {Topic} topic
 * @param {keyof typeof RESIZINGS} property
 * @param {() => unknown} reload
 */
export function resize(topic, property, reload) {
  const { title, label, noun, effect } = RESIZINGS[property];
  const min = property === "partitions" ? topic.partitions + 1 : 1;
  const content = [
    h("p", {}, `The topic has ${plural(topic[property], noun)}. ${effect}`),
    field(label, "total", { type: "number", min, required: true }),
  ];
  ask({ title, action: "Change" }, content, async ({ total }) => {
    await send("PATCH", path`topics/${topic.name}`, { [property]: Number(total) });
    reload();
  });
}

/**
 * Duplicate jobs, markers of transactions and compaction leave offsets without records.
 * @param {number} offsets
 */
const upTo = (offsets) => `${offsets > 0 ? "up to " : ""}${plural(offsets, "record")}`;

/** @param {UnfinishedJobs | null} jobs null unless the topic is a queue */
function jobWarning(jobs) {
  if (jobs === null || jobs.count === 0) return null;
  const amount =
    jobs.count === null
      ? "an unknown number of unfinished jobs"
      : `${jobs.is_exact ? "" : "up to "}${plural(jobs.count, "unfinished job")}`;
  return warning(`The topic is a queue, and loses ${amount}.`);
}

/** @param {string[]} queues those that send their dead letters to what is deleted */
export function dependentsWarning(queues) {
  const subject = queues.length === 1 ? "The queue" : "Each of the queues";
  return (
    queues.length > 0 &&
    warning(
      `${subject} ${queues.join(", ")} needs it for its dead letters. ` +
        "Without it, failed jobs stay there unfinished.",
    )
  );
}

/**
 * @param {Topic} topic
 * @param {() => unknown} reload
 */
export function trim(topic, reload) {
  const fields = [
    partitionChoice(partitionNumbers(topic)),
    positionFields("Position", TRIM_POSITIONS),
  ];
  /** @param {TrimEffect} trimmed */
  function done({ records }) {
    notify(`Deleted ${upTo(records)}.`);
    reload();
  }
  confirmPlan({ title: `Trim ${topic.name}`, action: "Delete records" }, fields, async (values) => {
    const body = { before: position(values), partition: partitionOrAll(values.partition) };
    /** @type {DryRun<TrimEffect>} */
    const { effect, apply } = await planPost(path`topics/${topic.name}/trim`, body);
    const blocked = effect.blocked_partitions;
    const view = [
      h("p", {}, `This deletes ${upTo(effect.records)} permanently, also unread ones.`),
      blocked.length > 0 &&
        warning(`It also deletes an unknown number of records in ${partitionList(blocked)}.`),
      jobWarning(effect.unfinished_jobs),
    ];
    return { view, apply, done };
  });
}

/** @param {string} name */
export function remove(name) {
  const typed = { noun: "topic", name };
  function done() {
    location.hash = "#/topics";
    notify(`Deleted ${name}.`);
  }
  confirmPlan({ title: `Delete ${name}`, action: "Delete topic", typed }, null, async () => {
    /** @type {DryRun<TopicDeletion>} */
    const { effect, apply } = await planDeletion(path`topics/${name}`);
    const { records, partitions } = effect;
    const amount = records === null ? "all records" : `${upTo(records)} (${bytes(effect.bytes)})`;
    const consequence =
      `This deletes ${amount} in ${plural(partitions, "partition")}, ` +
      "the configs, and the offsets of all groups. It cannot be undone.";
    const view = [
      h("p", {}, consequence),
      jobWarning(effect.unfinished_jobs),
      dependentsWarning(effect.dead_letters_of),
    ];
    return { view, apply, done };
  });
}
