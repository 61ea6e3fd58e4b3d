// The list of topics.

import { BASE, get, path, send, withQuery } from "./api.js";
import { button, card, h, heading, hint, link, pair, table, update, warning } from "./dom.js";
import { bytes, count, plural, short } from "./format.js";
import { ask, choice, field } from "./forms.js";
import { live, searchable } from "./live.js";
import { fullDisks } from "./nodes.js";
import { needing, noneYet } from "./permissions.js";
import {
  asBlocksOnPhones,
  healthBadges,
  policyText,
  retentionText,
  retentionTime,
  severity,
  traitBadges,
} from "./traits.js";
import { withoutUnit } from "./units.js";

const PAGE = 100;
/** @type {[sort: string, ...Column<TopicSummary>][]} */
const COLUMNS = [
  [
    "name",
    "Name",
    (topic) => [link(path`#/topics/${topic.name}`, topic.name), traitBadges(topic)],
    "wrap",
  ],
  ["health", "Health", healthBadges],
  ["partitions", "Partitions", (topic) => count(topic.partitions), "number"],
  ["replication_factor", "Replicas", (topic) => topic.replication_factor, "number"],
  ["records", "Records", (topic) => count(topic.records), "number"],
  ["bytes", "Size", size, "number"],
  ["records_per_second", "Records/s", (topic) => short(topic.records_per_second), "number"],
  ["retention", "Retention", retentionText],
  ["policy", "Policy", policyText],
];

/** @type {Record<string, ((topic: TopicSummary) => number | string | null) | undefined>} */
const SORT_KEYS = {
  health: severity,
  partitions: (topic) => topic.partitions,
  replication_factor: (topic) => topic.replication_factor,
  records: (topic) => topic.records,
  bytes: (topic) => topic.total_bytes,
  records_per_second: (topic) => topic.records_per_second,
  retention: retentionTime,
  policy: (topic) => topic.retention && policyText(topic),
};

/** @param {TopicSummary} topic */
function size({ total_bytes: total, remote_bytes: remote }) {
  return [bytes(total), remote ? hint(`${bytes(remote)} remote`) : null];
}

/** @param {Visit} visit */
export function topicsPage(visit) {
  // The name of a column, after a minus sign for descending order.
  const sort = visit.query.get("sort") ?? "name";
  /** @type {(query: Query) => Promise<TopicPage>} */
  const load = (query) =>
    sort === "name"
      ? get(withQuery("topics", query), visit.signal)
      : loadSorted(query, sort, visit.signal);
  const list = searchable(visit, "Search topics", load, (page, search) => {
    if (page.total === 0 && !search) return firstRecord(visit.session);
    return [
      page.unhealthy > 0 && unhealthyNote(page.unhealthy, sort, search),
      asBlocksOnPhones(
        table("Topics", page.topics, "No topic has such a name.", sortableColumns(sort, search)),
      ),
      hint(plural(page.total, "topic")),
    ];
  });
  const creation = needing(button("Create topic", create, "primary"), ["Create", "topic"]);
  const disks = visit.session.may_describe_cluster && diskWarning(visit.signal);
  update(visit.root, heading("h1", "Topics", creation), disks, list);
}

/** @param {AbortSignal} signal */
function diskWarning(signal) {
  const element = live(
    signal,
    () => fullDisks(signal),
    (text) => {
      element.hidden = !text;
      return warning(text);
    },
  );
  element.hidden = true;
  return element;
}

/**
 * It counts the topics of all pages.
 * @param {number} unhealthy
 * @param {string} sort
 * @param {string} search
 */
const unhealthyNote = (unhealthy, sort, search) =>
  h(
    "p",
    { class: "warning" },
    h("strong", { class: "bad" }, `${plural(unhealthy, "topic")} with a problem. `),
    sort !== "-health" &&
      link(withQuery("#/topics", { search, sort: "-health" }), "Sort by health"),
  );

/**
 * Unknown values are last in both directions.
 * @param {TopicSummary[]} topics in the order of their names
 * @param {string} sort
 */
function sorted(topics, sort) {
  const sign = sort.startsWith("-") ? -1 : 1;
  const column = sort.replace(/^-/, "");
  const keyOf = Object.hasOwn(SORT_KEYS, column) ? SORT_KEYS[column] : undefined;
  if (!keyOf) return sign < 0 ? topics.toReversed() : topics;
  const keyed = topics.map((topic) => ({ topic, key: keyOf(topic) }));
  keyed.sort(({ key: a }, { key: b }) => {
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    return sign * (Number(a > b) - Number(a < b));
  });
  return keyed.map(({ topic }) => topic);
}

/**
 * The API sorts only by name, so this reads all of its pages.
 * @param {Query} query
 * @param {string} sort
 * @param {AbortSignal} signal
 * @returns {Promise<TopicPage>}
 */
async function loadSorted({ search, after }, sort, signal) {
  const all = [];
  /** @type {TopicPage | undefined} */
  let page;
  while (page?.next !== null) {
    page = await get(withQuery("topics", { search, after: page?.next, limit: 1000 }), signal);
    all.push(...(page?.topics ?? []));
  }
  const start = Number(after ?? 0);
  const end = start + PAGE;
  return {
    topics: sorted(all, sort).slice(start, end),
    unhealthy: page.unhealthy,
    total: all.length,
    next: end < all.length ? String(end) : null,
  };
}

/**
 * @param {string} sort
 * @param {string} search
 * @returns {Column<TopicSummary>[]}
 */
const sortableColumns = (sort, search) =>
  COLUMNS.map(([name, title, cell, kind]) => {
    const [first, second] = name === "name" ? [name, `-${name}`] : [`-${name}`, name];
    const address = withQuery("#/topics", { search, sort: sort === first ? second : first });
    const arrow = { [name]: " ↑", [`-${name}`]: " ↓" }[sort];
    return [[link(address, title), arrow], cell, kind];
  });

/** @param {Session} session */
export function firstRecord(session) {
  if (!session.may_describe_cluster) return hint("There is no topic that this user may see.");
  const login = session.has_logins ? "-u USER " : "";
  return card(
    "Write the first record",
    h("p", {}, `${noneYet("topics")} This creates one, with a record:`),
    h("pre", {}, `curl ${login}--json '{"hello": "world"}' ${BASE}v1/topics/greetings/records`),
    h("p", {}, "So does the command line, or any Kafka client:"),
    h("pre", {}, "echo hello | laminarmq produce greetings"),
  );
}

function create() {
  const number = { type: "number", min: 1, placeholder: "default" };
  const fields = [
    field("Name", "name", { required: true }),
    pair(field("Partitions", "partitions", number), field("Replicas", "replicas", number)),
    hint("Two replicas need both of their nodes. Three survive the loss of one."),
    choice("Old records", "cleanup.policy", [
      ["", "are deleted by the retention"],
      ["compact", "are kept until their key has a newer one"],
      ["compact,delete", "both"],
    ]),
    pair(
      field("Retention time", "retention.ms", { placeholder: "such as 7 d, or unlimited" }),
      field("Retention size of a partition", "retention.bytes", { placeholder: "such as 10 GiB" }),
    ),
    field("Largest batch", "max.message.bytes", { placeholder: "such as 8 MiB" }),
  ];
  ask({ title: "Create topic", action: "Create" }, fields, async (values) => {
    const { name, partitions, replicas, ...typed } = values;
    const given = Object.entries(typed).filter(([, text]) => text.trim());
    const configs = Object.fromEntries(
      given.map(([config, text]) => [config, withoutUnit(config, text)]),
    );
    await send("POST", "topics", {
      name: name.trim(),
      partitions: Number(partitions) || null,
      replication_factor: Number(replicas) || null,
      configs,
    });
    location.hash = path`#/topics/${name.trim()}`;
  });
}
