// The values of configs, with units. They are exact in both directions.

/**
 * The largest first.
 * @typedef {[name: string, factor: bigint][]} Units
 */

/** @type {Units} */
const TIMES = [
  ["d", 86_400_000n],
  ["h", 3_600_000n],
  ["min", 60_000n],
  ["s", 1000n],
  ["ms", 1n],
];
/** @type {Units} */
const SIZES = [
  ["TiB", 1n << 40n],
  ["TB", 10n ** 12n],
  ["GiB", 1n << 30n],
  ["GB", 10n ** 9n],
  ["MiB", 1n << 20n],
  ["MB", 10n ** 6n],
  ["KiB", 1n << 10n],
  ["kB", 1000n],
  ["B", 1n],
];
const WORDS = new Map([
  ["day", "d"],
  ["hour", "h"],
  ["minute", "min"],
  ["second", "s"],
  ["byte", "b"],
]);
const UNLIMITED = "unlimited";
const LARGEST = String(2n ** 63n - 1n);

/**
 * The value that stands for no limit.
 * @param {string} config
 */
const noLimit = (config) => (/^(log\.)?(local\.)?retention/.test(config) ? "-1" : LARGEST);

/** @param {string} config */
function unitsOf(config) {
  if (config.endsWith(".ms")) return TIMES;
  return config.endsWith(".bytes") ? SIZES : [];
}

/**
 * @param {string} config
 * @param {string} value
 */
export function withUnit(config, value) {
  if (value === noLimit(config) && unitsOf(config).length > 0) return UNLIMITED;
  if (!/^[1-9]\d*$/.test(value)) return value;
  const unit = unitsOf(config).find(([, factor]) => BigInt(value) % factor === 0n);
  return unit ? `${BigInt(value) / unit[1]} ${unit[0]}` : value;
}

/**
 * Retention needs a unit: 7 for a week would delete the records after 7 milliseconds.
 * @param {string} config
 * @param {string} typed
 */
export function withoutUnit(config, typed) {
  const units = unitsOf(config);
  const text = typed.trim().toLowerCase();
  if (units.length === 0) return typed.trim();
  if ([UNLIMITED, "forever"].includes(text)) return noLimit(config);
  const isPlain = config.includes("retention") ? /^(-\d+|[1-9]\d{5,})$/ : /^-?\d+$/;
  if (isPlain.test(text)) return text;

  const [, whole, fraction = "", word = ""] = text.match(/^(\d+)(?:\.(\d+))?\s*([a-z]+)$/) ?? [];
  const wanted = WORDS.get(word.replace(/s$/, "")) ?? word;
  const unit = units.find(([name]) => name.toLowerCase() === wanted);
  if (!unit) {
    const names = units.map(([name]) => name).join(", ");
    throw new Error(`${config} needs a number with a unit (${names}), or "unlimited".`);
  }
  return String((BigInt(whole + fraction) * unit[1]) / 10n ** BigInt(fraction.length));
}
