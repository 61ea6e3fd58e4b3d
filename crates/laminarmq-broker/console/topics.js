// The list of topics.

import { get, path, send, withQuery } from "./api.js";
import { ask, button, card, choice, field, h, heading, searchable, table, update } from "./dom.js";
import { bytes, count, plural, short } from "./format.js";

/** @param {Visit} visit */
export function topics(visit) {
  /** @type {(query: Query) => Promise<{topics: TopicSummary[], total: number, next: string | null}>} */
  const load = (query) => get(withQuery("topics", query), visit.signal);
  update(visit.root,
    heading("h1", "Topics", button("Create topic", create, "primary")),
    searchable(visit, "Search topics", load, (page, search) =>
      page.total === 0 && !search ? firstRecord(visit.session) : [list(page.topics), h("p", { class: "muted" }, plural(page.total, "topic"))]));
}

/** @param {TopicSummary[]} rows */
const list = (rows) => table("Topics", rows, "No topic has such a name.", [
  ["Name", (it) => h("a", { href: path`#/topics/${it.name}` }, it.name), "wrap"],
  ["Partitions", (it) => count(it.partitions), "number"],
  ["Replicas", (it) => it.replication_factor, "number"],
  ["Records", (it) => count(it.records), "number"],
  ["Size", (it) => bytes(it.bytes), "number"],
  ["Records/s", (it) => short(it.records_per_second), "number"],
]);

/** @param {Session} session */
export function firstRecord(session) {
  const url = new URL("v1/topics/greetings/records", location.href);
  return card("Write the first record",
    h("p", {}, "There are no topics yet. This creates one, with a record:"),
    h("pre", {}, `curl ${session.has_logins ? "-u USER " : ""}--json '{"hello": "world"}' ${url}`),
    h("p", {}, "So does the command line, or any Kafka client:"),
    h("pre", {}, "echo hello | laminarmq produce greetings"));
}

function create() {
  const number = { type: "number", min: 1, placeholder: "default" };
  ask("Create topic", "Create", [
    field("Name", "name", { required: true }),
    field("Partitions", "partitions", number),
    field("Replicas", "replicas", number),
    choice("Old records", "cleanup", [["", "are deleted after the retention time"], ["compact", "are kept until their key has a newer one"]]),
  ], async ({ name, partitions, replicas, cleanup }) => {
    const [configs, topic] = [{ "cleanup.policy": cleanup || null }, name.trim()];
    await send("POST", "topics", { name: topic, partitions: Number(partitions) || null, replication_factor: Number(replicas) || null, configs });
    location.hash = path`#/topics/${topic}`;
  });
}
