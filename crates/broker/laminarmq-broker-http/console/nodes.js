// The list of nodes, and the moves of partitions between them.

import { get, path, send } from "./api.js";
import { confirmDanger } from "./confirm.js";
import { button, card, heading, link, notify, table, update } from "./dom.js";
import { bytes, count, plural } from "./format.js";
import { ask, checkbox, withPreview } from "./forms.js";
import { live } from "./live.js";
import { gauge, healthBadge, stateBadge } from "./node.js";
import { needing } from "./permissions.js";

export { nodePage } from "./node.js";

/** @param {HTMLElement} control */
const altering = (control) => needing(control, ["Alter", "cluster"]);

/** @param {Visit} visit */
export function nodesPage({ root, signal }) {
  update(
    root,
    heading("h1", "Nodes", altering(button("Rebalance", rebalance))),
    card(null, nodeList(signal)),
    card("Moves", moveList(signal)),
  );
}

/** @param {ClusterNode} node */
function disk({ id, disk_free_bytes: free, disk_total_bytes: total }) {
  if (free === null || total === null) return bytes(null);
  return [
    gauge(`Used space of node ${id}`, total - free, total),
    `${bytes(free)} free of ${bytes(total)}`,
  ];
}

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<ClusterNode[]>}
 */
export const loadNodes = async (signal) => (await get("nodes", signal)).nodes;

/** @param {AbortSignal} signal */
export function nodeList(signal) {
  /** @type {HTMLElement & {refresh: () => unknown}} */
  const list = live(
    signal,
    () => loadNodes(signal),
    (nodes) =>
      table("Nodes", nodes, "", [
        ["Node", (node) => link(path`#/nodes/${node.id}`, `Node ${node.id}`)],
        ["Health", healthBadge],
        ["State", stateBadge],
        ["Address", (node) => [node.address, node.rack !== null && ` in ${node.rack}`]],
        ["Version", (node) => node.version],
        ["Disk", disk],
        ["Replicas", (node) => count(node.replicas), "number"],
        ["Leaders", (node) => count(node.leaders), "number"],
        [
          "",
          (node) => [
            link(path`#/nodes/${node.id}/configs`, "Configs"),
            nodes.length > 1 && drainButton(node, list.refresh),
          ],
          "actions",
        ],
      ]),
  );
  return list;
}

/**
 * @param {ClusterNode} node
 * @param {() => unknown} refresh
 */
function drainButton({ id, state }, refresh) {
  /** @param {string} wanted */
  const setState = (wanted) => send("PATCH", path`nodes/${id}`, { state: wanted }).then(refresh);
  if (state === "draining")
    return altering(button("Stop draining", () => setState("active"), "small"));
  const consequence = `All partitions of node ${id} move to the others. It stays in the cluster.`;
  const drain = () => confirmDanger("Drain node", consequence, () => setState("draining"));
  return state === "active" && altering(button("Drain", drain, "small"));
}

/** @type {Column<Move>[]} */
const MOVE_COLUMNS = [
  [
    "Partition",
    ({ topic, partition }) => link(path`#/topics/${topic}/partitions`, `${topic}/${partition}`),
  ],
  ["From nodes", (move) => move.from.join(", ")],
  ["To nodes", (move) => move.to.join(", ")],
];

/**
 * @param {string} topic
 * @param {number} partition
 */
const movePath = (topic, partition) => path`topics/${topic}/partitions/${partition}/move`;

/** @param {Move} move */
const copied = (move) => [
  gauge("Copied", move.bytes_copied, move.bytes || 1),
  `${bytes(move.bytes_copied)} of ${bytes(move.bytes)}`,
];

/** @param {AbortSignal} signal */
export function moveList(signal) {
  /** @type {(move: Move) => Promise<unknown>} */
  const cancel = (move) => send("DELETE", movePath(move.topic, move.partition)).then(list.refresh);
  /** @type {Column<Move>[]} */
  const columns = [
    ...MOVE_COLUMNS,
    ["Copied", copied],
    ["", (move) => altering(button("Cancel move", () => cancel(move), "small")), "actions"],
  ];
  const load = () => get("moves", signal);
  const list = live(signal, load, ({ moves }) =>
    table("Moves", moves, "No partition is moving.", columns),
  );
  return list;
}

/**
 * @param {string} topic
 * @param {Partition} state
 */
export async function movePartition(topic, { partition, replicas }) {
  const nodes = await loadNodes();
  const boxes = nodes.map(({ id, address }) =>
    checkbox(`Node ${id} (${address})`, String(id), replicas.includes(id)),
  );
  const content = withPreview(
    boxes,
    async (chosen) =>
      `The partition has ${plural(replicas.length, "replica")}, ` +
      `and will have ${Object.keys(chosen).length}.`,
  );
  ask(
    { title: `Move partition ${partition} of ${topic}`, action: "Move" },
    content,
    async (chosen) => {
      // The first is the preferred leader, which stays that if it can.
      const to = [...new Set([...replicas, ...nodes.map(({ id }) => id)])].filter(
        (id) => chosen[id],
      );
      await send("PUT", movePath(topic, partition), { to });
      notify("The move has started. The page Nodes shows its progress.");
    },
  );
}

async function rebalance() {
  const isAlone = (await loadNodes()).length === 1;
  const { moves } = isAlone
    ? { moves: [] }
    : await send("POST", "cluster/rebalance", { dry_run: true });
  if (moves.length === 0) return notify("The partitions are spread evenly.");
  ask({ title: "Rebalance", action: "Start moves" }, table("Plan", moves, "", MOVE_COLUMNS), () =>
    send("POST", "cluster/rebalance", {}),
  );
}

/**
 * Empty unless a disk is known to be full, which needs Describe on the cluster.
 * @param {AbortSignal} [signal]
 */
export async function fullDisks(signal) {
  /** @type {ClusterNode[]} */
  const nodes = await loadNodes(signal).catch(() => []);
  return nodes
    .filter((node) => node.accepts_writes === false)
    .map(({ id }) => `The disk of node ${id} is full, so it rejects writes. Free some space there.`)
    .join(" ");
}
