// Forgets the pages that were visited before a logout. No script can delete an entry of the
// browser's history, so each entry names the last logout before it, and loses its address if the
// browser returns to it after another one.

import { BASE } from "./api.js";
import { withStorage } from "./zone.js";

const STORED_AS = `laminarmq.logout.${BASE.pathname}`;

/** For a browser that denies its storage. */
let lastLogoutOfTab = "";

const lastLogout = () => withStorage((storage) => storage.getItem(STORED_AS)) ?? lastLogoutOfTab;

/** Must precede each page. */
export function recordVisit() {
  const logout = lastLogout();
  const isForgotten = (history.state?.logout ?? logout) !== logout;
  history.replaceState({ logout }, "", isForgotten ? "#/" : undefined);
}

export function forgetVisits() {
  lastLogoutOfTab = String(Date.now());
  withStorage((storage) => storage.setItem(STORED_AS, lastLogoutOfTab));
}

/**
 * Reports a logout in another tab, or one while the browser kept this page for its Back button.
 * @param {() => unknown} listener
 */
export function onLogoutElsewhere(listener) {
  addEventListener("storage", (event) => event.key === STORED_AS && listener());
  addEventListener(
    "pageshow",
    (event) => event.persisted && history.state?.logout !== lastLogout() && listener(),
  );
}
