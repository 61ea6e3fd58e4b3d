// Dialogs that change the offsets of a group.

import { get, path, planDeletion, planPost, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { h, notify, pair, table } from "./dom.js";
import { count, plural } from "./format.js";
import { choice, field } from "./forms.js";
import { partitionOrAll, position, positionFields } from "./position.js";
import { preview } from "./record.js";

const SKIPPED_MAX = 100;
const KINDS = [
  ["start", "the start"],
  ["end", "the end"],
  ["offset", "an offset"],
  ["time", "a time"],
];

/** @param {Group} group */
function topicChoice(group, selected = "") {
  const topics = [...new Set(group.partitions.map((row) => row.topic))];
  return topics.length > 0
    ? choice("Topic", "topic", topics, selected)
    : field("Topic", "topic", { required: true });
}

/**
 * @param {Group} group
 * @param {{topic: string, partition: number | null, to: string}} reset
 * @returns {Promise<DryRun<Reset>>}
 */
const planReset = (group, reset) => planPost(path`groups/${group.name}/reset`, reset);

/** @param {Reset} reset */
function resetView({ partitions, skipped, repeated }) {
  const effects = [
    skipped > 0 && `skips ${plural(skipped, "record")}`,
    repeated > 0 && `reads ${plural(repeated, "record")} again`,
  ];
  return [
    h(
      "p",
      {},
      `The group ${effects.filter(Boolean).join(", and ") || "skips and repeats no records"}.`,
    ),
    table("Preview", partitions, "", [
      ["Partition", (change) => change.partition, "number"],
      ["From", (change) => (change.from === null ? "none" : count(change.from)), "number"],
      ["To", (change) => count(change.to), "number"],
    ]),
  ];
}

/**
 * @param {Group} group
 * @param {() => unknown} reload
 * @param {GroupPartition} [only]
 */
export function resetOffsets(group, reload, only) {
  const partition = field("Partition", "partition", {
    type: "number",
    min: 0,
    placeholder: "all",
    value: only?.partition,
  });
  const fields = [
    pair(topicChoice(group, only?.topic), partition),
    positionFields("Position", KINDS),
  ];
  function done() {
    notify("The offsets are reset.");
    reload();
  }
  confirmPlan({ title: "Reset offsets", action: "Reset" }, fields, async (values) => {
    const { effect, apply } = await planReset(group, {
      topic: values.topic,
      partition: partitionOrAll(values.partition),
      to: position(values),
    });
    return { view: resetView(effect), apply, done };
  });
}

/**
 * It reads the records, because markers and gaps have offsets too.
 * @param {Group} group
 * @param {() => unknown} reload
 * @param {GroupPartition} row
 */
export function skipRecords(group, reload, { topic, partition }) {
  const amount = field("Records", "amount", {
    type: "number",
    min: 1,
    max: SKIPPED_MAX,
    value: 1,
    required: true,
  });
  const title = `Skip in partition ${partition} of ${topic}`;
  confirmPlan({ title, action: "Skip" }, amount, async (values) => {
    // A trim may have moved the start beyond the committed offset.
    const [{ from, to: start }] = (await planReset(group, { topic, partition, to: "start" })).effect
      .partitions;
    const offset = Math.max(from ?? 0, start);
    const query = { partition, offset, limit: values.amount, decode: "true" };
    /** @type {RecordPage} */
    const { records } = await get(withQuery(path`topics/${topic}/records`, query));
    if (records.length === 0) throw new Error("No record follows the committed offset.");
    const to = String(records[records.length - 1].offset + 1);
    const { apply } = await planReset(group, { topic, partition, to });
    const view = table("Skipped records", records, "", [
      ["Offset", (record) => record.offset, "number"],
      ["Value", preview, "mono clip wide"],
    ]);
    function done() {
      notify(`Skipped ${plural(records.length, "record")}.`);
      reload();
    }
    return { view, apply, done };
  });
}

/**
 * @param {Group} group
 * @param {() => unknown} reload
 */
export function deleteOffsets(group, reload) {
  const labels = { title: "Delete offsets", action: "Delete offsets" };
  confirmPlan(labels, topicChoice(group), async ({ topic }) => {
    const { effect, apply } = await planDeletion(path`groups/${group.name}/offsets/${topic}`);
    const consequence =
      `This deletes the offsets in ${plural(effect.offsets, "partition")}. ` +
      "In this topic, the group then begins where auto.offset.reset says.";
    function done() {
      notify(`Deleted the offsets in ${topic}.`);
      // A group without members ends with its last offset.
      if (group.partitions.every((row) => row.topic === topic)) location.hash = "#/groups";
      else reload();
    }
    return { view: h("p", {}, consequence), apply, done };
  });
}
