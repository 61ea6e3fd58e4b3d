// Pauses a queue, for a time or until it is resumed.

import { path, send, withQuery } from "./api.js";
import { button, hint, notify, warning } from "./dom.js";
import { time } from "./format.js";
import { ask, field } from "./forms.js";
import { needing } from "./permissions.js";

/** @param {Queue} queue */
export function pauseWarning({ paused, paused_until: until }) {
  const end = until === null ? "you resume it" : time(until);
  return paused && warning(`The queue is paused: it takes jobs, and delivers none until ${end}.`);
}

/**
 * @param {Queue} queue
 * @param {() => unknown} refresh
 */
export function pauseButtons({ name, paused }, refresh) {
  async function toggle() {
    await send("POST", path`queues/${name}/${paused ? "resume" : "pause"}`);
    notify(paused ? `Resumed ${name}.` : `Paused ${name}.`);
    await refresh();
  }
  const controls = paused
    ? [button("Resume", toggle)]
    : [button("Pause", toggle), button("Pause for…", () => pauseFor(name, refresh))];
  return controls.map((control) => needing(control, ["AlterConfigs", "topic", name]));
}

/**
 * @param {string} queue
 * @param {() => unknown} refresh
 */
function pauseFor(queue, refresh) {
  const fields = [
    field("Seconds", "for", { type: "number", min: 1, required: true }),
    hint("The queue takes jobs meanwhile, and then delivers them again by itself."),
  ];
  ask({ title: `Pause ${queue} for a time`, action: "Pause" }, fields, async (values) => {
    await send("POST", withQuery(path`queues/${queue}/pause`, values));
    notify(`Paused ${queue}.`);
    refresh();
  });
}
