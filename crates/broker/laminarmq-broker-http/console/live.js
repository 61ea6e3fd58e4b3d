// Content that keeps itself current. It polls, because a browser has only six connections to a host
// for all of its tabs.

import { hasStatus } from "./api.js";
import { bar, button, card, hint, problem, stack, update } from "./dom.js";
import { count } from "./format.js";
import { controlOf, field } from "./forms.js";

const REFRESH_MS = 3000;
/** An update would take a selection away, but a page must not stay out of date for long. */
const SELECTION_PAUSE_MS = 15_000;
const ROWS_MAX = 500;

/**
 * An element that shows what `load` returns, and loads it again every few seconds.
 * @template T
 * @param {AbortSignal} signal
 * @param {() => Promise<T>} load
 * @param {(data: T) => Child} show
 */
export function live(signal, load, show) {
  const element = stack(hint("Loading…"));
  let shown = "";
  let newest = 0;
  let timer = 0;
  let loadedAt = 0;

  async function refresh() {
    clearTimeout(timer);
    const turn = ++newest;
    const result = await load().then(
      (data) => ({ data }),
      (error) => ({ error }),
    );
    if (signal.aborted || turn !== newest) return;
    // A denial does not go away by itself, and each is written to the audit log.
    if ("error" in result && hasStatus(result.error, 401, 403)) {
      return update(element, hint(result.error.message));
    }
    const text = "data" in result ? JSON.stringify(result) : String(result.error);
    if (text !== shown) {
      update(element, "data" in result ? show(result.data) : problem(result.error));
    }
    shown = text;
    loadedAt = performance.now();
    timer = setTimeout(refreshIfSeen, REFRESH_MS);
  }

  function refreshIfSeen() {
    if (signal.aborted) return;
    const isPaused = hasSelection(element) && performance.now() - loadedAt < SELECTION_PAUSE_MS;
    if (isLookedAt() && !isPaused) refresh();
    else timer = setTimeout(refreshIfSeen, REFRESH_MS);
  }

  refresh();
  return Object.assign(element, { refresh });
}

/** Whether an update would be seen, and would not take the opener of a dialog away. */
const isLookedAt = () => !document.hidden && !document.querySelector("dialog");

/** @param {Element} element */
function hasSelection(element) {
  const selection = getSelection();
  return selection?.isCollapsed === false && element.contains(selection.anchorNode);
}

/**
 * A list with pages.
 * @template {{next: string | null}} T
 * @param {AbortSignal} signal
 * @param {(after?: string) => Promise<T>} load
 * @param {(page: T) => Child} show
 */
export function paged(signal, load, show) {
  /**
   * The `next` of each earlier page.
   * @type {string[]}
   */
  let earlier = [];

  /** @param {string[]} pages */
  function turnTo(pages) {
    earlier = pages;
    list.refresh();
  }

  /** @param {string | null} next */
  const pager = (next) =>
    bar(
      earlier.length > 0 && button("Previous", () => turnTo(earlier.slice(0, -1))),
      next !== null && button("Next", () => turnTo([...earlier, next])),
    );

  const loadPage = async () => ({ earlier, page: await load(earlier.at(-1)) });
  const list = live(signal, loadPage, ({ page }) => [show(page), pager(page.next)]);
  return Object.assign(list, { turnToFirst: () => turnTo([]) });
}

/**
 * A list with a search field and pages.
 * @template {{next: string | null}} T
 * @param {Visit} visit
 * @param {string} label
 * @param {(query: Query) => Promise<T>} load
 * @param {(page: T, search: string) => Child} show
 */
export function searchable({ signal, query }, label, load, show) {
  const input = field(label, "search", { type: "search", value: query.get("search") ?? "" });

  /** @param {string} [after] */
  async function loadPage(after) {
    const search = controlOf(input).value.trim();
    const page = await load({ search, after });
    return { search, page, next: page.next };
  }

  const list = paged(signal, loadPage, ({ page, search }) => show(page, search));
  input.addEventListener("input", list.turnToFirst);
  return card(input, list);
}

/**
 * A list that the browser filters.
 * @template {object} T
 * @param {AbortSignal} signal
 * @param {string} label
 * @param {() => Promise<T[]>} load
 * @param {(rows: T[]) => Child} show
 */
export function filtered(signal, label, load, show) {
  const input = field(label, "search", { type: "search" });
  async function loadMatches() {
    const search = controlOf(input).value.trim().toLowerCase();
    const rows = await load();
    return rows.filter((row) => Object.values(row).join(" ").toLowerCase().includes(search));
  }
  const list = live(signal, loadMatches, (rows) => [
    show(rows.slice(0, ROWS_MAX)),
    rows.length > ROWS_MAX &&
      hint(`These are ${ROWS_MAX} of ${count(rows.length)}; search for others.`),
  ]);
  input.addEventListener("input", list.refresh);
  return { refresh: list.refresh, content: [input, list] };
}
