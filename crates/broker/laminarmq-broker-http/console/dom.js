// Builds elements. Text never passes through a parser of HTML.

import { visible } from "./format.js";

const NOTICE_MS = 8000;
const FOCUSABLE = "a, button, input, select, [tabindex]";

/**
 * @param {Child} child
 * @returns {(Node | string)[]}
 */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  if (child === null || child === undefined || child === false) return [];
  return [child instanceof Node ? child : visible(String(child))];
}

/**
 * Functions among the attributes are listeners.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function h(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== undefined && value !== false)
      element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * Replaces the content, and keeps the focus and the scrolling at their places.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function update(parent, ...children) {
  const focused = [...parent.querySelectorAll(FOCUSABLE)].findIndex(
    (control) => control === document.activeElement,
  );
  const scrolled = [...parent.querySelectorAll(".scroll")].map((box) => box.scrollLeft);
  parent.replaceChildren(...nodes(children));
  parent.querySelectorAll(".scroll").forEach((box, index) => {
    if (scrolled[index]) box.scrollTo(scrolled[index], 0);
  });
  const successor = parent.querySelectorAll(FOCUSABLE)[focused];
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}

/** @param {number} milliseconds */
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const problem = (error) => h("p", { class: "problem", role: "alert" }, messageOf(error));

/** @param {string} text */
export const warning = (text) => h("p", { class: "warning" }, text);

/** @param {Child[]} children */
export const hint = (...children) => h("p", { class: "muted" }, children);

let noticeTimer = 0;

/** @param {string} text */
export function notify(text) {
  const notice = document.getElementById("notice");
  notice?.replaceChildren(visible(text));
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice?.replaceChildren(), NOTICE_MS);
}

/**
 * Runs the action of a button or a form, unless it is running already.
 * @param {HTMLElement} control
 * @param {() => unknown} action
 * @param {(message: string) => void} onError
 */
export async function runOnce(control, action, onError) {
  if (control.ariaBusy) return;
  control.ariaBusy = "true";
  try {
    await action();
  } catch (error) {
    onError(messageOf(error));
  }
  control.ariaBusy = null;
}

/**
 * Ignores the second half of a double click on a button, and the repetitions of a held key. The
 * first action may have finished by then, and put another button at that place.
 * @param {MouseEvent | KeyboardEvent} event
 */
export function ignoreRepetition(event) {
  const isRepeated = "repeat" in event ? event.repeat && event.key === "Enter" : event.detail > 1;
  const controls = "repeat" in event ? "button, input" : "button";
  if (!isRepeated || !(event.target instanceof Element) || !event.target.closest(controls)) return;
  event.preventDefault();
  event.stopPropagation();
}

/**
 * An error of the action is shown as a notice.
 * @param {string} label
 * @param {() => unknown} action
 */
export function button(label, action, kind = "") {
  const control = h("button", { type: "button", class: kind }, label);
  control.addEventListener("click", () => runOnce(control, action, notify));
  return control;
}

/**
 * @param {string} href
 * @param {Child} label
 */
export const link = (href, label) => h("a", { href }, label);

/**
 * @param {string} name
 * @param {BlobPart[]} parts
 */
export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** @param {Child[]} children one below the other */
export const stack = (...children) => h("div", { class: "stack" }, children);

/** @param {Child[]} children side by side */
export const bar = (...children) => h("div", { class: "bar" }, children);

/** @param {Child[]} children side by side, with equal widths */
export const pair = (...children) => h("div", { class: "pair" }, children);

/**
 * @param {Child} title
 * @param {Child[]} children
 */
export const card = (title, ...children) =>
  h("section", { class: "card" }, typeof title === "string" ? h("h2", {}, title) : title, children);

/**
 * @param {"h1" | "h2"} level
 * @param {string} title
 * @param {Child[]} actions
 */
export const heading = (level, title, ...actions) => bar(h(level, {}, title), actions);

/**
 * @param {string} text
 * @param {"good" | "bad" | "muted"} kind
 */
export const badge = (text, kind) => h("span", { class: `badge ${kind}` }, text);

/** @param {Record<string, Child>} values */
export function facts(values) {
  const items = Object.entries(values).map(([name, value]) =>
    h("div", {}, h("dt", {}, name), h("dd", {}, value)),
  );
  return h("dl", { class: "facts" }, items);
}

/**
 * @param {Values} targets by label
 * @param {string} current
 */
export const links = (targets, current) =>
  Object.entries(targets).map(([label, href]) =>
    h("a", { href, "aria-current": label.toLowerCase() === current && "page" }, label),
  );

/**
 * @param {string} label
 * @param {[Child, string?][]} columns titles and classes
 * @param {HTMLElement} body
 */
export function frame(label, columns, body) {
  const titles = columns.map(([title, kind]) =>
    h("th", { scope: "col", class: kind }, title || h("span", { class: "unseen" }, "Actions")),
  );
  const content = h("table", {}, h("thead", {}, h("tr", {}, titles)), body);
  return h("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": label }, content);
}

/**
 * @template T
 * @param {string} label
 * @param {T[]} rows
 * @param {string} empty
 * @param {Column<T>[]} columns
 */
export function table(label, rows, empty, columns) {
  if (rows.length === 0) return h("p", { class: "empty" }, empty);
  const lines = rows.map((row) => {
    const cells = columns.map(([, cell, kind]) => h("td", { class: kind }, cell(row)));
    return h("tr", {}, cells);
  });
  return frame(
    label,
    columns.map(([title, , kind]) => [title, kind]),
    h("tbody", {}, lines),
  );
}
