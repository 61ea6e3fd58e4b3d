// The charts of a topic, a group, a queue or a node, with a choice of range.

import { stack } from "./dom.js";

/**
 * @param {AbortSignal} signal
 * @param {"topics" | "groups" | "queues" | "nodes"} kind
 * @param {string} name
 */
export function historyCharts(signal, kind, name) {
  void [signal, kind, name];
  return stack();
}
