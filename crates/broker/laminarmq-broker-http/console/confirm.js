// The dialog for all changes that can lose something.
//
// It reads its plan when it opens and after each input. It can be confirmed only while the plan for
// the present input is shown, and then applies that plan.

import { Problem, isTemporary } from "./api.js";
import { button, h, hint, messageOf, problem, sleep, update } from "./dom.js";
import { TYPING_PAUSE_MS, ask, field, valuesOf } from "./forms.js";

/**
 * @typedef {object} Labels
 * @property {string} title
 * @property {string} action
 * @property {"primary" | "danger"} [kind]
 * @property {{noun: string, name: string}} [typed] a name that the user must type to confirm
 */

/**
 * @param {Labels} labels
 * @param {Child} fields the input of the plan
 * @param {(values: Values) => Plan | Promise<Plan>} planFor
 */
export function confirmPlan({ title, action, kind = "danger", typed }, fields, planFor) {
  const inputs = h("div", { class: "stack", input: () => read(TYPING_PAUSE_MS) }, fields);
  const view = h("div", { class: "stack", "aria-live": "polite" });
  const name = typed && field(`Type the name of the ${typed.noun}`, "typed", { required: true });
  /** @type {Plan | undefined} */
  let shown;
  let newest = 0;

  /**
   * @param {Child} content
   * @param {Plan} [plan]
   */
  function show(content, plan) {
    shown = plan;
    dialog.submit.disabled = !plan;
    update(view, content);
  }

  async function read(pause = 0) {
    const turn = ++newest;
    show(hint("Checking what this does…"));
    await sleep(pause);
    if (turn !== newest || dialog.closed.aborted) return;
    const invalid = inputs.querySelector(":invalid");
    if (invalid instanceof HTMLInputElement) return show(hint(flawOf(invalid)));
    try {
      const plan = await planFor(valuesOf(dialog.form));
      if (turn === newest) show(plan.view, plan);
    } catch (error) {
      const again = isTemporary(error) && button("Check again", () => read(), "small");
      if (turn === newest) show([problem(error), again]);
    }
  }

  const dialog = ask({ title, action, kind }, [inputs, view, name], async (values) => {
    if (!shown) throw new Error("Nothing is changed. Confirm when the effect is shown.");
    if (typed && values.typed.trim() !== typed.name) {
      throw new Error(`Type ${typed.name} to delete the ${typed.noun}.`);
    }
    const { apply, done } = shown;
    try {
      const result = await apply();
      await done?.(result);
    } catch (error) {
      if (!(error instanceof Problem && error.code === "plan_outdated")) throw error;
      await read();
      const advice = "Check the new numbers above. If they keep changing, stop the clients first.";
      throw new Error(`${messageOf(error)}. ${advice}`, { cause: error });
    }
  });
  read();
}

/** @param {HTMLInputElement} input */
const flawOf = ({ validity, validationMessage }) =>
  validity.valueMissing ? "Fill in the fields to see what this does." : validationMessage;

/**
 * For a change of one named thing, whose effect does not depend on the state of the cluster.
 * @param {string} action
 * @param {string} consequence
 * @param {() => unknown} apply
 */
export function confirmDanger(action, consequence, apply) {
  confirmPlan({ title: action, action }, null, () => ({ view: h("p", {}, consequence), apply }));
}
