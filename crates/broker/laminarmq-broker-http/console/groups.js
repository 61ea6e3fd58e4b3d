// Groups and open transactions.

import { get, path, planDeletion, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import {
  badge,
  bar,
  button,
  card,
  facts,
  h,
  heading,
  hint,
  link,
  problem,
  table,
  update,
} from "./dom.js";
import { count, duration, plural, time } from "./format.js";
import { checkbox, choice, controlOf } from "./forms.js";
import { historyCharts } from "./history.js";
import { live, searchable } from "./live.js";
import { deleteOffsets, resetOffsets, skipRecords } from "./offsets.js";
import { needing, noneYet } from "./permissions.js";

/** In seconds. The default is that of the API. */
const STUCK_AFTER = { default: 300, choices: [10, 60, 300, 1800, 7200] };
const NAMED_PARTITIONS_MAX = 3;
const UNKNOWN_PROGRESS =
  "A coordinator cannot tell just after its start, or if too many partitions " +
  "have unread records. If this lasts, delete unused groups or raise --memory.";

/** @param {Visit} visit */
const stuckAfter = ({ query }) => Number(query.get("stuck_after") ?? STUCK_AFTER.default);

/** @param {GroupProgress} group */
function progress({ stuck, stalled_seconds: seconds }) {
  if (!stuck) return badge("progress unknown", "muted");
  const cause = stuck === "no_members" ? "no members" : "no commits";
  return [badge("stuck", "bad"), ` ${duration(seconds ?? 0)}, ${cause}`];
}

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
 * @param {Query} [query] for the pages of the groups
 */
export const groupTable = (page, empty, query = {}) => [
  gaps(page, "__consumer_offsets"),
  !page.is_progress_known &&
    hint(`It is unknown whether some groups are stuck. ${UNKNOWN_PROGRESS}`),
  table("Groups", page.groups, empty, [
    [
      "Name",
      (group) => [
        h("div", {}, link(withQuery(path`#/groups/${group.name}`, query), group.name || "(empty)")),
        (group.stuck || !group.is_progress_known) && h("p", {}, progress(group)),
      ],
      "wrap",
    ],
    ["Lag", (group) => count(group.unread ?? group.lag), "number"],
    ["Members", (group) => group.members, "number"],
    ["State", (group) => state(group.state)],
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
  const { root, signal, query } = visit;
  const view = {
    sort: query.get("sort") ?? "lag",
    stuck: query.get("stuck") ?? undefined,
    stuck_after: query.get("stuck_after") ?? undefined,
  };
  /** @type {(position: Query) => Promise<GroupPage>} */
  const load = (position) => get(withQuery("groups", { ...position, ...view }), signal);
  const none = view.stuck
    ? "No group is known to be stuck."
    : `${noneYet("groups")} A consumer with a group id creates one.`;
  const groups = searchable(visit, "Search groups", load, (page, search) => [
    groupTable(page, search && !view.stuck ? "No group has such a name." : none, {
      stuck_after: view.stuck_after,
    }),
  ]);
  groups.append(
    hint(
      "A group is stuck if a partition has unread records, and its committed offset " +
        `has not advanced for ${duration(stuckAfter(visit))}.`,
    ),
  );
  const transactions = live(signal, () => get("transactions", signal), transactionTable);
  update(
    root,
    h("h1", {}, "Groups"),
    viewChoices(visit, view),
    groups,
    card("Open transactions", transactions),
  );
}

/**
 * The choices are kept in the address.
 * @param {Visit} visit
 * @param {Query} view
 */
function viewChoices(visit, view) {
  const times = STUCK_AFTER.choices.map((seconds) => [String(seconds), duration(seconds)]);
  const labels = [
    choice("Sort by", "sort", ["lag", "name"], String(view.sort)),
    choice("Stuck after", "stuck_after", times, String(stuckAfter(visit))),
    checkbox("Only stuck groups", "stuck", Boolean(view.stuck)),
  ];
  for (const control of labels.map(controlOf)) {
    control.addEventListener("change", () => {
      const value = control.type === "checkbox" && !control.checked ? undefined : control.value;
      const search = visit.root.querySelector("input[type=search]");
      const text = search instanceof HTMLInputElement ? search.value : undefined;
      location.hash = withQuery("#/groups", { ...view, search: text, [control.name]: value });
    });
  }
  return bar(labels);
}

/** @param {Visit} visit */
export function groupPage(visit) {
  const { root, signal, reload } = visit;
  const [name, after] = [visit.path[1], stuckAfter(visit)];
  /** @type {() => Promise<Group>} */
  const load = () => get(withQuery(path`groups/${name}`, { stuck_after: after }), signal);
  // It is not rebuilt with the rest, which would close its choice of range.
  const charts = historyCharts(signal, "groups", name);
  const details = h("div", { class: "stack" });
  const summary = live(signal, load, (group) => {
    charts.hidden = group.protocol_type === "share";
    update(
      details,
      card("Partitions", partitions(group, reload, after)),
      card("Members", members(group)),
    );
    return [
      heading("h1", name, actions(group, reload)),
      group.stuck && problem(diagnosis(group, after)),
      !group.stuck &&
        !group.is_progress_known &&
        hint(`It is unknown whether this group is stuck. ${UNKNOWN_PROGRESS}`),
      facts({
        State: state(group.state),
        Members: group.members.length,
        Lag: count(group.unread),
        Coordinator: `node ${group.coordinator}`,
      }),
    ];
  });
  update(root, summary, charts, details);
}

/**
 * @param {Group} group
 * @param {() => unknown} reload
 */
function actions(group, reload) {
  const topics = new Set(group.partitions.map((row) => row.topic));
  // With several topics, the user chooses one in the dialog.
  /** @type {Right[]} */
  const reading = topics.size === 1 ? [["Read", "topic", [...topics][0]]] : [];
  /** @type {Right} */
  const deleting = ["Delete", "group", group.name];
  const reset = button("Reset offsets", () => resetOffsets(group, reload));
  const forget = button("Delete offsets", () => deleteOffsets(group, reload), "danger");
  const erase = button("Delete", () => remove(group), "danger");
  return [
    needing(reset, ["Read", "group", group.name], ...reading),
    topics.size > 0 && needing(forget, deleting, ...reading),
    needing(erase, deleting),
  ];
}

/**
 * @param {GroupPartition} row
 * @param {number} after seconds
 */
const isStuck = (row, after) => row.stalled_seconds !== null && row.stalled_seconds >= after;

/**
 * Its lag is 0, although the group will miss the records up to its offset.
 * @param {GroupPartition} row
 */
const isBeyondEnd = ({ committed, end_offset: end }) => end !== null && (committed ?? 0) > end;

/**
 * @param {Group} group
 * @param {number} after seconds
 */
function diagnosis(group, after) {
  const names = group.partitions
    .filter((row) => isStuck(row, after))
    .map((row) => `${row.topic}/${row.partition}`);
  const more = names.length - NAMED_PARTITIONS_MAX;
  const named =
    names.slice(0, NAMED_PARTITIONS_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
  const found =
    `This group is stuck. It has not advanced for ${duration(group.stalled_seconds ?? 0)} in ` +
    `${named || "a partition without a committed offset"}, where it has unread records.`;
  return group.stuck === "no_members"
    ? `${found} It has no members. ` +
        "Start its consumers, or delete the group if it is no longer used."
    : `${found} Its members are connected, but do not commit. Look for an error in their logs, ` +
        "or for an open transaction on the page Groups. To pass over a record that always " +
        "fails, stop the members and press Skip.";
}

/** @param {GroupPartition} row */
const nextRecords = ({ topic, partition, committed }) =>
  withQuery(path`#/topics/${topic}`, {
    partition,
    kind: committed === null ? "start" : "offset",
    offset: committed ?? undefined,
  });

/**
 * @param {Group} group
 * @param {() => unknown} reload
 * @param {number} after the seconds after which a partition is stuck
 */
const partitions = (group, reload, after) =>
  table("Partitions", group.partitions, "The group has no offsets.", [
    [
      "Topic",
      (row) => [
        link(nextRecords(row), row.topic),
        " ",
        isStuck(row, after) && badge("stuck", "bad"),
        isBeyondEnd(row) && badge("offset beyond the end", "bad"),
      ],
      "wrap",
    ],
    ["Partition", (row) => row.partition, "number"],
    ["Lag", (row) => count(row.unread), "number"],
    ["Committed", (row) => (row.committed === null ? "none" : count(row.committed)), "number"],
    ["End", (row) => count(row.end_offset), "number"],
    ["Member", (row) => row.member, "mono clip"],
    [
      "",
      (row) =>
        [
          Boolean(row.unread) && button("Skip", () => skipRecords(group, reload, row), "small"),
          button("Set offset", () => resetOffsets(group, reload, row), "small"),
        ].map(
          (control) =>
            control &&
            needing(control, ["Read", "group", group.name], ["Read", "topic", row.topic]),
        ),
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
function remove({ name }) {
  confirmPlan({ title: "Delete group", action: "Delete group" }, null, async () => {
    const { effect, apply } = await planDeletion(path`groups/${name}`);
    const consequence =
      `This deletes the offsets of ${name} in ${plural(effect.offsets, "partition")}. ` +
      "Its consumers then begin where auto.offset.reset says.";
    const done = () => location.assign("#/groups");
    return { view: h("p", {}, consequence), apply, done };
  });
}
