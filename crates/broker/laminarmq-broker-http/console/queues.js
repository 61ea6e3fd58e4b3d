// The list of queues.

import { get, path, send, withQuery } from "./api.js";
import { badge, button, h, heading, hint, link, pair, table, update } from "./dom.js";
import { count, duration } from "./format.js";
import { ask, choice, field } from "./forms.js";
import { searchable } from "./live.js";
import { worded } from "./messages.js";
import { needing, noneYet } from "./permissions.js";
import { asBlocksOnPhones, mirrorStateName } from "./traits.js";

/** @type {Column<JobCounts>[]} */
export const COUNT_COLUMNS = [
  ["Ready", (row) => count(row.ready), "number"],
  ["Held", (row) => count(row.held), "number"],
  ["Delayed", (row) => count(row.delayed), "number"],
];

/** @param {Queue} queue */
export const oldestAge = ({ oldest_age: age }) => (age === null ? count(null) : duration(age));

/** @param {Queue} queue */
function status(queue) {
  const { problems, paused, estimated, mirrored, mirror, partition_states: states } = queue;
  const lacksLeader = states.some((state) => state.start_offset === null);
  /** @type {Child[]} */
  const badges = [
    lacksLeader && badge("No leader", "bad"),
    !lacksLeader && problems.length > 0 && badge("Problem", "bad"),
    paused && badge("Paused", "bad"),
    mirror?.healthy === false
      ? badge(`Mirror ${mirrorStateName(mirror)}`, "bad")
      : mirrored && badge("Mirror", "muted"),
    deadCount(queue) ? badge("Dead letters", "bad") : false,
    !lacksLeader && deadCount(queue) === null && badge("Dead letters unknown", "muted"),
    estimated && badge("Estimated", "muted"),
  ];
  const shown = badges.some(Boolean) ? badges : badge("OK", "good");
  return [h("span", { class: "badges" }, shown), problems.length > 0 && hint(worded(problems[0]))];
}

/**
 * The jobs of a queue of dead letters are its dead letters.
 * @param {Queue} queue
 */
export const deadCount = (queue) =>
  queue.dead_letter_queue === null ? unfinishedCount(queue) : queue.dead;

/** @param {JobCounts} counts */
export const unfinishedCount = ({ ready, held, delayed, failed }) =>
  ready === null ? null : ready + (held ?? 0) + (delayed ?? 0) + (failed ?? 0);

/** @param {Visit} visit */
export function queuesPage(visit) {
  /** @type {(query: Query) => Promise<{queues: Queue[], next: string | null}>} */
  const load = (query) => get(withQuery("queues", query), visit.signal);
  const none = `${noneYet("queues")} A queue gives each job to one worker, and retries it.`;
  const list = searchable(visit, "Search queues", load, (page, search) =>
    asBlocksOnPhones(
      table("Queues", page.queues, search ? "No queue has such a name." : none, [
        ["Name", ({ name }) => link(path`#/queues/${name}`, name), "wrap"],
        ["Status", status, "wrap"],
        ...COUNT_COLUMNS,
        ["Dead", (queue) => count(deadCount(queue)), "number"],
        ["Oldest", oldestAge, "number"],
      ]),
    ),
  );
  const creation = needing(button("Create queue", create, "primary"), ["Create", "topic"]);
  update(visit.root, heading("h1", "Queues", creation), list);
}

function create() {
  const number = { type: "number", min: 1, placeholder: "default" };
  const fields = [
    field("Name", "name", { required: true }),
    pair(
      field("Deliveries of a job", "max_deliveries", { ...number, placeholder: 5 }),
      field("Backoff in seconds", "backoff", { ...number, min: 0, step: "any", placeholder: 1 }),
    ),
    field("Lease in seconds", "lease", { ...number, placeholder: 30 }),
    choice("Jobs with the same key", "order", [
      ["none", "may run at the same time"],
      ["key", "run one after another"],
    ]),
    pair(
      field("Partitions", "partitions", number),
      field("Replicas", "replication_factor", number),
    ),
  ];
  ask({ title: "Create queue", action: "Create" }, fields, async ({ name, order, ...typed }) => {
    const given = Object.entries(typed).filter(([, text]) => text !== "");
    const numbers = Object.fromEntries(given.map(([option, text]) => [option, Number(text)]));
    await send("POST", "queues", { name: name.trim(), order, ...numbers });
    location.hash = path`#/queues/${name.trim()}`;
  });
}
