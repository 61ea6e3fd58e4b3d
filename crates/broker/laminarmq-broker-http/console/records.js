// The records of a topic: pages, a search, and the live tail. The address has the query, so that it
// can be passed on.

import { isTemporary, path, withQuery } from "./api.js";
import { NUMBER_FORMS, headerIn } from "./content.js";
import {
  bar,
  button,
  card,
  frame,
  h,
  heading,
  hint,
  link,
  problem,
  sleep,
  stack,
  update,
  warning,
} from "./dom.js";
import { exportRecords } from "./export.js";
import { count, plural, time } from "./format.js";
import { checkbox, choice, controlOf, field, form } from "./forms.js";
import { importFile } from "./import.js";
import { needing } from "./permissions.js";
import {
  partitionChoice,
  partitionNumbers,
  positionFields,
  timeField,
  toInstant,
} from "./position.js";
import { Reading } from "./reading.js";
import { details, keyPreview, preview } from "./record.js";
import { writeRecord } from "./write.js";

const PAGE = 50;
const LIVE_ROWS = 200;
const LIVE_PAUSE_MS = 500;
const LIVE_DELAY_MS = 5000;
/** Beyond this many offsets, a live tail that fills its pages skips to the end. */
const LIVE_LAG_MAX = 10_000;

/** @type {[string, string?][]} */
const COLUMNS = [["Partition", "number"], ["Offset", "number"], ["Time"], ["Key"], ["Value"], [""]];
const KINDS = [
  ["end", "newest first"],
  ["live", "live"],
  ["start", "oldest first"],
  ["offset", "from an offset"],
  ["time", "from a time"],
];

/**
 * @typedef {object} View
 * @property {string} topic
 * @property {Values} values
 * @property {HTMLElement} body
 * @property {HTMLElement} status
 * @property {AbortSignal} signal
 * @property {() => unknown} onWritten
 */

/**
 * @param {Visit} visit
 * @param {Topic} topic
 */
export function recordsCard(visit, topic) {
  /** @type {Values} */
  const values = { kind: "end", ...Object.fromEntries(visit.query) };
  const isLive = values.kind === "live";
  const body = h("tbody", {});
  const status = h("div", { class: "stack", "aria-live": "polite" });
  const onWritten = () => isLive || visit.reload();
  const view = { topic: topic.name, values, body, status, signal: visit.signal, onWritten };
  (isLive ? follow : showPages)(view).catch((error) => update(status, problem(error)));
  const list = h("div", { class: "records" }, frame("Records", COLUMNS, body));
  /** @type {Right} */
  const right = ["Write", "topic", topic.name];
  const title = heading(
    "h2",
    "Records",
    needing(
      button("Import", () => importFile(topic.name, onWritten)),
      right,
    ),
    !isLive &&
      needing(
        button("Export", () => exportRecords(topic.name, values)),
        ["Read", "topic", topic.name],
      ),
    needing(
      button("Write record", () => writeRecord(topic.name, onWritten), "primary"),
      right,
    ),
  );
  return card(title, searchForm(visit, topic, values), isLive ? [status, list] : [list, status]);
}

/**
 * @param {Visit} visit
 * @param {Topic} topic
 * @param {Values} values
 */
function searchForm({ reload }, topic, values) {
  const isLive = values.kind === "live";
  // The address of a live tail also has the position to which the view returns.
  const paused = { back: values.back, offset: values.offset, time: values.time };

  /** @param {Values} chosen */
  function go(chosen) {
    const before = location.hash;
    const wanted = isLive && chosen.kind === "live" ? { ...chosen, ...paused } : chosen;
    location.hash = withQuery(path`#/topics/${topic.name}`, {
      ...wanted,
      header: wanted.header && headerIn(wanted.header, false).join("="),
      time: toInstant(wanted.time, values.time),
      until: toInstant(wanted.until, values.until),
    });
    if (location.hash === before) reload();
  }

  function toggleTail() {
    const typed = /** @type {Values} */ (Object.fromEntries(new FormData(element)));
    if (typed.kind === "live" && isLive) {
      return go({ ...typed, ...paused, kind: paused.back ?? "end", back: "" });
    }
    const lacksPosition = typed.offset === "" || typed.time === "";
    const back = lacksPosition || typed.kind === "live" ? "end" : typed.kind;
    go(isLive ? { ...typed, kind: back } : { ...typed, kind: "live", back });
  }

  const usual = bar(
    positionFields("Show", KINDS, values),
    partitionChoice(partitionNumbers(topic), values.partition),
    field("Text", "text", {
      type: "search",
      value: values.text,
      placeholder: "in key, value or headers",
    }),
    field("Key", "key", { value: values.key, placeholder: "as it is shown" }),
    checkbox("Ignore case", "ignore_case", values.ignore_case === "true"),
    h("button", {}, "Search"),
    isLive
      ? button("Stop tail", toggleTail)
      : needing(button("Live tail", toggleTail), ["Read", "topic", topic.name]),
  );
  const element = form("stack tight", [usual, moreFilters(values)], null, go);
  return element;
}

/** @param {Values} values */
function moreFilters(values) {
  const fields = [
    field("Field", "field", { value: values.field, placeholder: "customer.id=7" }),
    field("Header", "header", { value: values.header, placeholder: "source=web" }),
    timeField("Stop at", "until", values.until),
    choice(
      "Each key is",
      "keys",
      [["", "detected"], ["bytes", "text or bytes"], ...NUMBER_FORMS],
      values.keys,
    ),
    choice(
      "Transactions",
      "isolation",
      [
        ["", "only committed"],
        ["read_uncommitted", "also open and aborted"],
      ],
      values.isolation,
    ),
  ];
  const open = fields.some((label) => controlOf(label).value !== "");
  return h("details", { open }, h("summary", {}, "More filters"), bar(fields));
}

/**
 * @param {View} view
 * @param {LogRecord} record
 */
function row({ topic, values, onWritten }, record) {
  const address = path`#/topics/${topic}/records/${record.partition}/${record.offset}`;
  const more = h("tr", {});
  const toggle = button("Details", toggleDetails, "small");
  toggle.ariaExpanded = "false";
  const element = h(
    "tr",
    {},
    h("td", { class: "number" }, record.partition),
    h(
      "td",
      { class: "number" },
      link(withQuery(address, { isolation: values.isolation }), record.offset),
    ),
    h("td", { class: "muted" }, time(record.timestamp)),
    h("td", { class: "mono clip" }, keyPreview(record, values.keys)),
    h("td", { class: "mono clip wide" }, preview(record)),
    h("td", {}, toggle),
  );
  function toggleDetails() {
    toggle.ariaExpanded = String(!more.isConnected);
    if (more.isConnected) return more.remove();
    const content = details(topic, record, onWritten);
    update(more, h("td", { colspan: COLUMNS.length, class: "wrap" }, content));
    element.after(more);
  }
  return element;
}

/** @param {View} view */
async function showPages(view) {
  const reading = new Reading(view.topic, view.values);
  const gaps = stack();
  let found = 0;

  async function readMore() {
    const stopping = new AbortController();
    const signal = AbortSignal.any([view.signal, stopping.signal]);
    const state = hint("Reading…");
    const progress = h("progress", { "aria-label": "Searched" });
    update(
      view.status,
      bar(
        progress,
        state,
        button("Stop", () => stopping.abort(), "small"),
      ),
    );
    const wanted = found + PAGE;
    try {
      do {
        const records = await reading.next(wanted - found, signal);
        view.body.append(...records.map((record) => row(view, record)));
        found += records.length;
        progress.value = reading.progress;
        update(state, `Reading… ${count(found)} found, ${count(reading.remaining)} offsets left.`);
      } while (found < wanted && reading.remaining > 0);
      showResult(null);
    } catch (error) {
      showResult(signal.aborted ? hint("Stopped.") : problem(error));
    }
  }

  /** @param {Child} interruption */
  function showResult(interruption) {
    const isComplete = reading.remaining === 0 && reading.gaps.length === 0;
    const summary = hint(plural(found, "record"), isComplete ? "; there are no more." : " so far.");
    update(gaps, reading.gaps.map(warning));
    view.body.closest(".records")?.before(gaps);
    update(
      view.status,
      bar(interruption, summary, reading.remaining > 0 && button("Read more", readMore, "small")),
    );
  }

  await readMore();
}

/** @param {View} view */
async function follow(view) {
  const { topic, values, body, status, signal } = view;
  let reading = new Reading(topic, values, { offset: "-10" });
  let isPaused = false;
  let hasSkipped = false;
  const state = hint();
  const gaps = warning("");
  const toggle = button("Pause", togglePause, "small");
  update(status, bar(toggle, state), gaps);

  function togglePause() {
    isPaused = !isPaused;
    update(toggle, isPaused ? "Resume" : "Pause");
    update(state, isPaused && "Paused. It resumes with the next record.");
  }

  async function poll() {
    const delay = setTimeout(() => setText(state, "Waiting for the broker…"), LIVE_DELAY_MS);
    const records = await reading.next(LIVE_ROWS, signal).finally(() => clearTimeout(delay));
    while (isPaused && !signal.aborted) await sleep(LIVE_PAUSE_MS);
    body.prepend(...records.reverse().map((record) => row(view, record)));
    while (body.children.length > LIVE_ROWS) body.lastElementChild?.remove();
    setText(state, `Live. New records appear at the top; the last ${LIVE_ROWS} stay.`);
    const skipped = hasSkipped ? ["Records came too fast, so some were skipped."] : [];
    const isBehind = records.length === LIVE_ROWS && reading.remaining > 0;
    const behind = isBehind ? ["The tail is behind the newest records."] : [];
    setText(gaps, [...reading.gaps, ...skipped, ...behind].join(" "));
    if (isBehind && reading.remaining > LIVE_LAG_MAX) {
      reading = new Reading(topic, values);
      hasSkipped = true;
    }
  }

  while (!signal.aborted) {
    await poll().catch((error) => {
      if (!isTemporary(error)) throw error;
      setText(state, "Connecting again…");
    });
    await sleep(LIVE_PAUSE_MS);
  }
}

/**
 * A screen reader announces each change, also to the same text.
 * @param {Element} element
 * @param {string} text
 */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}
