// The topics that follow another cluster.

import { get, path, withQuery } from "./api.js";
import { badge, card, facts, h, heading, hint, link, stack, table, update } from "./dom.js";
import { capitalized, count, duration, plural } from "./format.js";
import { live, searchable } from "./live.js";
import { asBlocksOnPhones, mirrorStateName } from "./traits.js";

/** @param {MirrorSummary} mirror */
function stateBadge(mirror) {
  if (!mirror.healthy) return badge(mirrorStateName(mirror), "bad");
  if (mirror.state !== "following") return badge(mirror.state, "muted");
  // A node that has just started cannot know yet whether the command runs.
  return mirror.report_age_ms === null
    ? badge("no report yet", "muted")
    : badge("following", "good");
}

/**
 * Without reports, the last lag is no longer true.
 * @param {MirrorSummary} mirror
 */
const lag = ({ state, lag_records: records }) => count(state === "not-running" ? null : records);

/** @param {MirrorSummary} mirror */
const behind = ({ lag_ms: ms }) => (ms === null ? count(null) : duration(ms / 1000));

/** @param {MirrorSummary} mirror */
function lastReport({ state, report_age_ms: ms }) {
  if (state === "promoted") return count(null);
  return ms === null ? "none" : `${duration(ms / 1000)} ago`;
}

/**
 * Commands are between backticks.
 * @param {string} text
 */
const sentence = (text) =>
  `${capitalized(text)}.`
    .split("`")
    .map((part, index) => (index % 2 === 1 ? h("code", {}, part) : part));

/** @param {MirrorRemark[]} remarks */
const remarkList = (remarks) =>
  remarks.map(({ severity, text }) =>
    h("p", {}, badge(severity, severity === "problem" ? "bad" : "muted"), " ", sentence(text)),
  );

/** @type {Column<MirrorSummary>[]} */
const COLUMNS = [
  ["Topic", ({ topic }) => link(path`#/mirrors/${topic}`, topic), "wrap"],
  ["State", stateBadge],
  ["Lag", lag, "number"],
  ["Behind", behind, "number"],
  ["Last report", lastReport, "number"],
  ["Source cluster", (mirror) => mirror.source_cluster, "clip"],
];

const meaningOfLag = () =>
  hint(
    "Lag is the number of offsets that a mirror lacks. ",
    "Behind is the time since it last had all records of its source.",
  );

/** @param {MirrorPage["sources"][number]} source */
const sourceLine = ({ cluster_id: id, topics, unhealthy_topics: unhealthy }) =>
  h(
    "p",
    {},
    `${plural(topics, "topic")} from the cluster `,
    h("code", {}, id),
    unhealthy > 0 && [", ", h("strong", { class: "bad" }, `${count(unhealthy)} with a problem`)],
  );

const firstMirror = () => [
  h("h2", {}, "There are no mirrors"),
  h(
    "p",
    {},
    "A mirror is a topic that follows the topic of the same name in another cluster, with the ",
    "same offsets. Use mirrors to move from Kafka, or to keep a standby cluster at a second site.",
  ),
  h("p", {}, "This command creates them here, and copies records for as long as it runs:"),
  h("pre", {}, "laminarmq mirror run -b SOURCE:9092 --to-brokers THIS_CLUSTER:9092"),
  hint("Mirrors appear in the console of their target, not in that of their source."),
];

/** @param {Visit} visit */
export function mirrorsPage(visit) {
  /** @type {(query: Query) => Promise<MirrorPage>} */
  const load = (query) => get(withQuery("mirrors", query), visit.signal);
  const list = searchable(visit, "Search mirrors", load, (page, search) => {
    if (page.total === 0 && !search) return firstMirror();
    return [
      h("div", { class: "stack tight" }, page.sources.map(sourceLine), remarkList(page.remarks)),
      asBlocksOnPhones(table("Mirrors", page.mirrors, "No mirror has such a name.", COLUMNS)),
      page.total > 0 && meaningOfLag(),
    ];
  });
  update(visit.root, heading("h1", "Mirrors"), list);
}

/** @param {Mirror} mirror */
function details(mirror) {
  const status = card(
    mirror.healthy ? "No problems" : "Problems",
    remarkList(mirror.remarks),
    h("p", {}, h("strong", {}, "Next step: "), sentence(mirror.next_step)),
  );
  status.classList.toggle("unhealthy", !mirror.healthy);
  const values = facts({
    State: stateBadge(mirror),
    Lag: lag(mirror),
    Behind: behind(mirror),
    "Last report": lastReport(mirror),
    "Source cluster": mirror.source_cluster,
    Direction: mirror.direction,
  });
  return stack(values, status, meaningOfLag());
}

/** @param {Visit} visit */
export function mirrorPage({ root, signal, path: [, name] }) {
  update(
    root,
    heading("h1", `Mirror ${name}`, link(path`#/topics/${name}`, "Open the topic")),
    live(signal, () => get(path`mirrors/${name}`, signal), details),
  );
}
