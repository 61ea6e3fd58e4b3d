// The charts of the cluster, a topic, a group, a queue or a node, with a choice of range.

import { get, path, withQuery } from "./api.js";
import { UNITS, chart } from "./chart.js";
import { h, heading, hint, stack, warning } from "./dom.js";
import { duration } from "./format.js";
import { choice, controlOf } from "./forms.js";
import { live } from "./live.js";

const RANGES = [
  ["15m", "15 minutes"],
  ["1h", "1 hour"],
  ["6h", "6 hours"],
  ["24h", "24 hours"],
];

const RECORDS = { title: "Records per second", lines: { Written: "records_in" }, unit: UNITS.rate };
const TRAFFIC = {
  title: "Bytes per second",
  lines: { Written: "bytes_in", Read: "bytes_out" },
  unit: UNITS.byteRate,
};

/** @type {Record<HistoryKind, ChartLayout[]>} */
const LAYOUTS = {
  cluster: [
    RECORDS,
    TRAFFIC,
    { title: "Lag of all groups", lines: { Records: "lag" }, unit: UNITS.count },
  ],
  topics: [
    RECORDS,
    { ...TRAFFIC, lines: { Written: "bytes_in" } },
    { title: "Size over time", lines: { "One replica": "bytes" }, unit: UNITS.bytes },
  ],
  groups: [{ title: "Lag over time", lines: { Records: "lag" }, unit: UNITS.count }],
  queues: [
    {
      title: "Jobs over time",
      lines: { Ready: "ready", Held: "held", Delayed: "delayed", Dead: "dead" },
      unit: UNITS.count,
    },
  ],
  nodes: [
    RECORDS,
    TRAFFIC,
    { title: "Connections", lines: { Open: "connections" }, unit: UNITS.count },
    { title: "Disk space", lines: { Used: "disk_used_bytes" }, unit: UNITS.bytes },
    { title: "Memory of the process", lines: { Resident: "resident_bytes" }, unit: UNITS.bytes },
  ],
};

/**
 * The ready jobs of a queue of dead letters are its dead letters.
 * @type {ChartLayout[]}
 */
export const DEAD_LETTER_LAYOUTS = [
  { title: "Dead letters over time", lines: { Dead: "ready" }, unit: UNITS.count },
];

/** The choice lasts from one page to the next. */
let range = "1h";

/**
 * @param {AbortSignal} signal
 * @param {HistoryKind} kind
 * @param {string} [name] none for the cluster
 * @param {ChartLayout[]} layouts
 */
export function historyCharts(signal, kind, name, layouts = LAYOUTS[kind]) {
  const source = name === undefined ? path`${kind}/history` : path`${kind}/${name}/history`;
  const load = () => get(withQuery(source, { range }), signal);
  const charts = live(signal, load, (history) => show(history, kind, layouts));
  const ranges = choice("Range", "range", RANGES, range);
  ranges.addEventListener("change", () => {
    range = controlOf(ranges).value;
    charts.refresh();
  });
  return stack(heading("h2", "History", ranges), charts);
}

/**
 * @param {Recording} history
 * @param {HistoryKind} kind
 * @param {ChartLayout[]} layouts
 */
function show(history, kind, layouts) {
  const { samples, silent_nodes: silent } = history;
  if (!history.is_recorded) {
    return warning(
      `This is not recorded, because a node has more ${kind} than fit into its history. ` +
        "Active ones are preferred, and a larger --memory makes room for more.",
    );
  }
  const lost =
    silent.length > 0 &&
    warning(
      `The samples of these nodes are missing, as they do not respond: ${silent.join(", ")}.`,
    );
  if (samples.length === 0) {
    const interval = duration(history.interval_ms / 1000);
    return lost || hint(`There are no samples yet. In this range, one is taken every ${interval}.`);
  }
  const charts = layouts.map((layout) => chart(history, layout));
  return [
    lost,
    h("div", { class: "charts" }, charts),
    samples.some((sample) => sample.is_partial) &&
      hint("A dotted line lacks a node that was down or has restarted, so it may be too low."),
  ];
}
