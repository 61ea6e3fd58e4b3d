// Groups and open transactions.

import { get, path, send, withQuery } from "./api.js";
import { chart } from "./chart.js";
import { ask, badge, button, card, choice, facts, field, h, heading, live, notify, problem, searchable, table, update } from "./dom.js";
import { count, duration, plural, short, time } from "./format.js";
import { position, positionFields } from "./position.js";

/** @param {string} name */
const state = (name) => badge(name, name === "Stable" ? "good" : "muted");

/** @param {number[]} nodes */
const silent = (nodes) => nodes.length > 0 && problem(`The list may be incomplete. These nodes do not respond: ${nodes.join(", ")}.`);

/** @type {(topic: string, partitions: number[]) => ReturnType<typeof silent>} */
const leaderless = (topic, partitions) => partitions.length > 0
  && problem(`The list is incomplete. These partitions of ${topic} have no leader: ${partitions.join(", ")}.`);

/** @param {Visit} visit */
export function groups(visit) {
  /** @type {(query: Query) => Promise<{groups: GroupSummary[], next: string | null, silent_nodes: number[], leaderless_partitions: number[]}>} */
  const load = (query) => get(withQuery("groups", query), visit.signal);
  update(visit.root,
    h("h1", {}, "Groups"),
    searchable(visit, "Search groups", load, (page, search) => [silent(page.silent_nodes),
      leaderless("__consumer_offsets", page.leaderless_partitions),
      table("Groups", page.groups, search ? "No group has such a name." : "There are no groups yet. A consumer with a group id creates one.", [
        ["Name", (it) => h("a", { href: path`#/groups/${it.name}` }, it.name || "(empty)"), "wrap"],
        ["State", (it) => state(it.state)],
        ["Members", (it) => it.members, "number"],
        ["Lag", (it) => count(it.lag), "number"],
      ])]),
    card("Open transactions", live(visit.signal, () => get("transactions", visit.signal), (it) => [
      silent(it.silent_nodes),
      leaderless("__transaction_state", it.leaderless_partitions),
      transactions(it.transactions),
    ])));
}

/** @param {Transaction[]} rows */
const transactions = (rows) => table("Open transactions", rows, "No transaction is open.", [
  ["Transactional id", (it) => it.transactional_id, "wrap"],
  ["State", (it) => it.state],
  ["Since", (it) => time(it.started)],
  ["Timeout", (it) => duration(it.timeout_ms / 1000), "number"],
  ["Topics", (it) => it.topics.join(", "), "wrap"],
]);

/** @param {Visit} visit */
export async function group({ root, signal, path: [, name] }) {
  /** @type {() => Promise<Group>} */
  const load = () => get(path`groups/${name}`, signal);
  /** @type {() => Promise<{samples: {time: number, lag: number}[]}>} */
  const history = () => get(path`groups/${name}/history`, signal);
  let latest = await load();
  const content = live(signal, () => Promise.all([load(), history()]), ([it, { samples }]) => {
    latest = it;
    const lag = it.partitions.some((row) => row.end_offset === null) ? null : it.partitions.reduce((sum, row) => sum + (row.lag ?? 0), 0);
    return [
      facts({ State: state(it.state), Members: it.members.length, Lag: count(lag), Coordinator: `node ${it.coordinator}` }),
      chart("Lag over time", samples, { Records: (sample) => sample.lag }, short),
      card("Partitions", partitions(it)),
      card("Members", members(it)),
    ];
  });
  update(root, heading("h1", name, button("Reset offsets", () => reset(latest, content.refresh)), button("Delete", () => remove(latest), "danger")), content);
}

/** @param {Group} group */
const partitions = (group) => table("Partitions", group.partitions, "The group has no offsets.", [
  ["Topic", (it) => h("a", { href: path`#/topics/${it.topic}?partition=${it.partition}&kind=offset&offset=${it.committed ?? 0}` }, it.topic), "wrap"],
  ["Partition", (it) => it.partition, "number"],
  ["Committed", (it) => count(it.committed), "number"],
  ["End", (it) => count(it.end_offset), "number"],
  ["Lag", (it) => count(it.lag), "number"],
  ["Member", (it) => it.member, "mono clip"],
]);

/** @param {Group} group */
const members = (group) => table("Members", group.members, "The group has no members now.", [
  ["Member", (it) => it.instance ?? it.id, "mono wrap"],
  ["Client id", (it) => it.client_id, "clip"],
  ["Host", (it) => it.host],
  ["Partitions", (it) => group.partitions.filter((row) => row.member === it.id).length, "number"],
]);

/** @param {OffsetChange} change */
function effect({ from, to }) {
  if (from === null || from === to) return from === null ? "first offset" : "none";
  return from > to ? `reads ${plural(from - to, "record")} again` : `skips ${plural(to - from, "record")}`;
}

/** @param {Group} group @param {() => unknown} refresh */
function reset(group, refresh) {
  /** @type {(values: Values, dry_run: boolean) => Promise<{partitions: OffsetChange[]}>} */
  const run = (values, dry_run) => send("POST", path`groups/${group.name}/reset`, { topic: values.topic, to: position(values), dry_run });
  const topics = [...new Set(group.partitions.map((it) => it.topic))];
  const kinds = [["start", "the start"], ["end", "the end"], ["offset", "an offset"], ["time", "a time"]];
  const topic = topics.length > 0 ? choice("Topic", "topic", topics) : field("Topic", "topic", { required: true });
  const fields = positionFields(topic, kinds, async (_, values) => values.topic && table("Preview", (await run(values, true)).partitions, "", [
    ["Partition", (it) => it.partition, "number"],
    ["From", (it) => count(it.from), "number"],
    ["To", (it) => count(it.to), "number"],
    ["Effect", effect, "wrap"],
  ]));
  ask("Reset offsets", "Reset", [group.members.length > 0 && problem("The group has members. Stop them first."), fields], async (values) => {
    await run(values, false);
    await refresh();
    notify("The offsets are reset.");
  });
}

/** @param {Group} group */
function remove({ name, partitions }) {
  const text = `This deletes the offsets of ${name} in ${plural(partitions.length, "partition")}. Its consumers then begin where auto.offset.reset says.`;
  ask("Delete group", "Delete group", h("p", {}, text), async () => {
    await send("DELETE", path`groups/${name}`);
    location.hash = "#/groups";
  }, "danger");
}
