// Dead letters: why their jobs have failed, and the way back into their queue.

import { path, send, withQuery } from "./api.js";
import { badge, button, h, link, notify, table, update } from "./dom.js";
import { count, plural, time } from "./format.js";
import { ask, choice } from "./forms.js";
import { positionOf } from "./job-ids.js";
import { deliveryCount } from "./job-state.js";
import { cancelButton, content, editButton, jobLink, workerRights } from "./jobs.js";
import { needing } from "./permissions.js";

/**
 * A queue of dead letters.
 * @typedef {object} Letters
 * @property {string} name
 * @property {string[]} sources the queues into which they can be redriven
 * @property {() => unknown} onChange
 */

/**
 * @param {HTMLElement} control
 * @param {Letters} letters
 * @param {string} [queue]
 */
const needingRedrive = (control, { name }, queue) =>
  queue ? needing(control, ["Write", "topic", queue], ...workerRights(name)) : control;

/** @param {Job} letter */
function cause({ dead_letter: origin }) {
  if (!origin) return h("span", { class: "muted" }, "Unknown: a client has sent it here");
  const text = origin.cause ?? "unknown";
  return [
    h(
      "div",
      { class: "bad" },
      text.charAt(0).toUpperCase() + text.slice(1),
      origin.deliveries !== null && ` (${deliveryCount(origin.deliveries)})`,
    ),
    h("div", { class: !origin.reason && "muted" }, origin.reason ?? "Its worker gave no reason."),
    origin.detail && detail(origin.detail),
  ];
}

/** @param {string} text */
const detail = (text) =>
  h("details", {}, h("summary", {}, "Detail"), h("pre", { tabindex: 0 }, text));

/** @param {Job} letter */
function failure({ dead_letter: origin, timestamp }) {
  if (!origin) return time(timestamp);
  const queue = link(path`#/queues/${origin.queue}`, origin.queue);
  const [partition, offset] = origin.job?.split("-") ?? [];
  const job = link(
    path`#/topics/${origin.queue}/records/${partition}/${offset}`,
    `Job ${origin.job}`,
  );
  return [time(timestamp), h("div", {}, origin.job ? [job, " of "] : "From ", queue)];
}

/**
 * A position means another letter in another queue of dead letters, so only a source can take it.
 * The broker skips a letter that does not belong to that source.
 * @param {Letters} letters
 * @param {Job} letter
 */
function redriveButton(letters, letter) {
  const { sources } = letters;
  const queue = sources.find((name) => name === letter.dead_letter?.queue) ?? sources[0];
  async function redrive() {
    const target = withQuery(path`queues/${queue}/redrive`, { letter: positionOf(letter) });
    const { moved, skip_reason: reason } = await send("POST", target);
    notify(
      moved > 0 ? `Moved the job back into ${queue}.` : `The letter stays, because ${reason}.`,
    );
    await letters.onChange();
  }
  return queue && needingRedrive(button("Redrive", redrive, "small"), letters, queue);
}

/**
 * @param {Letters} letters
 * @param {Job[]} rows
 * @param {string} empty
 */
export function letterTable(letters, rows, empty) {
  const { name, onChange } = letters;
  /** @param {Job} letter */
  const actions = (letter) =>
    letter.state === "finished"
      ? badge("redriven or discarded", "muted")
      : [
          redriveButton(letters, letter),
          letter.dead_letter && editButton(name, letter, onChange),
          cancelButton(name, letter, onChange, "letter"),
        ];
  const list = table("Dead letters", rows, empty, [
    ["Letter", (letter) => jobLink(name, letter)],
    ["Cause", cause, "wrap"],
    ["Failed", failure],
    ["Key and value", content, "mono clip"],
    ["", actions, "actions"],
  ]);
  return h("div", { class: "records" }, list);
}

/** @param {Letters} letters */
export function redriveAllButton(letters) {
  const [first, ...others] = letters.sources;
  const control = button("Redrive all", () => redriveAll(letters));
  return first && needingRedrive(control, letters, others.length === 0 ? first : undefined);
}

/** @param {Letters} letters */
function redriveAll({ name, sources, onChange }) {
  const home = sources.length === 1 ? sources[0] : "a queue";
  const status = h(
    "p",
    { "aria-live": "polite" },
    `This moves all dead letters of ${home} from ${name} back into it, as new jobs. `,
    "Fix the cause first, or they will fail again.",
  );
  const fields = [status, sources.length > 1 && choice("Queue", "queue", sources)];
  ask({ title: "Redrive all", action: "Redrive" }, fields, async ({ queue = home }, closed) => {
    let moved = 0;
    let skipped = 0;
    let reason = "";
    let cursor = "";
    do {
      const step = await send("POST", withQuery(path`queues/${queue}/redrive`, { cursor }));
      moved += step.moved;
      skipped += step.skipped;
      reason = step.skip_reason ?? reason;
      cursor = step.next;
      update(status, `${plural(moved, "job")} so far…`);
    } while (cursor && !closed.aborted);
    const rest = skipped > 0 ? ` Skipped ${count(skipped)}; the last one because ${reason}.` : "";
    notify(`Moved ${plural(moved, "job")}.${rest}`);
    onChange();
  });
}
