// Health, throughput, nodes and moves.

import { get } from "./api.js";
import { badge, card, facts, h, hint, link, update, warning } from "./dom.js";
import { count, duration } from "./format.js";
import { historyCharts } from "./history.js";
import { live } from "./live.js";
import { worded } from "./messages.js";
import { moveList, nodeList } from "./nodes.js";
import { firstRecord } from "./topics.js";

/** @param {Visit} visit */
export function overviewPage({ root, signal, session }) {
  const countTopics = async () => (await get("topics?limit=1", signal)).total;
  const loadHealth = () => Promise.all([get("cluster", signal), countTopics()]);
  update(
    root,
    h("h1", {}, "Overview"),
    live(signal, loadHealth, ([state, topics]) => [
      health(state, topics),
      topics === 0 && state.partitions === 0 && firstRecord(session),
      topics === 0 &&
        state.partitions > 0 &&
        hint("The cluster has topics, but this user lacks the right Describe on them."),
    ]),
    historyCharts(signal, "cluster"),
    card("Nodes", nodeList(signal)),
    card("Moves", moveList(signal)),
  );
}

/**
 * @param {Health} state
 * @param {number} topics
 */
function health(state, topics) {
  const problems = state.problems.map((found) =>
    h("li", {}, h("p", {}, worded(found.summary)), hint(worded(found.next_step))),
  );
  const verdict = state.healthy
    ? [
        h("h2", { class: "good" }, "Healthy"),
        hint("All nodes respond. Each partition has a leader, and all its replicas are in sync."),
      ]
    : [h("h2", { class: "bad" }, "Not healthy"), h("ul", {}, problems)];
  return h(
    "section",
    { class: `card ${state.healthy ? "healthy" : "unhealthy"}` },
    verdict,
    state.reminders.map((found) => warning(`${worded(found.summary)} ${worded(found.next_step)}`)),
    facts({
      Nodes: state.nodes,
      Topics: count(topics),
      Partitions: count(state.partitions),
      Backup: [backupAge(state.backup), state.backup?.last_error ? backupFailure() : null],
      Cluster: state.cluster_id,
    }),
  );
}

const backupFailure = () => [" ", link("#/backups", badge("failing", "bad"))];

/** @param {Health["backup"]} backup */
function backupAge(backup) {
  if (!backup) return "off";
  return backup.age_ms === null ? "no complete point" : `${duration(backup.age_ms / 1000)} ago`;
}
