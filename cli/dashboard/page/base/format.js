// Numbers, sizes, times and lists as people read them. The page speaks English in every locale.

const whole = new Intl.NumberFormat("en");
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const conjunction = new Intl.ListFormat("en-GB");
const timeOfDay = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** @param {number} value */
export function number(value) {
  return whole.format(value);
}

/**
 * Writes a number in at most five characters, as in `12.3K`.
 * @param {number} value
 */
export function short(value) {
  if (value < 10) return String(Math.round(value * 10) / 10);
  return (value < 9999.5 ? whole : compact).format(Math.round(value));
}

/**
 * @param {number} value
 * @param {string} one
 * @param {string} [many]
 */
export function count(value, one, many = `${one}s`) {
  return `${value < 10_000 ? number(value) : short(value)} ${value === 1 ? one : many}`;
}

/** @param {number} bytes */
export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  const value = bytes / 1024 ** power;
  return `${power > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${units[power]}`;
}

/**
 * Writes how long a request took.
 * @param {number} ms
 */
export function latency(ms) {
  return ms < 1000 ? `${short(ms)} ms` : `${short(ms / 1000)} s`;
}

/**
 * Writes an age in its largest whole unit.
 * @param {number} ms
 */
export function age(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`;
}

/**
 * Writes the time that is left, as in `1:05`.
 * @param {number} ms
 */
export function countdown(ms) {
  const seconds = Math.max(0, Math.ceil(ms / 1000));
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}

/** @param {number} ms Since 1970. */
export function clock(ms) {
  return timeOfDay.format(ms);
}

/**
 * Joins names, and counts those beyond `max`.
 * @param {string[]} names
 * @param {number} [max]
 */
export function list(names, max = 6) {
  const shown = names.length > max ? [...names.slice(0, max - 1), `${names.length - max + 1} others`] : names;
  return conjunction.format(shown);
}

/**
 * Makes a sentence of a message that was written for a terminal.
 * @param {string} message
 */
export function sentence(message) {
  const isName = /^\S*[-\d]/.test(message);
  const text = isName ? message : message.charAt(0).toUpperCase() + message.slice(1);
  return /[.!?]$/.test(text) ? text : `${text}.`;
}
