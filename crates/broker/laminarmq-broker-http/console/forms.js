// Fields, forms and dialogs.

import { bar, button, h, problem, runOnce, sleep, update } from "./dom.js";

export const TYPING_PAUSE_MS = 200;

/**
 * @param {string} label
 * @param {string} name
 * @param {Record<string, string | number | boolean | undefined>} attributes
 */
export function field(label, name, attributes = {}) {
  const input = h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes });
  return h("label", { class: attributes.type === "search" && "grow" }, label, input);
}

/**
 * @param {string} label
 * @param {string} name
 * @param {number} rows
 */
export function area(label, name, rows, text = "") {
  const input = h("textarea", { name, rows, spellcheck: "false" });
  input.value = text;
  return h("label", {}, label, input);
}

/**
 * @param {string} label
 * @param {string} name
 */
export const checkbox = (label, name, checked = false) =>
  h(
    "label",
    { class: "check" },
    h("input", { type: "checkbox", name, value: "true", checked }),
    label,
  );

/**
 * @param {string} label
 * @param {string} name
 * @param {(string | string[])[]} options values, or values with labels
 */
export function choice(label, name, options, selected = "") {
  const items = options.map((option) => {
    const [value, text = value] = [option].flat();
    return h("option", { value, selected: value === selected }, text);
  });
  return h("label", {}, label, h("select", { name }, items));
}

/** @param {HTMLLabelElement} label */
export const controlOf = (label) => /** @type {HTMLInputElement} */ (label.control);

/**
 * Shows each field only while its option is chosen. A hidden one is neither checked nor sent.
 * @param {HTMLLabelElement} selector
 * @param {Record<string, HTMLLabelElement>} fields
 */
export function withDependent(selector, fields) {
  function reveal() {
    for (const [option, label] of Object.entries(fields)) {
      label.hidden = controlOf(selector).value !== option;
      controlOf(label).disabled = label.hidden;
    }
  }
  selector.addEventListener("input", reveal);
  reveal();
  return [selector, ...Object.values(fields)];
}

/**
 * @param {HTMLFormElement} form
 * @returns {Values}
 */
export const valuesOf = (form) =>
  Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)]));

/**
 * Fields of a form, followed by what their values would do once they are complete. A change that
 * can lose something needs `confirmPlan` instead.
 * @param {Child} fields
 * @param {(values: Values) => Promise<Child>} preview
 */
export function withPreview(fields, preview) {
  const result = h("div", { class: "stack", "aria-live": "polite" });
  const element = h("div", { class: "stack", input: show }, fields, result);
  let newest = 0;
  async function show() {
    const form = element.closest("form");
    const turn = ++newest;
    update(result);
    await sleep(TYPING_PAUSE_MS);
    if (turn !== newest || !form?.checkValidity()) return;
    const shown = await preview(valuesOf(form)).catch(problem);
    if (turn === newest) update(result, shown);
  }
  queueMicrotask(show);
  return element;
}

/**
 * A form that shows the error of `submit`.
 * @param {string} kind
 * @param {Child} content
 * @param {Child} buttons
 * @param {(values: Values) => unknown} submit
 */
export function form(kind, content, buttons, submit) {
  const failure = problem("");
  const element = h("form", { class: kind }, content, failure, bar(buttons));
  function run() {
    update(failure);
    return submit(valuesOf(element));
  }
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    runOnce(element, run, (message) => update(failure, message));
  });
  return element;
}

/**
 * A dialog that closes when `submit` has succeeded. The signal says that the user has closed it.
 * @param {{title: string, action: string, kind?: "primary" | "danger"}} labels
 * @param {Child} content
 * @param {(values: Values, closed: AbortSignal) => unknown} submit
 */
export function ask({ title, action, kind = "primary" }, content, submit) {
  const closing = new AbortController();
  const dialog = h("dialog", { "aria-label": title });
  dialog.addEventListener("close", () => {
    closing.abort();
    dialog.remove();
  });
  const control = h("button", { class: kind }, action);
  const buttons = [button("Cancel", () => dialog.close()), control];
  const element = form("stack", [h("h2", {}, title), content], buttons, async (values) => {
    await submit(values, closing.signal);
    dialog.close();
  });
  dialog.append(element);
  document.body.append(dialog);
  dialog.showModal();
  return { form: element, submit: control, closed: closing.signal };
}
