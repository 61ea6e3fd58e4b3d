// One topic: its records, history, partitions, configs, groups and ACLs.

import { aclCard } from "./acls.js";
import { get, path } from "./api.js";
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
  problem,
  sleep,
  table,
  update,
} from "./dom.js";
import { bytes, count, short } from "./format.js";
import { groupTable } from "./groups.js";
import { historyCharts } from "./history.js";
import { live } from "./live.js";
import { movePartition } from "./nodes.js";
import { needing } from "./permissions.js";
import { recordCard } from "./record.js";
import { recordsCard } from "./records.js";
import { remove, resize, trim } from "./topic-changes.js";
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
        button("Trim", async () => trim(await load(), visit.reload)),
        ["DeleteRecords", "topic", name],
      ),
      needing(
        button("Delete", () => remove(name), "danger"),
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
function partitions({ signal, session, reload }, name, load) {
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
        button("Add partitions", async () => resize(await load(), "partitions", reload)),
        ["Alter", "topic", name],
      ),
      needing(
        button("Change replicas", async () => resize(await load(), "replication_factor", reload)),
        ["Alter", "cluster"],
      ),
    ),
    list,
  );
}
