// Dialogs that purge or delete a queue.

import { path, planDeletion, planPost, withQuery } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { h, hint, notify } from "./dom.js";
import { plural } from "./format.js";
import { checkbox } from "./forms.js";
import { dependentsWarning } from "./topic-changes.js";

/**
 * @param {number | null} number null if it is unknown
 * @param {string} noun
 */
const amount = (number, noun) => (number === null ? `all ${noun}s` : plural(number, noun));

/** @param {Queue} queue */
const nounOf = (queue) => (queue.dead_letter_queue === null ? "dead letter" : "unfinished job");

/**
 * @param {Queue} queue
 * @param {() => unknown} refresh
 */
export function purge(queue, refresh) {
  const fields =
    queue.dead_letter_queue !== null &&
    checkbox("Free the ids of removed jobs, so that they can be sent again", "free_ids");
  /** @param {Purge} purged */
  function done({ removed, freed_ids: freed, taken_ids: taken }) {
    const ids = [
      freed > 0 && ` Freed ${plural(freed, "id")}.`,
      taken > 0 && ` The queue keeps ${plural(taken, "id")} for the id window.`,
    ];
    notify(`Removed ${plural(removed, "job")}.${ids.filter(Boolean).join("")}`);
    refresh();
  }
  confirmPlan({ title: "Purge queue", action: "Purge queue" }, fields, async (values) => {
    /** @type {DryRun<Purge>} */
    const { effect, apply } = await planPost(withQuery(path`queues/${queue.name}/purge`, values));
    const jobs = `${effect.estimated ? "about " : ""}${plural(effect.removed, nounOf(queue))}`;
    const consequence =
      `This removes ${jobs} from ${queue.name}, ` + "including those that are held or delayed.";
    return { view: [h("p", {}, consequence), hint("Those that arrive later stay.")], apply, done };
  });
}

/** @param {Queue} queue */
export function remove(queue) {
  const { name } = queue;
  const hasLetters = queue.dead_letter_queue !== null;
  const labels = {
    title: `Delete ${name}`,
    action: "Delete queue",
    typed: { noun: "queue", name },
  };
  const fields = hasLetters && checkbox("Keep its dead letters", "keep", queue.dead !== 0);
  function done() {
    location.hash = "#/queues";
    notify(`Deleted ${name}.`);
  }
  confirmPlan(labels, fields, async ({ keep }) => {
    /** @type {DryRun<QueueDeletion>} */
    const { effect, apply } = await planDeletion(path`queues/${name}`, { keep_dead_letters: keep });
    const jobs = amount(effect.unfinished, nounOf(queue));
    const letters = hasLetters && !keep ? ` and ${amount(effect.dead, "dead letter")}` : "";
    const view = [
      h("p", {}, `This deletes the queue with ${jobs}${letters}. It cannot be undone.`),
      queue.schedules > 0 && h("p", {}, `It also deletes ${plural(queue.schedules, "schedule")}.`),
      dependentsWarning(effect.dead_letters_of),
    ];
    return { view, apply, done };
  });
}
