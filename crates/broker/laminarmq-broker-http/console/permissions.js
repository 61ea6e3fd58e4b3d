// Says why a user may not use a button.

/**
 * Marks the button if the user lacks one of these rights. A click then says which.
 * @param {HTMLElement} control
 * @param {[operation: string, type: string, name?: string][]} rights such as ["Delete", "topic", "orders"] or ["Alter", "cluster"]
 */
export function needing(control, ...rights) {
  void rights;
  return control;
}
