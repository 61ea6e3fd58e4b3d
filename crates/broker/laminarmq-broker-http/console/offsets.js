// Dialogs that change the offsets of a group.

import { get, path, send, withQuery } from "./api.js";
import { h, notify, pair, problem, table } from "./dom.js";
import { count, plural } from "./format.js";
import { ask, choice, field, withPreview } from "./forms.js";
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
const membersWarning = (group) =>
  group.members.length > 0 && problem("The group has members. Stop them first.");

/** @param {Group} group */
function topicChoice(group, selected = "") {
  const topics = [...new Set(group.partitions.map((row) => row.topic))];
  return topics.length > 0
    ? choice("Topic", "topic", topics, selected)
    : field("Topic", "topic", { required: true });
}

/** @param {OffsetChange} change */
function effect({ from, to }) {
  if (from === null) return "first offset";
  if (from === to) return "none";
  return from > to
    ? `reads ${plural(from - to, "record")} again`
    : `skips ${plural(to - from, "record")}`;
}

/**
 * @param {Group} group
 * @param {() => unknown} reload
 * @param {GroupPartition} [only]
 */
export function resetOffsets(group, reload, only) {
  /** @type {(values: Values, options: object) => Promise<{partitions: OffsetChange[]}>} */
  const run = (values, options) =>
    send("POST", path`groups/${group.name}/reset`, {
      topic: values.topic,
      partition: partitionOrAll(values.partition),
      to: position(values),
      ...options,
    });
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
  const content = withPreview(fields, async (values) =>
    table("Preview", (await run(values, { dry_run: true })).partitions, "", [
      ["Partition", (change) => change.partition, "number"],
      ["From", (change) => count(change.from), "number"],
      ["To", (change) => count(change.to), "number"],
      ["Effect", effect, "wrap"],
    ]),
  );
  ask(
    { title: "Reset offsets", action: "Reset" },
    [membersWarning(group), content],
    async (values) => {
      await run(values, {});
      notify("The offsets are reset.");
      reload();
    },
  );
}

/**
 * It reads the records, because markers and gaps have offsets too.
 * @param {Group} group
 * @param {() => unknown} reload
 * @param {GroupPartition} row
 */
export function skipRecords(group, reload, { topic, partition, committed }) {
  /** @param {Values} values */
  async function skipped({ amount }) {
    const query = { partition, offset: committed ?? 0, limit: amount, decode: "true" };
    /** @type {RecordPage} */
    const { records } = await get(withQuery(path`topics/${topic}/records`, query));
    if (records.length === 0) throw new Error("No record follows the committed offset.");
    return records;
  }
  const amount = field("Records", "amount", {
    type: "number",
    min: 1,
    max: SKIPPED_MAX,
    value: 1,
    required: true,
  });
  const content = withPreview(amount, async (values) =>
    table("Skipped records", await skipped(values), "", [
      ["Offset", (record) => record.offset, "number"],
      ["Value", preview, "mono clip wide"],
    ]),
  );
  const title = `Skip in partition ${partition} of ${topic}`;
  ask(
    { title, action: "Skip", kind: "danger" },
    [membersWarning(group), content],
    async (values) => {
      const records = await skipped(values);
      const offset = records[records.length - 1].offset + 1;
      await send("POST", path`groups/${group.name}/offsets`, {
        offsets: [{ topic, partition, offset }],
      });
      notify(`Skipped ${plural(records.length, "record")}.`);
      reload();
    },
  );
}

/**
 * @param {Group} group
 * @param {() => unknown} reload
 */
export function deleteOffsets(group, reload) {
  const content = [
    topicChoice(group),
    h("p", {}, "In this topic, the group then begins where auto.offset.reset says."),
  ];
  ask(
    { title: "Delete offsets", action: "Delete offsets", kind: "danger" },
    content,
    async ({ topic }) => {
      await send("DELETE", path`groups/${group.name}/offsets/${topic}`);
      notify(`Deleted the offsets in ${topic}.`);
      // A group without members ends with its last offset.
      if (group.partitions.every((row) => row.topic === topic)) location.hash = "#/groups";
      else reload();
    },
  );
}
