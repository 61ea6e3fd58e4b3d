// One queue: its state, jobs, dead letters and schedules, and what an operator can do with them.

import { get, path, withQuery } from "./api.js";
import {
  bar,
  button,
  card,
  facts,
  h,
  heading,
  hint,
  link,
  problem,
  stack,
  table,
  update,
  warning,
} from "./dom.js";
import { count, duration } from "./format.js";
import { field, form } from "./forms.js";
import { DEAD_LETTER_LAYOUTS, historyCharts } from "./history.js";
import { sendJob } from "./job-changes.js";
import { foundJobs } from "./job-search.js";
import { jobTable, oldestJobs, workerRights } from "./jobs.js";
import { letterTable, redriveAllButton } from "./letters.js";
import { live } from "./live.js";
import { worded } from "./messages.js";
import { needing } from "./permissions.js";
import { pauseButtons, pauseWarning } from "./queue-pause.js";
import { purge, remove } from "./queue-removal.js";
import { settingsCard } from "./queue-settings.js";
import { COUNT_COLUMNS, deadCount, oldestAge, unfinishedCount } from "./queues.js";
import { scheduleCard } from "./schedules.js";

/**
 * It has no actions, because a job that is removed here would be missing after a promotion.
 * @param {Queue} queue
 */
const mirrorSummary = (queue) => [
  heading("h1", queue.name),
  warning(
    "This queue is a mirror: it delivers no jobs until it is promoted. " +
      "Change its jobs in the source cluster.",
  ),
  queue.problems.map(worded).map(problem),
  facts({ Unfinished: count(unfinishedCount(queue)), Oldest: oldestAge(queue) }),
  h("p", {}, link(path`#/topics/${queue.name}`, "See its records and the state of the mirror")),
];

/** @param {Visit} visit */
export function queuePage(visit) {
  const { root, signal } = visit;
  const [, name] = visit.path;
  /** @type {() => Promise<Queue>} */
  const load = () => get(path`queues/${name}`, signal);
  const contents = stack();
  const details = stack();
  /** @type {ReturnType<typeof lists> | undefined} */
  let shown;
  /** @type {() => unknown} */
  const refresh = () => Promise.all([state.refresh(), shown?.refresh()]);
  const state = live(signal, load, (queue) => {
    if (queue.mirrored) return mirrorSummary(queue);
    if (!shown) {
      shown = lists(visit, queue, refresh);
      const layouts = queue.dead_letter_queue === null ? DEAD_LETTER_LAYOUTS : undefined;
      update(contents, shown.content, historyCharts(signal, "queues", name, layouts), details);
    }
    shown.reveal(queue);
    update(
      details,
      queue.dead_letter_queue !== null && settingsCard(queue, refresh),
      queue.partitions > 1 && card("Partitions", partitionTable(queue)),
    );
    return summary(queue, refresh);
  });
  update(root, state, contents);
}

/**
 * @param {Queue} queue
 * @param {() => unknown} refresh
 */
function summary(queue, refresh) {
  const { name, paused } = queue;
  const hasLetters = queue.dead_letter_queue === null;
  const dead = count(deadCount(queue));
  const jobs = {
    Ready: count(queue.ready),
    Held: count(queue.held),
    Delayed: count(queue.delayed),
  };
  return [
    heading(
      "h1",
      name,
      !hasLetters &&
        needing(
          button("Send job", () => sendJob(queue, refresh), "primary"),
          ["Write", "topic", name],
        ),
      (paused || !hasLetters) && pauseButtons(queue, refresh),
      needing(
        button("Purge", () => purge(queue, refresh), "danger"),
        ...workerRights(name),
        ["DeleteRecords", "topic", name],
      ),
      needing(
        button("Delete", () => remove(queue), "danger"),
        ["Delete", "topic", name],
      ),
    ),
    queue.problems.map(worded).map(problem),
    pauseWarning(queue),
    facts({
      ...(hasLetters ? {} : jobs),
      ...(queue.failed ? { Failed: h("span", { class: "bad" }, count(queue.failed)) } : {}),
      Dead: deadCount(queue) ? h("span", { class: "bad" }, dead) : dead,
      Oldest: oldestAge(queue),
    }),
    queue.estimated && hint("These numbers are estimates."),
    policy(queue),
  ];
}

/**
 * The schedules, and the jobs and dead letters that are oldest, or that the address searches for.
 * @param {Visit} visit
 * @param {Queue} queue
 * @param {() => unknown} onChange
 */
function lists(visit, queue, onChange) {
  const { signal } = visit;
  const { name, dead_letter_queue: destination, dead_letters_of: sources = [name] } = queue;
  const text = visit.query.get("job") ?? "";
  const letters = { name: destination ?? name, sources, onChange };
  /**
   * @param {string} from
   * @param {import("./jobs.js").JobTable} show
   * @param {string} empty
   */
  const list = (from, show, empty) =>
    text ? foundJobs(signal, from, show, text, name) : oldestJobs(signal, from, show, empty);
  const jobs =
    destination !== null && list(name, jobTable(queue, onChange), "There are no jobs to show.");
  const schedules = destination !== null && scheduleCard(signal, name, onChange);
  const letterCard = card(heading("h2", "Dead letters", redriveAllButton(letters)));
  /** @type {ReturnType<typeof list> | undefined} */
  let letterList;

  /**
   * Letters are read only once there are some, because the user may lack the rights for them.
   * @param {Queue} current
   */
  function reveal(current) {
    const isPartial = current.dead === null && current.problems.length > 0;
    letterCard.hidden = !(destination === null || current.dead || isPartial);
    if (letterCard.hidden || letterList) return;
    letterList = list(
      letters.name,
      (rows, empty) => letterTable(letters, rows, empty),
      "There are no dead letters.",
    );
    letterCard.append(letterList);
  }

  return {
    content: [
      searchForm(visit, name, text),
      letterCard,
      jobs && card(text ? "Matching jobs" : "Oldest jobs", jobs),
      schedules,
    ],
    reveal,
    refresh: () =>
      Promise.all([
        jobs && jobs.refresh(),
        schedules && schedules.refresh(),
        letterList?.refresh(),
      ]),
  };
}

/**
 * @param {Visit} visit
 * @param {string} name
 * @param {string} text
 */
function searchForm({ reload }, name, text) {
  /** @param {Values} values */
  function go({ job }) {
    const before = location.hash;
    location.hash = withQuery(path`#/queues/${name}`, { job: job.trim() });
    if (location.hash === before) reload();
  }
  const fields = bar(
    field("Find a job", "job", {
      type: "search",
      value: text,
      placeholder: "id, key, or position (0-17)",
    }),
    h("button", {}, "Find"),
    text !== "" && button("Show oldest", () => go({ job: "" })),
  );
  return form("stack tight", fields, null, go);
}

/** @param {Queue} queue */
function policy(queue) {
  const { dead_letter_queue: letters } = queue;
  return hint(
    letters === null
      ? "These are dead letters, so they stay until you redrive or discard them. "
      : [
          `A lease lasts ${duration(queue.lease)}, and the first retry waits ${queue.backoff} s. `,
          `If delivery ${queue.max_deliveries} fails, the job moves to `,
          link(path`#/queues/${letters}`, letters),
          ". ",
        ],
    queue.order === "key" && "Jobs with the same key run one after another. ",
    "The ",
    link(path`#/topics/${queue.name}`, "topic"),
    " also has recently finished jobs.",
  );
}

/** @param {Queue} queue */
const partitionTable = (queue) =>
  table("Partitions", queue.partition_states, "", [
    ["Partition", (row) => row.partition, "number"],
    ...COUNT_COLUMNS,
    ["Start offset", (row) => count(row.start_offset), "number"],
  ]);
