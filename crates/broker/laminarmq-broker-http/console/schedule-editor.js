// The dialog that adds or changes a schedule. It shows the next times before it saves.

import { path, send } from "./api.js";
import { confirmPlan } from "./confirm.js";
import { headerIn } from "./content.js";
import { h, hint, notify, pair } from "./dom.js";
import { BROWSER_ZONE, chosenZone, time } from "./format.js";
import { area, choice, controlOf, field } from "./forms.js";

/**
 * The largest first, with their seconds.
 * @type {Record<string, number>}
 */
const UNITS = { d: 86400, h: 3600, min: 60, s: 1 };
const UNIT_NAMES = [
  ["s", "seconds"],
  ["min", "minutes"],
  ["h", "hours"],
  ["d", "days"],
];
const KINDS = [
  ["cron", "by a cron expression"],
  ["every", "at an interval"],
];
const MISSED = [
  ["once", "send one job for all"],
  ["skip", "skip them"],
];
const OVERLAP = [
  ["skip", "skip the time"],
  ["allow", "send another job"],
];

/**
 * @param {string} queue
 * @param {string} name
 */
export const schedulePath = (queue, name) => path`queues/${queue}/schedules/${name}`;

/**
 * In the largest unit that needs no rounding.
 * @param {number} seconds
 * @returns {[amount: number, unit: string]}
 */
export function exactInterval(seconds) {
  const unit = Object.keys(UNITS).find((name) => seconds % UNITS[name] === 0) ?? "s";
  return [seconds / UNITS[unit], unit];
}

/**
 * Shows the fields of one kind of times. Those of the other are neither checked nor sent.
 * @param {Schedule | null} old
 */
function timingFields(old) {
  const [amount, unit] = old?.every ? exactInterval(old.every) : [undefined, "min"];
  const zone = old?.tz ?? (chosenZone.isUtc ? "UTC" : BROWSER_ZONE);
  const rows = {
    cron: pair(
      field("Minute, hour, day, month and weekday", "cron", {
        value: old?.cron ?? undefined,
        placeholder: "30 2 * * *",
        required: true,
      }),
      field("Time zone", "tz", { value: zone, required: true }),
    ),
    every: pair(
      field("Every", "every", { type: "number", step: "any", value: amount, required: true }),
      choice("Unit", "unit", UNIT_NAMES, unit),
    ),
  };
  const selector = choice("Send a job", "kind", KINDS, old?.every ? "every" : "cron");
  function reveal() {
    for (const [kind, row] of Object.entries(rows)) {
      row.hidden = controlOf(selector).value !== kind;
      for (const label of row.querySelectorAll("label")) controlOf(label).disabled = !!row.hidden;
    }
  }
  selector.addEventListener("input", reveal);
  reveal();
  return { selector, rows: Object.values(rows) };
}

/** @param {Values} values */
const timingIn = ({ kind, cron, tz, every, unit }) =>
  kind === "cron" ? { cron, tz } : { every: Number(every) * UNITS[unit] };

/**
 * A field changes line ends, so one that is untouched stands for the stored text.
 * @param {Schedule | null} old
 */
function jobFields(old) {
  const lines = Object.entries(old?.headers ?? {}).map(([name, text]) => `${name}=${text}`);
  const value = area("Value", "value", 3, old?.value ?? "");
  const headers = area("Headers, one name=value on each line", "headers", 2, lines.join("\n"));
  const untouched = { value: controlOf(value).value, headers: controlOf(headers).value };
  /** @param {string} text */
  function parseHeaders(text) {
    const typed = text.split("\n").filter((line) => line.trim());
    return Object.fromEntries(typed.map((line) => headerIn(line, true)));
  }
  /** @param {Values} values */
  const read = (values) => ({
    value: old && values.value === untouched.value ? old.value : values.value,
    headers:
      old && values.headers === untouched.headers ? old.headers : parseHeaders(values.headers),
  });
  return { fields: [value, headers], read };
}

/**
 * @param {string} queue
 * @param {Schedule | null} old null for a new one
 * @param {() => unknown} onChange
 */
export function editSchedule(queue, old, onChange) {
  const timing = timingFields(old);
  const job = jobFields(old);
  const fields = [
    pair(!old && field("Name", "name", { required: true }), timing.selector),
    timing.rows,
    job.fields,
    pair(
      choice("Times that an outage has missed", "missed", MISSED, old?.missed),
      choice("While the last job is unfinished", "overlap", OVERLAP, old?.overlap),
    ),
  ];
  /** @param {Schedule & {changed: boolean}} saved */
  function done({ name, changed }) {
    notify(changed ? `Saved the schedule ${name}.` : `The schedule ${name} is unchanged.`);
    onChange();
  }
  const title = old ? `Edit schedule ${old.name}` : "Add schedule";
  confirmPlan({ title, action: "Save", kind: "primary" }, fields, async (values) => {
    const { missed, overlap } = values;
    const name = old?.name ?? values.name.trim();
    const target = schedulePath(queue, name);
    const schedule = { ...timingIn(values), ...job.read(values), missed, overlap };
    /** @type {{next: number[], exists: boolean}} */
    const { next, exists } = await send("POST", `${target}/preview`, schedule);
    if (exists && !old) {
      throw new Error(`The schedule ${name} exists already. Use another name, or edit that one.`);
    }
    const times = next.map((due) => h("li", {}, time(due)));
    const view = [
      hint(old?.pause ? "It stays paused. Its next times would be:" : "Its next times:"),
      h("ul", {}, times),
    ];
    return { view: h("div", {}, view), apply: () => send("PUT", target, schedule), done };
  });
}
