// The backup and its restore points.

import { get, hasStatus, send, withQuery } from "./api.js";
import {
  badge,
  bar,
  button,
  card,
  facts,
  h,
  heading,
  hint,
  messageOf,
  notify,
  problem,
  table,
  update,
  warning,
} from "./dom.js";
import { bytes, count, duration, time } from "./format.js";
import { live } from "./live.js";
import { worded } from "./messages.js";
import { needing } from "./permissions.js";
import { restoreList, restoreTopic } from "./restore.js";
import { asBlocksOnPhones } from "./traits.js";
import { withUnit } from "./units.js";

/** The number of deleted topics that a row shows before it is unfolded. */
const DELETED_SHOWN_MAX = 3;

/** @type {Record<StoredPoint["state"], "good" | "bad">} */
const STATE_COLORS = { complete: "good", partial: "bad", damaged: "bad" };

/** @param {Visit} visit */
export function backupsPage({ root, signal }) {
  const restores = restoreList(signal);
  /** @param {Values} values */
  const restore = (values) => restoreTopic(values, restores.refresh);
  const points = pointList(signal, restore);
  const failure = problem("");
  const actions = bar(
    needing(
      button("Restore a topic", () => restore({})),
      ["Alter", "cluster"],
    ),
    backUpButton(signal, failure, () => status.refresh()),
  );
  actions.hidden = true;
  const status = live(
    signal,
    () => get("backup", signal),
    (/** @type {BackupStatus} */ state) => {
      actions.hidden = !state.backup;
      points.follow(state);
      return [verdict(state), !state.backup && introduction()];
    },
  );
  update(root, heading("h1", "Backups", actions), failure, status, restores, points.element);
}

/**
 * @param {AbortSignal} signal
 * @param {HTMLElement} failure gets the error, which is too long for a notice
 * @param {() => unknown} onEnd
 */
function backUpButton(signal, failure, onEnd) {
  const label = "Back up now";
  const control = button(label, backUp, "primary");
  async function backUp() {
    control.disabled = true;
    update(control, "Backing up…");
    update(failure);
    await writePoint(signal).catch((error) => {
      // The state of the backup has the cause of a failed point.
      if (hasStatus(error, 409)) notify("No complete restore point was written.");
      else update(failure, messageOf(error));
    });
    control.disabled = false;
    update(control, label);
    onEnd();
  }
  return needing(control, ["Alter", "cluster"]);
}

/**
 * The upload continues if the user leaves the page.
 * @param {AbortSignal} signal
 */
async function writePoint(signal) {
  let ticket = "";
  while (!signal.aborted) {
    const written = await send("POST", withQuery("backup/points", { ticket }));
    if (written.point) return notify(`Wrote restore point ${written.point.point}.`);
    ticket = written.ticket;
  }
}

const introduction = () =>
  card(
    "This cluster has no backup",
    h(
      "p",
      {},
      "Replicas protect against the loss of a node, but a deletion reaches all of them. A backup ",
      "writes a restore point every minute to a bucket or a directory, and keeps it for seven ",
      "days. From a point, you can restore one topic or the whole cluster.",
    ),
    h("p", {}, "To turn it on, restart each node with one of these flags:"),
    h("pre", {}, "--backup s3://BUCKET/PREFIX\n--backup file:///DIRECTORY"),
    h(
      "p",
      {},
      "The bucket or the directory must exist, and all nodes must share it. A secured broker also ",
      ["needs ", h("code", {}, "--backup-key-file"), ". This command tests a store first:"],
    ),
    h("pre", {}, "laminarmq backup check --from s3://BUCKET/PREFIX"),
  );

/**
 * An error becomes a problem of the cluster only when it lasts. This page shows it at once.
 * @param {BackupStatus} state
 */
function troubles({ problems, backup }) {
  const error = backup?.last_error;
  if (!error || problems.some((found) => found.summary.includes(error))) return problems;
  const failed = {
    summary: `The last attempt has written no complete point: ${error}.`,
    next_step: "Resolve that. The cluster tries again by itself, or at once with “Back up now”.",
  };
  return [failed, ...problems];
}

/** @param {BackupStatus} state */
function verdict(state) {
  const { backup } = state;
  const items = troubles(state).map((found) =>
    h("li", {}, h("p", { class: "bad" }, worded(found.summary)), hint(worded(found.next_step))),
  );
  const notes = warnings(state).map(warning);
  if (!backup && items.length === 0) return notes;
  const works = backup?.age_ms === null ? "No complete point is known yet" : "The backup works";
  return h(
    "section",
    { class: `card ${items.length > 0 ? "unhealthy" : "healthy"}` },
    items.length > 0
      ? [h("h2", { class: "bad" }, "The backup is failing"), h("ul", {}, items)]
      : h("h2", { class: backup?.age_ms !== null && "good" }, works),
    notes,
    backup && details(backup),
  );
}

/** @param {BackupStatus} state */
function warnings({ backup, reminders, silent_nodes, unfinished_restores, suspended_topics }) {
  /**
   * The list of restores has these topics, with their buttons.
   * @type {Record<string, SomeTopics | undefined>}
   */
  const listed = { unfinished_restore: unfinished_restores, suspended_expiry: suspended_topics };
  const texts = [
    ...silent_nodes.map(
      (node) => `Node ${node} does not respond, so this is what the other nodes know.`,
    ),
    ...reminders
      .filter((found) => !listed[found.kind]?.names.length)
      .map((found) => `${worded(found.summary)} ${worded(found.next_step)}`),
  ];
  if (backup?.unprotected) {
    const { from_ms, to_ms } = backup.unprotected;
    texts.push(
      `Between ${time(from_ms)} and ${time(to_ms)}, records were deleted that no point has.`,
    );
  }
  if (backup?.excluded_topics.count) {
    const names = namesOf(backup.excluded_topics);
    texts.push(`These topics are not backed up, because they have backup.enable=false: ${names}.`);
  }
  return texts;
}

/** @param {SomeTopics} topics */
function namesOf({ count: total, names }) {
  if (names.length === 0) return `${count(total)} that this user may not describe`;
  const others = total - names.length;
  return names.join(", ") + (others > 0 ? ` and ${count(others)} more` : "");
}

/** @param {number} milliseconds */
const period = (milliseconds) => withUnit("period.ms", String(milliseconds));

/** @param {BackupDetails} backup */
const details = (backup) => [
  facts({
    "Last complete point":
      backup.age_ms === null ? "none" : `${duration(backup.age_ms / 1000)} ago`,
    "Stored size": backup.stored_bytes === null ? "not measured yet" : bytes(backup.stored_bytes),
    ...(backup.tier_bytes > 0 && { "In tiered storage": bytes(backup.tier_bytes) }),
    Interval: period(backup.interval_ms),
    Retention: backup.retention_ms === null ? "until pruned" : period(backup.retention_ms),
    Encryption: backup.encrypted ? "on" : "off",
  }),
  hint(
    ["The store is ", h("code", {}, backup.location)],
    backup.history && [", and the history of this cluster is ", h("code", {}, backup.history)],
    ". The size is measured when points expire, at least every six hours.",
  ),
];

/**
 * Each page costs requests to the store, so it is loaded again only when the backup has changed.
 * @param {AbortSignal} signal
 * @param {(values: Values) => unknown} restore
 */
function pointList(signal, restore) {
  const element = h("div", { hidden: true });
  /**
   * The `next` of each earlier page.
   * @type {number[]}
   */
  let earlier = [];
  let version = "";
  /** @type {{key: string, page: StoredPoints} | undefined} */
  let loaded;
  /** @type {ReturnType<typeof live> | undefined} */
  let list;

  async function load() {
    const before = earlier.at(-1);
    const key = String(before ?? version);
    if (loaded?.key === key) return loaded.page;
    const page = await get(withQuery("backup/points", { before }), signal);
    loaded = { key, page };
    return page;
  }

  /** @param {number[]} pages */
  function turnTo(pages) {
    earlier = pages;
    list?.refresh();
  }

  /** @param {StoredPoints} page */
  const show = ({ points, next }) => [
    pointTable(points, restore),
    bar(
      earlier.length > 0 && button("Newer", () => turnTo(earlier.slice(0, -1))),
      next !== null && button("Older", () => turnTo([...earlier, next])),
    ),
  ];

  /** @param {BackupStatus} state */
  function follow({ backup, problems }) {
    element.hidden = !backup;
    const previous = version;
    version = JSON.stringify([backup?.history, backup?.last_point, problems.length]);
    // After a denial, no page is loaded, and each further request would be audited.
    if (loaded && version !== previous) list?.refresh();
    if (list || !backup) return;
    list = live(signal, load, show);
    update(element, card("Restore points", list));
  }

  return { element, follow };
}

/**
 * @param {StoredPoint[]} points
 * @param {(values: Values) => unknown} restore
 */
function pointTable(points, restore) {
  /** @param {StoredPoint} row */
  const restoreButton = ({ point, state, time_ms }) =>
    time_ms !== null &&
    needing(
      button(
        "Restore",
        () =>
          restore({ kind: "point", point: String(point), allow_partial: `${state === "partial"}` }),
        "small",
      ),
      ["Alter", "cluster"],
    );
  const rows = asBlocksOnPhones(
    table("Restore points", points, "There is no restore point yet.", [
      ["Point", (row) => row.point],
      ["State", stateBadges],
      ["Time", (row) => (row.time_ms === null ? count(null) : time(row.time_ms))],
      ["Size", (row) => bytes(row.bytes), "number"],
      ["Deleted topics", (row) => deletedTopics(row, restore), "wrap"],
      ["", restoreButton, "actions"],
    ]),
  );
  // On a phone, each cell is shown with its title.
  for (const cell of rows.querySelectorAll("td:empty, .actions"))
    cell.removeAttribute("data-title");
  const damages = points.filter((row) => row.damage);
  return [
    damages.length > 0 && problem(`Point ${damages[0].point} is damaged: ${damages[0].damage}.`),
    rows,
    points.some((row) => row.state === "partial") &&
      hint("In a partial point, some partitions are older than its time, or missing."),
    points.length > 0 &&
      hint("The size is that of a restore of all topics. Points share most of their objects."),
  ];
}

/** @param {StoredPoint} row */
const stateBadges = ({ state, kept }) => [
  badge(state, STATE_COLORS[state]),
  kept && [" ", badge("kept", "muted")],
];

/**
 * A point lacks the topics that it names, so each is restored from the point before it.
 * @param {StoredPoint} row
 * @param {(values: Values) => unknown} restore
 */
function deletedTopics({ deleted_topics: names, point }, restore) {
  if (names.length === 0) return null;
  const buttons = names.map((source) =>
    needing(
      button(
        `Restore ${source}`,
        () => restore({ source, kind: "point", point: String(point - 1) }),
        "small",
      ),
      ["Alter", "cluster"],
    ),
  );
  if (names.length <= DELETED_SHOWN_MAX) return bar(buttons);
  return h("details", {}, h("summary", {}, `${count(names.length)} topics`), bar(buttons));
}
