// The records of a topic: pages, a search, and the live tail. The address has the query, so that it can be passed on.

import { Problem, events, get, path, send, withQuery } from "./api.js";
import { ask, button, card, choice, field, form, frame, h, notify, problem, update } from "./dom.js";
import { plural, time } from "./format.js";
import { partitionChoice, position } from "./position.js";
import { details, keyOf, preview } from "./record.js";

const PAGE = 50;
/** A search stops after this many pages without a full result, and offers to go on. */
const SCANS_MAX = 20;
const LIVE_ROWS = 200;
/** The live tail reads no more often, so that a busy topic cannot freeze the page. */
const LIVE_PAUSE_MS = 100;
const RECONNECT_MS = 1000;

/** @type {[string, string?][]} */
const COLUMNS = [["Partition", "number"], ["Offset", "number"], ["Time"], ["Key"], ["Value"], [""]];

/** @param {number} milliseconds */
const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** @param {string} topic @param {LogRecord} record */
function row(topic, record) {
  const more = h("tr", {});
  const toggle = h("button", { type: "button", class: "small", "aria-expanded": "false" }, "Details");
  const element = h("tr", {},
    h("td", { class: "number" }, record.partition),
    h("td", { class: "number" }, h("a", { href: path`#/topics/${topic}/records/${record.partition}/${record.offset}` }, record.offset)),
    h("td", { class: "muted" }, time(record.timestamp)),
    h("td", { class: "mono clip" }, preview(keyOf(record))),
    h("td", { class: "mono clip wide" }, preview(record)),
    h("td", {}, toggle));
  toggle.addEventListener("click", () => {
    toggle.ariaExpanded = String(!more.isConnected);
    if (more.isConnected) return more.remove();
    update(more, h("td", { colspan: COLUMNS.length, class: "wrap" }, details(topic, record)));
    element.after(more);
  });
  return element;
}

/** @param {Visit} visit @param {Topic} topic */
export function records({ query, signal }, topic) {
  const values = { kind: "end", ...Object.fromEntries(query) };
  const [body, status] = [h("tbody", {}), h("div", { class: "bar", "aria-live": "polite" })];
  const view = { topic: topic.name, target: target(topic.name, values), body, status, signal };
  if (values.kind === "live") follow(view);
  else pages(view, values.kind === "end" ? { order: "newest" } : { offset: position(values) });
  const list = h("div", { class: "records" }, frame("Records", COLUMNS, body));
  return card(toolbar(topic, values), values.kind === "live" ? [status, list] : [list, status]);
}

/** @typedef {{topic: string, target: (query: Query) => string, body: HTMLElement, status: HTMLElement, signal: AbortSignal}} View */

/** @param {string} topic @param {Values} values @returns {(query: Query) => string} */
const target = (topic, { partition, key, text: contains }) => (query) => withQuery(path`topics/${topic}/records`, { partition, key, contains, decode: "true", ...query });

/** @param {Topic} topic @param {Values} values */
function toolbar(topic, values) {
  const kinds = [["end", "newest first"], ["live", "live"], ["start", "oldest first"], ["offset", "from an offset"], ["time", "from a time"]];
  const kind = choice("Show", "kind", kinds, values.kind);
  const offset = field("Offset", "offset", { type: "number", min: 0, value: values.offset });
  const since = field("Time", "time", { type: "datetime-local", step: 1, value: values.time });
  const reveal = (/** @type {string | undefined} */ chosen) => ([offset.hidden, since.hidden] = [chosen !== "offset", chosen !== "time"]);
  kind.addEventListener("change", () => reveal(kind.querySelector("select")?.value));
  reveal(values.kind);
  const fields = [
    kind, offset, since, partitionChoice(topic, values.partition),
    field("Text", "text", { type: "search", value: values.text, placeholder: "in key, value or headers" }),
    field("Key", "key", { value: values.key, placeholder: "exactly" }),
  ];
  const go = (/** @type {Values} */ chosen) => {
    const hash = withQuery(path`#/topics/${topic.name}`, chosen);
    if (location.hash === hash) dispatchEvent(new Event("hashchange"));
    else location.hash = hash;
  };
  const tail = values.kind !== "live" && button("Live tail", () => go({ ...values, kind: "live" }));
  return form("bar", fields, [h("button", {}, "Search"), tail, button("Write record", () => write(topic, values.kind === "live"), "primary")], go);
}

/** @param {View} view @param {Query} start */
function pages({ topic, target, body, status, signal }, start) {
  let [cursor, found] = ["", 0];
  async function more() {
    update(status, h("p", { class: "muted" }, "Reading…"));
    let isAtEnd = false;
    try {
      for (let [scans, wanted] = [0, found + PAGE]; scans < SCANS_MAX && found < wanted && !isAtEnd; scans++) {
        /** @type {RecordPage} */
        const page = await get(target({ ...start, cursor, limit: wanted - found }), signal);
        body.append(...page.records.map((it) => row(topic, it)));
        [cursor, found, isAtEnd] = [page.cursor, found + page.records.length, page.end];
      }
      update(status, h("p", { class: "muted grow" }, plural(found, "record"), isAtEnd ? "; there are no more." : " so far."), !isAtEnd && button("Read more", more, "small"));
    } catch (error) {
      update(status, problem(error));
    }
  }
  more();
}

/** @param {View} view */
function follow({ topic, target, body, status, signal }) {
  let [cursor, pausing] = ["", new AbortController()];
  const [state, toggle] = [h("p", { class: "muted grow" }), button("Pause", () => (pausing.signal.aborted ? run() : pause()), "small")];
  function pause() {
    pausing.abort();
    update(toggle, "Resume");
    update(state, "Paused. It resumes with the next record.");
  }
  /** @param {AbortSignal} until */
  async function read(until) {
    for await (const batch of events(target({ offset: "-10", cursor }), until)) {
      if (until.aborted) return;
      update(state, `Live. New records appear at the top; the last ${LIVE_ROWS} stay.`);
      const rows = batch.filter((it) => it.data && !it.event).slice(-LIVE_ROWS);
      body.prepend(...rows.reverse().map((it) => row(topic, JSON.parse(it.data))));
      while (body.children.length > LIVE_ROWS) body.lastElementChild?.remove();
      cursor = batch.findLast((it) => it.id)?.id ?? cursor;
      const failure = JSON.parse(batch.find((it) => it.event)?.data ?? "null");
      if (failure) throw new Problem(failure.status, failure.detail);
      await sleep(LIVE_PAUSE_MS);
    }
  }
  async function run() {
    pausing = new AbortController();
    const until = AbortSignal.any([signal, pausing.signal]);
    update(toggle, "Pause");
    while (!until.aborted) {
      const error = await read(until).catch((it) => it);
      if (until.aborted) return;
      if (error instanceof Problem && error.status >= 400 && error.status < 500) return update(status, problem(error));
      update(state, "Connecting again…");
      await sleep(RECONNECT_MS);
    }
  }
  update(status, state, toggle);
  run();
}

/** @param {Topic} topic @param {boolean} isLive */
function write(topic, isLive) {
  const area = (/** @type {string} */ label, /** @type {string} */ name, /** @type {number} */ rows) => h("label", {}, label, h("textarea", { name, rows, spellcheck: "false" }));
  ask(`Write to ${topic.name}`, "Write", [
    field("Key", "key", { placeholder: "none" }),
    area("Value", "value", 7),
    area("Headers, one name=value on each line", "headers", 2),
    choice("Partition", "partition", [["", "by the key"], ...topic.partition_states.map((it) => String(it.partition))]),
  ], async ({ key, value, headers, partition }) => {
    const pairs = headers.split(/\r?\n/).filter((it) => it.trim()).map((it) => it.split("="));
    const line = { key: key || null, value, headers: pairs.map(([name, ...rest]) => ({ key: name.trim(), value: rest.join("=") })) };
    const [place] = (await send("POST", withQuery(path`topics/${topic.name}/records`, { partition }), line, "application/jsonl")).records;
    notify(`Written to partition ${place.partition} at offset ${place.offset}.`);
    if (!isLive) dispatchEvent(new Event("hashchange"));
  });
}
