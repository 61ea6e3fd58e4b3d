// A line chart of the last hour, or of as much of it as has been recorded.

import { card, facts, h, update } from "./dom.js";
import { duration, localTime, zone } from "./format.js";

const WIDTH = 600;
const HEIGHT = 100;
const SPAN_MIN_MS = 60000;

/**
 * @param {string} tag
 * @param {Values} attributes
 * @param {Element[]} children
 */
function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  element.append(...children);
  return element;
}

/**
 * @template {{time: number}} T
 * @param {string} title
 * @param {T[]} samples
 * @param {Record<string, (sample: T) => number>} series
 * @param {(value: number) => string} format
 */
export function chart(title, samples, series, format) {
  if (samples.length === 0)
    return card(title, h("p", { class: "empty" }, "The first sample comes within ten seconds."));
  const lines = Object.entries(series);
  const newest = samples[samples.length - 1];
  const span = Math.max(newest.time - samples[0].time, SPAN_MIN_MS);
  const peak = Math.max(...lines.flatMap(([, value]) => samples.map(value)));
  const x = (/** @type {T} */ sample) => WIDTH * (1 - (newest.time - sample.time) / span);
  const paths = lines.map(([, value], number) => {
    const points = samples
      .map((sample) => `${x(sample)},${HEIGHT - 2 - ((HEIGHT - 6) * value(sample)) / (peak || 1)}`)
      .join("L");
    const area = svg("path", {
      class: "area",
      d: `M${x(samples[0])},${HEIGHT}L${points}V${HEIGHT}Z`,
    });
    return svg("g", { class: `series-${number}` }, area, svg("path", { d: `M${points}h0` }));
  });
  const label = `${title}: at most ${format(peak)}`;
  const plot = svg(
    "svg",
    {
      class: "chart",
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": label,
    },
    ...paths,
  );
  const legend = h("div", {});

  /** @param {T} sample */
  function show(sample) {
    const when =
      sample === newest ? "" : ` at ${localTime(sample.time).slice(11, 19)} ${zone(sample.time)}`;
    const values = lines.map(([name, value], number) => [
      name + when,
      h("span", { class: `series-${number}` }, format(value(sample))),
    ]);
    update(legend, facts(Object.fromEntries(values)));
  }
  plot.addEventListener("pointermove", (event) => {
    const box = plot.getBoundingClientRect();
    show(
      samples.find((sample) => x(sample) >= (WIDTH * (event.clientX - box.left)) / box.width) ??
        newest,
    );
  });
  plot.addEventListener("pointerleave", () => show(newest));
  show(newest);
  const axis = [`${duration(span / 1000)} ago`, `peak ${format(peak)}`, "now"].map((text) =>
    h("span", {}, text),
  );
  return card(title, legend, plot, h("div", { class: "axis" }, axis));
}
