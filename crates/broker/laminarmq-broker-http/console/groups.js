// Groups and open transactions.

import { get, path, send, withQuery } from "./api.js";
import { chart } from "./chart.js";
import { badge, button, card, facts, h, heading, link, problem, table, update } from "./dom.js";
import { count, duration, plural, short, time } from "./format.js";
import { confirmDanger } from "./forms.js";
import { live, searchable } from "./live.js";
import { deleteOffsets, resetOffsets, skipRecords } from "./offsets.js";

/** @param {string} name */
const state = (name) => badge(name, name === "Stable" ? "good" : "muted");

/**
 * @param {Coordinated} list
 * @param {string} topic that of its coordinators
 */
const gaps = ({ silent_nodes: nodes, leaderless_partitions: partitions }, topic) => [
  nodes.length > 0 &&
    problem(`The list may be incomplete. These nodes do not respond: ${nodes.join(", ")}.`),
  partitions.length > 0 &&
    problem(`The list is incomplete. ${topic} has no leader in: ${partitions.join(", ")}.`),
];

/**
 * @param {GroupPage} page
 * @param {string} empty
 */
export const groupTable = (page, empty) => [
  gaps(page, "__consumer_offsets"),
  table("Groups", page.groups, empty, [
    ["Name", ({ name }) => link(path`#/groups/${name}`, name || "(empty)"), "wrap"],
    ["State", (group) => state(group.state)],
    ["Members", (group) => group.members, "number"],
    ["Lag", (group) => count(group.unread ?? group.lag), "number"],
  ]),
];

/** @param {Coordinated & {transactions: Transaction[]}} list */
const transactionTable = (list) => [
  gaps(list, "__transaction_state"),
  table("Open transactions", list.transactions, "No transaction is open.", [
    ["Transactional id", (row) => row.transactional_id, "wrap"],
    ["State", (row) => row.state],
    ["Since", (row) => time(row.started)],
    ["Timeout", (row) => duration(row.timeout_ms / 1000), "number"],
    ["Topics", (row) => row.topics.join(", "), "wrap"],
  ]),
];

/** @param {Visit} visit */
export function groupsPage(visit) {
  const { root, signal } = visit;
  /** @type {(query: Query) => Promise<GroupPage>} */
  const load = (query) => get(withQuery("groups", query), signal);
  const none = "There are no groups yet. A consumer with a group id creates one.";
  const groups = searchable(visit, "Search groups", load, (page, search) =>
    groupTable(page, search ? "No group has such a name." : none),
  );
  const transactions = live(signal, () => get("transactions", signal), transactionTable);
  update(root, h("h1", {}, "Groups"), groups, card("Open transactions", transactions));
}

/** @param {Visit} visit */
export function groupPage({ root, signal, reload, path: [, name] }) {
  /** @type {() => Promise<[Group, {samples: {time: number, lag: number}[]}]>} */
  const load = () =>
    Promise.all([get(path`groups/${name}`, signal), get(path`groups/${name}/history`, signal)]);
  const content = live(signal, load, ([group, { samples }]) => [
    heading(
      "h1",
      name,
      button("Reset offsets", () => resetOffsets(group, reload)),
      group.partitions.length > 0 &&
        button("Delete offsets", () => deleteOffsets(group, reload), "danger"),
      button("Delete", () => remove(group), "danger"),
    ),
    facts({
      State: state(group.state),
      Members: group.members.length,
      Lag: count(group.unread),
      Coordinator: `node ${group.coordinator}`,
    }),
    chart("Lag over time", samples, { Records: (sample) => sample.lag }, short),
    card("Partitions", partitions(group, reload)),
    card("Members", members(group)),
  ]);
  update(root, content);
}

/** @param {GroupPartition} row */
const nextRecords = ({ topic, partition, committed }) =>
  withQuery(path`#/topics/${topic}`, { partition, kind: "offset", offset: committed ?? 0 });

/**
 * @param {Group} group
 * @param {() => unknown} reload
 */
const partitions = (group, reload) =>
  table("Partitions", group.partitions, "The group has no offsets.", [
    ["Topic", (row) => link(nextRecords(row), row.topic), "wrap"],
    ["Partition", (row) => row.partition, "number"],
    ["Committed", (row) => count(row.committed), "number"],
    ["End", (row) => count(row.end_offset), "number"],
    ["Lag", (row) => count(row.unread), "number"],
    ["Member", (row) => row.member, "mono clip"],
    [
      "",
      (row) => [
        Boolean(row.unread) && button("Skip", () => skipRecords(group, reload, row), "small"),
        button("Set offset", () => resetOffsets(group, reload, row), "small"),
      ],
      "actions",
    ],
  ]);

/** @param {Group} group */
const members = (group) =>
  table("Members", group.members, "The group has no members now.", [
    ["Member", (member) => member.instance ?? member.id, "mono wrap"],
    ["Client id", (member) => member.client_id, "clip"],
    ["Host", (member) => member.host],
    [
      "Partitions",
      ({ id }) => group.partitions.filter((row) => row.member === id).length,
      "number",
    ],
  ]);

/** @param {Group} group */
function remove({ name, partitions }) {
  const consequence =
    `This deletes the offsets of ${name} in ${plural(partitions.length, "partition")}. ` +
    "Its consumers then begin where auto.offset.reset says.";
  confirmDanger("Delete group", consequence, async () => {
    await send("DELETE", path`groups/${name}`);
    location.hash = "#/groups";
  });
}
