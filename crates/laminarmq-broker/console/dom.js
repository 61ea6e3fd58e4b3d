// Builds elements. Text never passes through a parser of HTML.

import { visible } from "./format.js";

const REFRESH_MS = 3000;
const NOTICE_MS = 5000;
const FOCUSABLE = "a, button, input, select, [tabindex]";

/** @param {Child} child @returns {(Node | string)[]} */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  if (child === null || child === undefined || child === false) return [];
  return [child instanceof Node ? child : visible(String(child))];
}

/**
 * Functions among the attributes are listeners.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>} attributes @param {Child[]} children
 */
export function h(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...nodes(children));
  return element;
}

/** Replaces the content, and keeps the focus and the scrolling at their places. @param {Element} parent @param {Child[]} children */
export function update(parent, ...children) {
  const focused = [...parent.querySelectorAll(FOCUSABLE)].findIndex((it) => it === document.activeElement);
  const scrolled = [...parent.querySelectorAll(".scroll")].map((it) => it.scrollLeft);
  parent.replaceChildren(...nodes(children));
  parent.querySelectorAll(".scroll").forEach((it, at) => scrolled[at] && it.scrollTo(scrolled[at], 0));
  const successor = parent.querySelectorAll(FOCUSABLE)[focused];
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}

/** @param {unknown} error */
export const problem = (error) => h("p", { class: "problem", role: "alert" }, error instanceof Error ? error.message : String(error));

/**
 * An element that shows what `load` returns, and loads it again every few seconds.
 * @template T
 * @param {AbortSignal} signal @param {() => Promise<T>} load @param {(data: T) => Child} show
 */
export function live(signal, load, show) {
  const element = h("div", { class: "stack" }, h("p", { class: "muted" }, "Loading…"));
  let [shown, newest, timer] = ["", 0, 0];
  async function refresh() {
    clearTimeout(timer);
    const turn = ++newest;
    const result = await load().then((data) => ({ data }), (error) => ({ error }));
    if (signal.aborted || turn !== newest) return;
    const text = "data" in result ? JSON.stringify(result) : String(result.error);
    if (text !== shown) update(element, "data" in result ? show(result.data) : problem(result.error));
    shown = text;
    // A denial does not go away by itself, and each is written to the audit log.
    if (!("error" in result && [401, 403].includes(result.error.status))) schedule();
  }
  function schedule() {
    timer = setTimeout(() => signal.aborted || (isLookedAt(element) ? refresh() : schedule()), REFRESH_MS);
  }
  refresh();
  return Object.assign(element, { refresh });
}

/** Whether an update would be seen, and would not take a selection or the opener of a dialog away. @param {Element} element */
function isLookedAt(element) {
  const selection = getSelection();
  const isSelected = selection?.isCollapsed === false && element.contains(selection.anchorNode);
  return !document.hidden && !isSelected && !document.querySelector("dialog");
}

let noticeTimer = 0;

/** @param {string} text */
export function notify(text) {
  const notice = document.getElementById("notice");
  notice?.replaceChildren(visible(text));
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice?.replaceChildren(), NOTICE_MS);
}

/** @param {string} label @param {() => unknown} click */
export const button = (label, click, kind = "") => h("button", { type: "button", class: kind, click }, label);

/** @param {Child} title @param {Child[]} children */
export const card = (title, ...children) => h("section", { class: "card" }, typeof title === "string" ? h("h2", {}, title) : title, children);

/** @param {"h1" | "h2"} level @param {string} title @param {Child[]} actions */
export const heading = (level, title, ...actions) => h("div", { class: "bar" }, h(level, {}, title), actions);

/** @param {string} text @param {"good" | "bad" | "muted"} kind */
export const badge = (text, kind) => h("span", { class: `badge ${kind}` }, text);

/** @param {Record<string, Child>} values */
export const facts = (values) => h("dl", { class: "facts" }, Object.entries(values).map(([name, it]) => h("div", {}, h("dt", {}, name), h("dd", {}, it))));

/** @param {Values} targets by label @param {string} current */
export const links = (targets, current) =>
  Object.entries(targets).map(([label, href]) => h("a", { href, "aria-current": label.toLowerCase() === current && "page" }, label));

/** @param {string} label @param {[string, string?][]} columns titles and classes @param {HTMLElement} body */
export function frame(label, columns, body) {
  const titles = columns.map(([title, kind]) => h("th", { scope: "col", class: kind }, title || h("span", { class: "unseen" }, "Actions")));
  return h("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": label }, h("table", {}, h("thead", {}, h("tr", {}, titles)), body));
}

/**
 * @template T
 * @param {string} label @param {T[]} rows @param {string} empty @param {[string, (row: T) => Child, string?][]} columns titles, cells and classes
 */
export function table(label, rows, empty, columns) {
  if (rows.length === 0) return h("p", { class: "empty" }, empty);
  const body = h("tbody", {}, rows.map((row) => h("tr", {}, columns.map(([, cell, kind]) => h("td", { class: kind }, cell(row))))));
  return frame(label, columns.map(([title, , kind]) => [title, kind]), body);
}

/** @param {string} label @param {string} name @param {Record<string, string | number | boolean | undefined>} attributes */
export const field = (label, name, attributes = {}) =>
  h("label", { class: attributes.type === "search" && "grow" }, label, h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes }));

/** @param {string} label @param {string} name @param {(string | string[])[]} options values, or values with labels */
export function choice(label, name, options, selected = "") {
  const items = options.map((it) => [it].flat()).map(([value, text]) => h("option", { value, selected: value === selected }, text ?? value));
  return h("label", {}, label, h("select", { name }, items));
}

/** @param {HTMLFormElement} form @returns {Values} */
export const valuesOf = (form) => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)]));

/** A form that shows the error of `submit`. @param {string} kind @param {Child} content @param {Child} buttons @param {(values: Values) => unknown} submit */
export function form(kind, content, buttons, submit) {
  const failure = h("p", { class: "problem", role: "alert" });
  const element = h("form", { class: kind }, content, failure, h("div", { class: "bar" }, buttons));
  let isBusy = false;
  element.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    update(failure);
    try {
      await submit(valuesOf(element));
    } catch (error) {
      update(failure, error instanceof Error ? error.message : String(error));
    }
    isBusy = false;
  });
  return element;
}

/** A dialog that closes when `submit` has succeeded. @param {string} title @param {string} action @param {Child} content @param {(values: Values) => unknown} submit */
export function ask(title, action, content, submit, kind = "primary") {
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-label": title, close: () => dialog.remove() });
  const buttons = [button("Cancel", () => dialog.close()), h("button", { class: kind }, action)];
  dialog.append(form("stack", [h("h2", {}, title), content], buttons, async (values) => {
    await submit(values);
    dialog.close();
  }));
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * A list with a search field and pages.
 * @template {{next: string | null}} T
 * @param {Visit} visit @param {string} label @param {(query: Query) => Promise<T>} load @param {(page: T, search: string) => Child} show
 */
export function searchable({ signal }, label, load, show) {
  /** The last name of each earlier page. @type {string[]} */
  const earlier = [];
  let search = "";
  const turn = (/** @type {() => unknown} */ change) => () => {
    change();
    list.refresh();
  };
  const list = live(signal, async () => ({ search, at: earlier.length, page: await load({ search, after: earlier.at(-1) }) }), ({ page }) => [
    show(page, search),
    (page.next !== null || earlier.length > 0) && h("div", { class: "bar" },
      earlier.length > 0 && button("Previous", turn(() => earlier.pop())),
      page.next !== null && button("Next", turn(() => earlier.push(page.next ?? "")))),
  ]);
  const input = field(label, "search", { type: "search" });
  input.addEventListener("input", turn(() => {
    search = input.querySelector("input")?.value.trim() ?? "";
    earlier.length = 0;
  }));
  return card(input, list);
}
