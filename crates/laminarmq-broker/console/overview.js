// Health, throughput, nodes and moves.

import { get, path } from "./api.js";
import { chart } from "./chart.js";
import { badge, card, facts, h, live, table, update } from "./dom.js";
import { bytes, count, short } from "./format.js";
import { firstRecord } from "./topics.js";

/** @param {Visit} visit */
export function overview(visit) {
  const { root, signal } = visit;
  const load = (/** @type {string} */ target) => () => get(target, signal);
  update(root,
    h("h1", {}, "Overview"),
    live(signal, () => Promise.all([load("cluster")(), load("topics?limit=1")().then((it) => it.total)]), ([state, topics]) =>
      [health(state, topics), topics === 0 && firstRecord(visit.session)]),
    live(signal, load("cluster/history"), (it) => charts(it.samples)),
    card("Nodes", live(signal, load("nodes"), (it) => nodes(it.nodes))),
    card("Moves", live(signal, load("moves"), (it) => moves(it.moves))));
}

/** @param {Health} state @param {number} topics */
function health(state, topics) {
  const problems = state.problems.map((it) => h("li", {}, h("p", {}, it.summary), h("p", { class: "muted" }, it.next_step)));
  return h("section", { class: `card ${state.healthy ? "healthy" : "unhealthy"}` },
    h("h2", { class: state.healthy ? "good" : "bad" }, state.healthy ? "Healthy" : "Not healthy"),
    state.healthy ? h("p", { class: "muted" }, "All nodes respond. Each partition has a leader, and all its replicas are in sync.") : h("ul", {}, problems),
    facts({ Nodes: state.nodes, Topics: count(topics), Partitions: count(state.partitions), Cluster: state.cluster_id }));
}

/** @param {Throughput[]} samples */
const charts = (samples) => h("div", { class: "columns" },
  chart("Records per second", samples, { Written: (it) => it.records_in }, short),
  chart("Bytes per second", samples, { Written: (it) => it.bytes_in, Read: (it) => it.bytes_out }, bytes),
  chart("Lag of all groups", samples, { Records: (it) => it.lag }, short));

/** @param {ClusterNode} node */
function disk({ id, disk_free_bytes: free, disk_total_bytes: total }) {
  if (free === null || total === null) return bytes(null);
  return [h("progress", { value: total - free, max: total, "aria-label": `Used space of node ${id}` }), `${bytes(free)} free of ${bytes(total)}`];
}

/** @param {ClusterNode[]} rows */
const nodes = (rows) => table("Nodes", rows, "", [
  ["Node", (it) => it.id],
  ["State", (it) => (it.version === null ? badge("down", "bad") : badge(it.state, it.state === "active" ? "good" : "muted"))],
  ["Address", (it) => [it.address, it.rack !== null && ` in ${it.rack}`]],
  ["Version", (it) => it.version],
  ["Disk", disk],
  ["Replicas", (it) => count(it.replicas), "number"],
  ["Leaders", (it) => count(it.leaders), "number"],
]);

/** @param {Move[]} rows */
const moves = (rows) => table("Moves", rows, "No partition is moving.", [
  ["Partition", (it) => h("a", { href: path`#/topics/${it.topic}/partitions` }, `${it.topic}/${it.partition}`)],
  ["From nodes", (it) => it.from.join(", ")],
  ["To nodes", (it) => it.to.join(", ")],
  ["Copied", (it) => [h("progress", { value: it.bytes_copied, max: it.bytes || 1, "aria-label": "Copied" }), `${bytes(it.bytes_copied)} of ${bytes(it.bytes)}`]],
]);
