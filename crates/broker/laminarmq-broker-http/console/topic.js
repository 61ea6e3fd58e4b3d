// One topic: its records, history, partitions, configs, groups and ACLs.

import { aclCard } from "./acls.js";
import { get, path, send } from "./api.js";
import { configList } from "./configs.js";
import {
  badge,
  button,
  card,
  facts,
  h,
  heading,
  link,
  links,
  notify,
  problem,
  sleep,
  table,
  update,
} from "./dom.js";
import { bytes, count, plural, short } from "./format.js";
import { ask, field, withPreview } from "./forms.js";
import { groupTable } from "./groups.js";
import { historyCharts } from "./history.js";
import { live } from "./live.js";
import { movePartition } from "./nodes.js";
import { needing } from "./permissions.js";
import {
  partitionChoice,
  partitionNumbers,
  partitionOrAll,
  position,
  positionFields,
} from "./position.js";
import { recordCard } from "./record.js";
import { recordsCard } from "./records.js";
import { healthBadges, policyText, retentionText, traitNotes, troubleCard } from "./traits.js";

/** @param {Visit} visit */
export async function topicPage(visit) {
  const { root, signal, session } = visit;
  const [, name, tab = "records"] = visit.path;
  /** @type {() => Promise<Topic>} */
  const load = () => get(path`topics/${name}`, signal);
  // Behind a load balancer, this node may learn of a new topic a moment later than another.
  const topic = await load().catch(() => sleep(500).then(load));
  const base = path`#/topics/${name}`;
  /** @type {Values} */
  const tabs = {
    Records: base,
    History: `${base}/history`,
    Partitions: `${base}/partitions`,
    Configs: `${base}/configs`,
    Consumers: `${base}/consumers`,
  };
  if (session.has_logins && session.may_describe_cluster) tabs.ACLs = `${base}/acls`;
  update(
    root,
    heading(
      "h1",
      name,
      needing(
        button("Trim", () => trim(topic, visit.reload)),
        ["DeleteRecords", "topic", name],
      ),
      needing(
        button("Delete", async () => remove(await load().catch(() => topic)), "danger"),
        ["Delete", "topic", name],
      ),
    ),
    live(signal, load, (latest) => [
      summary(latest),
      traitNotes(latest),
      troubleCard(latest, session),
    ]),
    h("nav", { "aria-label": "Topic" }, links(tabs, tab)),
    await tabContent(visit, topic, load).catch(problem),
  );
}

/** @param {Topic} topic */
const summary = (topic) =>
  facts({
    Health: healthBadges(topic),
    Partitions: count(topic.partitions),
    Replicas: topic.replication_factor,
    Records: count(topic.records),
    ...(topic.remote_bytes
      ? { "Local size": bytes(topic.bytes), "Remote size": bytes(topic.remote_bytes) }
      : { Size: bytes(topic.bytes) }),
    "Records/s": short(topic.records_per_second),
    Retention: retentionText(topic),
    Policy: policyText(topic),
  });

/**
 * @param {Visit} visit
 * @param {Topic} topic
 * @param {() => Promise<Topic>} load
 */
async function tabContent(visit, topic, load) {
  const { signal } = visit;
  const [, name, tab, , offset] = visit.path;
  const configs = path`topics/${name}/configs`;
  const loadGroups = () => get(path`topics/${name}/groups`, signal);
  switch (tab) {
    case "history":
      return historyCharts(signal, "topics", name);
    case "partitions":
      return partitions(visit, name, load);
    case "configs":
      return card("Configs", configList(signal, configs, configs, ["AlterConfigs", "topic", name]));
    case "consumers":
      return card(
        "Groups, with their lag in this topic",
        live(signal, loadGroups, (page) => groupTable(page, "No group reads this topic.")),
      );
    case "acls":
      return aclCard(visit, name);
    default:
      return offset === undefined ? recordsCard(visit, topic) : recordCard(visit);
  }
}

/** @param {Partition} state */
const replicas = (state) =>
  state.replicas.map((node) => [
    state.in_sync.includes(node)
      ? badge(String(node), "good")
      : badge(`${node} not in sync`, "bad"),
    " ",
  ]);

/**
 * @param {Visit} visit
 * @param {string} name
 * @param {() => Promise<Topic>} load
 */
function partitions({ signal, session }, name, load) {
  const list = live(signal, load, (topic) =>
    table("Partitions", topic.partition_states, "", [
      [
        "Partition",
        ({ partition }) => link(path`#/topics/${name}?partition=${partition}`, partition),
      ],
      ["Leader", (state) => state.leader ?? badge("none", "bad")],
      ["Replicas", replicas],
      ["Start offset", (state) => count(state.start_offset), "number"],
      ["End offset", (state) => count(state.end_offset), "number"],
      ["Size", (state) => bytes(state.total_bytes), "number"],
      ["Records/s", (state) => short(state.records_per_second), "number"],
      [
        "",
        (state) =>
          session.may_describe_cluster &&
          needing(
            button("Move", () => movePartition(name, state), "small"),
            ["Alter", "cluster"],
          ),
        "actions",
      ],
    ]),
  );
  return card(
    heading(
      "h2",
      "Partitions",
      needing(
        button("Add partitions", () => resize(name, "partitions", list.refresh)),
        ["Alter", "topic", name],
      ),
      needing(
        button("Change replicas", () => resize(name, "replication_factor", list.refresh)),
        ["Alter", "cluster"],
      ),
    ),
    list,
  );
}

const RESIZINGS = {
  partitions: {
    title: "Add partitions",
    label: "Partitions in total",
    effect: "Partitions cannot be removed again. Keys then go to other partitions than before.",
  },
  replication_factor: {
    title: "Change replicas",
    label: "Replicas of each partition",
    effect: "New replicas copy all records from the leaders. Three survive the loss of one node.",
  },
};

/**
 * @param {string} name
 * @param {keyof typeof RESIZINGS} property
 * @param {() => unknown} refresh
 */
function resize(name, property, refresh) {
  const { title, label, effect } = RESIZINGS[property];
  const content = [
    h("p", {}, effect),
    field(label, "total", { type: "number", min: 1, required: true }),
  ];
  ask({ title, action: "Change" }, content, async ({ total }) => {
    await send("PATCH", path`topics/${name}`, { [property]: Number(total) });
    await refresh();
  });
}

/**
 * @param {Topic} topic
 * @param {() => unknown} reload
 */
function trim(topic, reload) {
  /**
   * @param {Values} values
   * @param {{dry_run?: boolean}} options
   */
  async function run(values, options) {
    const body = {
      before: position(values),
      partition: partitionOrAll(values.partition),
      ...options,
    };
    const { records } = await send("POST", path`topics/${topic.name}/trim`, body);
    return upTo(records);
  }
  const kinds = [
    ["time", "before a time"],
    ["offset", "before an offset"],
    ["end", "all records"],
  ];
  const fields = [partitionChoice(partitionNumbers(topic)), positionFields("Position", kinds)];
  const content = withPreview(fields, async (values) => {
    const amount = await run(values, { dry_run: true });
    return `This deletes ${amount} permanently, also unread ones and unfinished jobs.`;
  });
  ask(
    { title: `Trim ${topic.name}`, action: "Delete records", kind: "danger" },
    content,
    async (values) => {
      notify(`Deleted ${await run(values, {})}.`);
      reload();
    },
  );
}

/**
 * Duplicate jobs, markers of transactions and compaction leave offsets without records.
 * @param {number} offsets
 */
const upTo = (offsets) => `${offsets > 0 ? "up to " : ""}${plural(offsets, "record")}`;

/**
 * Unlike the `records` of the topic, it leaves out a gap in the offsets. Null if it is unknown.
 * @param {Topic} topic
 * @returns {Promise<number | null>}
 */
async function countRecords({ name, records }) {
  if (!records) return records;
  const trim = send("POST", path`topics/${name}/trim`, { before: "end", dry_run: true });
  return (await trim.catch(() => ({ records }))).records;
}

/** @param {Topic} topic */
async function remove(topic) {
  const { name, partitions, total_bytes: size } = topic;
  const records = await countRecords(topic);
  const amount = records === null ? "all records" : `${upTo(records)} (${bytes(size)})`;
  const content = [
    h(
      "p",
      {},
      `This deletes ${amount} in ${plural(partitions, "partition")}, `,
      "the configs, the offsets of all groups, and the unfinished jobs of a queue. ",
      "It cannot be undone.",
    ),
    field("Type the name of the topic", "name", { required: true }),
  ];
  ask(
    { title: `Delete ${name}`, action: "Delete topic", kind: "danger" },
    content,
    async (values) => {
      if (values.name.trim() !== name) throw new Error(`Type ${name} to delete the topic.`);
      await send("DELETE", path`topics/${name}`);
      location.hash = "#/topics";
      notify(`Deleted ${name}.`);
    },
  );
}
