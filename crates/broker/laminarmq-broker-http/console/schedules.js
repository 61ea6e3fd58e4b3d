// The schedules of a queue, and what an operator can do with one.

import { get, path, send, withQuery } from "./api.js";
import { confirmDanger } from "./confirm.js";
import { badge, button, card, h, heading, hint, notify, table } from "./dom.js";
import { count, time } from "./format.js";
import { jobSearchLink } from "./job-state.js";
import { paged } from "./live.js";
import { worded } from "./messages.js";
import { needing } from "./permissions.js";
import { preview } from "./record.js";
import { editSchedule, exactInterval, schedulePath } from "./schedule-editor.js";

const PAGE_ROWS = 20;
const NONE = "There are no schedules. A schedule sends a job at fixed times.";

/**
 * @param {AbortSignal} signal
 * @param {string} queue
 * @param {() => unknown} onChange
 */
export function scheduleCard(signal, queue, onChange) {
  /** @type {(after?: string) => Promise<{schedules: Schedule[], next: string | null}>} */
  const load = (after) =>
    get(withQuery(path`queues/${queue}/schedules`, { after, limit: PAGE_ROWS }), signal);
  const list = paged(signal, load, ({ schedules }) => scheduleTable(queue, schedules, onChange));
  const add = button("Add schedule", () => editSchedule(queue, null, onChange), "small");
  const title = heading("h2", "Schedules", needing(add, ["Write", "topic", queue]));
  return Object.assign(card(title, list), { refresh: list.refresh });
}

/**
 * @param {string} queue
 * @param {Schedule[]} schedules
 * @param {() => unknown} onChange
 */
const scheduleTable = (queue, schedules, onChange) =>
  h(
    "div",
    { class: "records schedules" },
    table("Schedules", schedules, NONE, [
      ["Schedule", nameAndValue, "wrap"],
      ["Times", timing],
      ["Next run", nextRun, "wrap"],
      ["Last run", (schedule) => lastRun(queue, schedule)],
      ["", (schedule) => actions(queue, schedule, onChange), "actions"],
    ]),
  );

/** @param {Schedule} schedule */
const nameAndValue = ({ name, value }) => [
  h("strong", {}, name),
  value && h("div", { class: "mono muted line" }, preview({ value })),
];

/** @param {Schedule} schedule */
const timing = ({ cron, tz, every }) =>
  every === null ? [h("code", {}, cron), hint(tz)] : `Every ${exactInterval(every).join(" ")}`;

/** @param {Schedule} schedule */
function nextRun({ pause, next, problem }) {
  const isRequested = pause?.cause === "requested";
  return [
    pause && badge("Paused", isRequested ? "muted" : "bad"),
    pause && !isRequested && hint(`Because ${pause.text}.`),
    next.length > 0 && [h("span", { class: "phone muted" }, "Next run "), time(next[0])],
    problem && h("div", { class: "bad" }, worded(problem)),
  ];
}

/**
 * @param {string} queue
 * @param {Schedule} schedule
 */
function lastRun(queue, { last_run: run, skipped }) {
  const label = h("span", { class: "phone muted" }, "Last run ");
  if (skipped === null) return [label, count(null)];
  return [
    label,
    run ? time(run.due) : h("span", { class: "muted" }, "none yet"),
    run && hint(jobSearchLink(queue, run.job, `Job ${run.job}`), !run.finished && " is unfinished"),
    skipped > 0 && hint(`${count(skipped)} skipped`),
  ];
}

/**
 * @param {string} queue
 * @param {Schedule} schedule
 * @param {() => unknown} onChange
 */
function actions(queue, schedule, onChange) {
  const { name, pause } = schedule;
  const target = schedulePath(queue, name);
  /** @param {string} text */
  async function done(text) {
    notify(text);
    await onChange();
  }
  async function run() {
    const { job } = await send("POST", `${target}/run`);
    await done(`The schedule ${name} has sent the job ${job}.`);
  }
  async function togglePause() {
    await send("POST", `${target}/${pause ? "resume" : "pause"}`);
    await done(`${pause ? "Resumed" : "Paused"} the schedule ${name}.`);
  }
  async function remove() {
    await send("DELETE", target);
    await done(`Deleted the schedule ${name}.`);
  }
  const consequence = `This deletes the schedule ${name} of ${queue}. Its jobs stay.`;
  const controls = [
    button("Run now", run, "small"),
    button(pause ? "Resume" : "Pause", togglePause, "small"),
    button("Edit", () => editSchedule(queue, schedule, onChange), "small"),
    button("Delete", () => confirmDanger("Delete schedule", consequence, remove), "small danger"),
  ];
  return controls.map((control) => needing(control, ["Write", "topic", queue]));
}
