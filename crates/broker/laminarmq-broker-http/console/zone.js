// The choice between the zone of the browser and UTC.

/**
 * @param {() => unknown} onChange
 * @returns {Child}
 */
export function zoneSwitch(onChange) {
  void onChange;
  return null;
}
