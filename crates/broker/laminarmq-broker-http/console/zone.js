// The choice between the zone of the browser and UTC.

import { BROWSER_ZONE, chosenZone } from "./format.js";
import { checkbox, controlOf } from "./forms.js";

const STORED_AS = "laminarmq.zone";

/**
 * A browser may deny its storage. The choice then lasts as long as the tab.
 * @template T
 * @param {(storage: Storage) => T} use
 */
export function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return undefined;
  }
}

/**
 * Restores the stored choice, so it must precede the first page.
 * @param {() => unknown} onChange
 * @returns {Child}
 */
export function zoneSwitch(onChange) {
  chosenZone.isUtc = withStorage((storage) => storage.getItem(STORED_AS)) === "UTC";
  const label = checkbox("Use UTC", "utc", chosenZone.isUtc);
  label.title = `Show and enter times in UTC instead of ${BROWSER_ZONE}`;
  label.addEventListener("change", () => {
    chosenZone.isUtc = controlOf(label).checked;
    withStorage((storage) => storage.setItem(STORED_AS, chosenZone.isUtc ? "UTC" : "browser"));
    onChange();
  });
  return label;
}
