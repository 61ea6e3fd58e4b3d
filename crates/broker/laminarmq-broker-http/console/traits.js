// The health, the retention and the special roles of a topic.

import { path } from "./api.js";
import { badge, card, h, link } from "./dom.js";
import { bytes, count, duration, plural } from "./format.js";

/**
 * The worst first.
 * @type {[keyof TopicHealth, label: string, consequence: string][]}
 */
const TROUBLES = [
  ["leaderless", "without a leader", "Clients can neither read nor write there."],
  ["below_min_in_sync", "below min.insync.replicas", "Writes with acks=all fail there."],
  ["under_replicated", "under-replicated", "A replica is behind, or its node is down."],
];

/** @type {Record<string, [label: string, meaning: string]>} */
const TRAITS = {
  queue: ["queue", "Its records are jobs."],
  dead_letters: ["dead letters", "It takes jobs that have failed."],
  mirror: ["mirror", "It follows another cluster, and rejects producers."],
  tiered: ["tiered", "Its older records move to tiered storage."],
  being_restored: ["being restored", "It rejects producers until its restore is complete."],
};

/** @param {TopicSummary} topic */
const troublesOf = ({ health }) => TROUBLES.filter(([name]) => health[name] > 0);

/** @param {TopicSummary} topic */
const hasBadMirror = ({ mirror }) => mirror?.healthy === false;

/**
 * Higher for worse trouble, and then for a larger share of the partitions.
 * @param {TopicSummary} topic
 */
export function severity(topic) {
  const [worst] = troublesOf(topic);
  if (!worst) return Number(hasBadMirror(topic));
  return TROUBLES.length - TROUBLES.indexOf(worst) + topic.health[worst[0]] / topic.partitions;
}

/** @param {MirrorState} mirror */
export function mirrorStateName({ state, healthy }) {
  return state === "following" && !healthy ? "failing" : state.replace("-", " ");
}

/** @param {TopicSummary} topic */
export function healthBadges(topic) {
  const [worst] = troublesOf(topic);
  const { health, mirror } = topic;
  const problems = [
    worst && `${count(health[worst[0]])} ${worst[1]}`,
    mirror && !mirror.healthy && `mirror ${mirrorStateName(mirror)}`,
  ];
  const badges = problems.map((text) => text && badge(text, "bad")).filter(Boolean);
  return h("span", { class: "badges" }, badges.length > 0 ? badges : inSync(topic));
}

/**
 * A mirror can be far behind its source while its replicas are in sync.
 * @param {TopicSummary} topic
 */
function inSync({ traits, mirror }) {
  if (!traits.includes("mirror")) return badge("in sync", "good");
  return mirror ? badge("replicas in sync", "good") : badge("state of mirror hidden", "muted");
}

/** @param {TopicSummary} topic */
export const traitBadges = ({ traits }) =>
  traits.map((name) => {
    const [label, title] = TRAITS[name] ?? [name];
    return [" ", h("span", { class: "badge muted", title }, label)];
  });

/**
 * In milliseconds, or null if the user may not see it.
 * @param {TopicSummary} topic
 */
export const retentionTime = ({ retention }) => retention && (retention.ms ?? Infinity);

/** @param {TopicSummary} topic */
export function retentionText({ retention }) {
  if (retention === null) return count(null);
  const { ms, bytes: size, suspended } = retention;
  if (suspended) return "suspended";
  // The largest value of a config stands for no limit too.
  const limits = [
    ms !== null && Number.isSafeInteger(ms) && duration(ms / 1000),
    size !== null && Number.isSafeInteger(size) && bytes(size),
  ];
  return limits.filter(Boolean).join(" or ") || "unlimited";
}

/** @param {TopicSummary} topic */
export const policyText = ({ retention }) =>
  retention === null ? count(null) : retention.cleanup_policy.join(", ") || "none";

/**
 * @param {TopicSummary} topic
 * @param {Session} session
 */
export function troubleCard(topic, session) {
  const { name, health } = topic;
  const items = troublesOf(topic).map(([kind, label, consequence]) => [
    `${plural(health[kind], "partition")} ${health[kind] === 1 ? "is" : "are"} ${label}. `,
    consequence,
  ]);
  const nextStep = session.may_describe_cluster
    ? ["The ", link("#/overview", "overview"), " names the cause and the next step."]
    : "If this lasts, ask an administrator to check the nodes.";
  if (items.length === 0 && !hasBadMirror(topic)) return null;
  const element = card(
    "Problems",
    items.length > 0 && [
      h(
        "ul",
        {},
        items.map((item) => h("li", {}, item)),
      ),
      h("p", {}, "See ", link(path`#/topics/${name}/partitions`, "its partitions"), ". ", nextStep),
    ],
    hasBadMirror(topic) &&
      h(
        "p",
        {},
        "Records of the source may be missing. ",
        link(path`#/mirrors/${name}`, "See the problems of the mirror"),
      ),
  );
  element.classList.add("unhealthy");
  return element;
}

/**
 * Explains each trait, with a link to its page.
 * @param {TopicSummary} topic
 */
export function traitNotes({ name, traits, mirror }) {
  /** @type {Record<string, Child>} */
  const pages = {
    queue: link(path`#/queues/${name}`, "Open the queue"),
    mirror: mirror && link(path`#/mirrors/${name}`, "Open the mirror"),
  };
  return traits.map((trait) => {
    const [label, meaning] = TRAITS[trait] ?? [trait];
    return h("p", {}, badge(label, "muted"), " ", meaning, " ", pages[trait]);
  });
}

/**
 * On a phone, each row of the table becomes a block in which the values have their titles.
 * @param {HTMLElement} table
 */
export function asBlocksOnPhones(table) {
  const titles = [...table.querySelectorAll("th")].map((title) => title.firstChild?.textContent);
  for (const cell of table.querySelectorAll("td"))
    cell.dataset.title = titles[cell.cellIndex] ?? "";
  table.classList.add("blocks");
  return table;
}
