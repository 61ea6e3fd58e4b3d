// A line chart with axes. A missing sample is a gap.

import { card, facts, h, update } from "./dom.js";
import { bytes, count, localTime, short, zone } from "./format.js";

/** The plot has these coordinates in both directions, and is stretched to its box. */
const SIZE = 100;
const STEPS_MAX = 4;
const MINUTE_MS = 60000;
/** The distances between the labels of the time axis. Each is a multiple of the first. */
const TIME_STEPS_MINUTES = [5, 15, 60, 120, 360];

/** @type {Record<string, ChartUnit>} */
export const UNITS = {
  count: { format: (value) => count(Math.round(value)), tick: short, base: 1000 },
  rate: { format: rate, tick: (value) => `${short(value)}/s`, base: 1000 },
  bytes: { format: bytes, tick: bytes, base: 1024 },
  byteRate: { format: byteRate, tick: byteRate, base: 1024 },
};

/** @param {number} value */
function rate(value) {
  return value > 0 && value < 0.05 ? "<0.1/s" : `${short(value)}/s`;
}

/** @param {number} value */
function byteRate(value) {
  return `${bytes(value)}/s`;
}

/**
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Element | string)[]} children
 */
function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, String(value)));
  element.append(...children);
  return element;
}

/**
 * Round values from 0 to at least the peak.
 * @param {number} peak
 * @param {number} base the factor between two units
 */
function valueTicks(peak, base) {
  const least = Math.max(peak / STEPS_MAX, 1);
  const unit = base ** Math.floor(Math.log(least) / Math.log(base));
  const factors = [1, 2, 5, 10, 20, 50, 100, 200, base / 2];
  const step = unit * (factors.find((factor) => factor * unit >= least) ?? base);
  return Array.from({ length: Math.ceil(Math.max(peak / step, 1)) + 1 }, (_, at) => at * step);
}

/** @param {number} time */
const clock = (time) => localTime(time).slice(11, 16);

/**
 * The times that are round in the chosen zone.
 * @param {Period} period
 */
function timeTicks({ from, to }) {
  const fits = (/** @type {number} */ minutes) => to - from <= STEPS_MAX * minutes * MINUTE_MS;
  const step = TIME_STEPS_MINUTES.find(fits) ?? Math.max(...TIME_STEPS_MINUTES);
  const least = TIME_STEPS_MINUTES[0] * MINUTE_MS;
  const ticks = [];
  for (let time = Math.ceil(from / least) * least; time <= to; time += least) {
    const [hours, minutes] = clock(time).split(":").map(Number);
    if ((hours * 60 + minutes) % step === 0) ticks.push(time);
  }
  return ticks;
}

/**
 * Divides the samples with a value into runs without a gap. Partial samples have runs of their own.
 * @param {Recording} history
 * @param {string} field
 */
function runs({ samples, interval_ms: interval }, field) {
  /** @type {Sample[][]} */
  const found = [];
  for (const sample of samples.filter((one) => valueOf(one, field) !== null)) {
    const run = found.at(-1) ?? [];
    const last = run.at(-1);
    if (last?.time === sample.time - interval && last.is_partial === sample.is_partial)
      run.push(sample);
    else found.push([sample]);
  }
  return found;
}

/**
 * @param {Sample | undefined} sample
 * @param {string} field
 */
function valueOf(sample, field) {
  const value = sample?.[field];
  return typeof value === "number" ? value : null;
}

/**
 * @param {Recording} history
 * @param {ChartLayout} layout
 */
function plot(history, { title, lines, unit }) {
  const fields = Object.values(lines);
  const values = fields.flatMap((field) => history.samples.map((one) => valueOf(one, field) ?? 0));
  const peak = Math.max(0, ...values);
  const ticks = valueTicks(peak, unit.base);
  /** @param {number} time */
  const x = (time) => (SIZE * (time - history.from)) / (history.to - history.from);
  /** @param {number} value */
  const y = (value) => SIZE * (1 - value / ticks[ticks.length - 1]);
  const valueAxis = ticks.flatMap((value) => [
    svg("line", { x2: "100%", y1: `${y(value)}%`, y2: `${y(value)}%` }),
    svg("text", { class: "value", x: -8, y: `${y(value)}%` }, unit.tick(value)),
  ]);
  const timeAxis = timeTicks(history).flatMap((time) => [
    svg("line", { x1: `${x(time)}%`, x2: `${x(time)}%`, y2: "100%" }),
    svg("text", { class: "time", x: `${x(time)}%`, y: "100%", dy: 17 }, clock(time)),
  ]);
  const paths = fields.flatMap((field, number) =>
    runs(history, field).map((run) => {
      const points = run.map((sample) => `${x(sample.time)},${y(valueOf(sample, field) ?? 0)}`);
      const kind = run[0].is_partial ? " partial" : "";
      // The end of length 0 makes a single sample visible.
      return svg("path", { class: `series-${number}${kind}`, d: `M${points.join("L")}h0` });
    }),
  );
  return svg(
    "svg",
    { class: "chart", role: "img", "aria-label": `${title}: at most ${unit.format(peak)}` },
    ...valueAxis,
    ...timeAxis,
    svg("svg", { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none" }, ...paths),
  );
}

/**
 * The legend has the latest values, or those under the pointer.
 * @param {Recording} history
 * @param {ChartLayout} layout
 */
export function chart(history, layout) {
  const { from, to, interval_ms: interval, samples } = history;
  const [picture, legend, moment] = [plot(history, layout), h("div", {}), h("span", {})];
  const cursor = svg("line", { class: "cursor", y2: "100%" });

  /** @param {number} time */
  function show(time) {
    const sample = samples.find((one) => one.time === time);
    const values = Object.entries(layout.lines).map(([name, field], number) => {
      const value = valueOf(sample, field);
      const text = value === null ? "–" : layout.unit.format(value);
      return [name, h("span", { class: `key series-${number}` }, text)];
    });
    update(legend, facts(Object.fromEntries(values)));
    update(moment, `${localTime(time).slice(11, 19)} ${zone(time)}`);
  }

  /** @param {PointerEvent} event */
  function point({ clientX }) {
    const box = picture.getBoundingClientRect();
    const part = Math.min(Math.max((clientX - box.left) / box.width, 0), 1);
    ["x1", "x2"].forEach((name) => cursor.setAttribute(name, `${100 * part}%`));
    picture.append(cursor);
    show(from + interval * Math.round((part * (to - from)) / interval));
  }

  picture.addEventListener("pointerdown", point);
  picture.addEventListener("pointermove", point);
  picture.addEventListener("pointerleave", () => {
    cursor.remove();
    show(to);
  });
  show(to);
  return card(
    h("div", { class: "chart-title" }, h("h3", {}, layout.title), moment),
    legend,
    picture,
  );
}
