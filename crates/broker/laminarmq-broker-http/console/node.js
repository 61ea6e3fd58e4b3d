// One node: its health, disk, memory, history, replicas and configs.

import { get, path, withQuery } from "./api.js";
import { configList } from "./configs.js";
import {
  badge,
  card,
  facts,
  h,
  hint,
  link,
  links,
  problem,
  stack,
  table,
  update,
  warning,
} from "./dom.js";
import { bytes, count, plural } from "./format.js";
import { historyCharts } from "./history.js";
import { live, searchable } from "./live.js";
import { noneYet } from "./permissions.js";

/** @type {Values} */
const SHARES = {
  requests: "Requests",
  fetch_responses: "Fetch responses",
  fetch_sessions: "Fetch sessions",
  partitions: "Partitions",
  groups: "Groups and offsets",
  producers: "Idempotent producers",
  transactions: "Transactional ids",
  schemas: "Schemas",
  tier_cache: "Cache of the tiers",
  program: "Program and threads",
  queues: "Jobs of queues",
  tail_cache: "Cache of new records",
  index_cache: "Cache of indexes",
  journal: "Journal",
  compaction: "Compaction",
  backup: "Backup",
};

/** @param {ClusterNode} node */
export const stateBadge = ({ version, state }) =>
  version === null ? badge("down", "bad") : badge(state, state === "active" ? "good" : "muted");

/** @param {ClusterNode} node */
export function healthBadge(node) {
  if (node.version === null) return badge("no response", "bad");
  if (!node.accepts_writes) return badge("disk full", "bad");
  const behind = node.replicas_out_of_sync;
  return behind > 0 ? badge(`${count(behind)} out of sync`, "bad") : badge("healthy", "good");
}

/**
 * @param {string} label
 * @param {number} value
 * @param {number} max
 */
export const gauge = (label, value, max) => h("progress", { value, max, "aria-label": label });

/** @param {Visit} visit */
export function nodePage(visit) {
  const { root, signal } = visit;
  const [, id, tab = "resources"] = visit.path;
  const base = path`#/nodes/${id}`;
  const tabs = { Resources: base, Replicas: `${base}/replicas`, Configs: `${base}/configs` };
  const details = h("div", { class: "columns" });
  /** @param {NodeDescription} node */
  function show(node) {
    update(details, node.version !== null && [stack(disk(node), memory(node)), shares(node)]);
    return summary(node);
  }
  const contents = {
    replicas: () => replicas(visit, id),
    configs: () => configs(signal, id),
  }[tab];
  update(
    root,
    h("h1", {}, `Node ${id}`),
    live(signal, () => get(path`nodes/${id}`, signal), show),
    h("nav", { "aria-label": "Node" }, links(tabs, tab)),
    contents?.() ?? [details, historyCharts(signal, "nodes", id)],
  );
}

/** @param {NodeDescription} node */
const summary = (node) => [
  trouble(node),
  facts({
    State: stateBadge(node),
    Health: healthBadge(node),
    Address: [node.address, node.rack !== null && ` in ${node.rack}`],
    Version: node.version ?? "–",
    Replicas: count(node.replicas),
    Leaders: count(node.leaders),
    Connections: node.resources
      ? `${count(node.resources.connections)} of ${count(node.resources.connections_max)}`
      : "–",
  }),
];

/** @param {ClusterNode} node */
function trouble({ id, version, accepts_writes: acceptsWrites, replicas_out_of_sync: behind }) {
  if (version === null) {
    return problem(
      `Node ${id} is down, or cannot be reached. ` +
        "Check its process, its log and the network, and start it again.",
    );
  }
  if (!acceptsWrites) {
    return problem(
      "The disk is full, so the node rejects new records. " +
        "Delete records or topics, or make the disk larger.",
    );
  }
  return (
    behind > 0 &&
    warning(
      `This node has ${plural(behind, "replica")} out of sync. ` +
        "That is normal after a start or a move. If it lasts, see the overview.",
    )
  );
}

/** @param {ClusterNode} node */
function disk({ disk_free_bytes: free, disk_total_bytes: total, accepts_writes: acceptsWrites }) {
  if (free === null || total === null) return null;
  return card(
    "Disk",
    facts({
      Used: [gauge("Used space", total - free, total), bytes(total - free)],
      Free: bytes(free),
      Size: bytes(total),
      State: acceptsWrites ? badge("accepts writes", "good") : badge("full", "bad"),
    }),
    hint("This is the file system of the data directory, with the files of other programs."),
  );
}

/** @param {MemoryShare} share */
const title = ({ name }) => SHARES[name] ?? name;

/** @param {NodeDescription} node */
function memory({ resources }) {
  if (!resources) {
    return card("Memory", hint("The node has not reported its memory."));
  }
  const others = resources.memory_shares
    .filter((share) => share.used_bytes === null)
    .map((share) => `${title(share).toLowerCase()} ${bytes(share.limit_bytes)}`);
  return card(
    "Memory",
    facts({
      Resident: bytes(resources.resident_bytes),
      "Limit (--memory)": bytes(resources.memory_bytes),
    }),
    hint(`The use of these shares is not counted: ${others.join(", ")}.`),
  );
}

/** @param {NodeDescription} node */
function shares({ resources }) {
  if (!resources) return null;
  const counted = resources.memory_shares.filter((share) => share.used_bytes !== null);
  return card(
    "Memory shares",
    table("Memory shares", counted, "", [
      ["Share", title, "wrap"],
      ["In use", (share) => bytes(share.used_bytes), "number"],
      ["Limit", (share) => bytes(share.limit_bytes), "number"],
    ]),
  );
}

/**
 * @param {Visit} visit
 * @param {string} id
 */
function replicas(visit, id) {
  /** @type {(query: Query) => Promise<{replicas: Replica[], next: string | null}>} */
  const load = (query) => get(withQuery(path`nodes/${id}/replicas`, query), visit.signal);
  /** @param {Replica} replica */
  function leader({ leader }) {
    if (leader === null) return badge("none", "bad");
    return link(path`#/nodes/${leader}`, leader);
  }
  return searchable(visit, "Search topics", load, (page, search) =>
    table(
      "Replicas",
      page.replicas,
      search ? "No topic has such a name." : noneYet("topics on this node"),
      [
        [
          "Partition",
          ({ topic, partition }) =>
            link(path`#/topics/${topic}/partitions`, `${topic}/${partition}`),
          "wrap",
        ],
        [
          "State",
          (row) => (row.is_in_sync ? badge("in sync", "good") : badge("out of sync", "bad")),
        ],
        ["Leader", leader, "number"],
        ["Size", (row) => bytes(row.bytes), "number"],
      ],
    ),
  );
}

/**
 * @param {AbortSignal} signal
 * @param {string} id
 */
const configs = (signal, id) =>
  card(
    "Configs",
    hint("A change applies to all nodes. Configs without a button are set at the start."),
    configList(signal, path`nodes/${id}/configs`, "cluster/configs"),
  );
