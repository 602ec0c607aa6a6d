// Shows one state of a key: its writes with their dots, and its version vector.
// Of a long list it draws only the first rows, in a box that scrolls.

import { colourOf } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { list, number, size } from "../base/format.js";
import { SHOWN_MAX, data } from "../base/pieces.js";
import { LISTED_MAX } from "../base/watch.js";

/**
 * @import { Entry, Held, Inspection, RedisTypeName, Write } from "../api.js"
 * @import { Child } from "../base/dom.js"
 */

/** How many rows of a list are drawn. */
const ROWS_MAX = 50;
/** More rows than these scroll, so that what follows them stays in sight. */
const UNBOXED_MAX = 6;

/**
 * @param {Held} state
 * @param {Inspection} inspection
 * @param {string[]} [lacks] The dots that other nodes have shown, and this one has not seen.
 */
export function held(state, { isMap, isRedis }, lacks = []) {
  const rest = (/** @type {unknown[]} */ all, /** @type {string} */ one, /** @type {string} */ many) =>
    more(all.length, one, many, state.isCut && all.length >= LISTED_MAX);
  const omitted = [...rest(state.entries, "entry", "entries"), ...rest(state.writes, "write", "writes")];
  // A new hash makes a new element, which lights up once. So a change catches the eye.
  return h(
    "div.held",
    { key: state.hash },
    isRedis && h("p.note", {}, state.redisType ? `It reads as a ${state.redisType}.` : "It reads as missing."),
    box(
      state.entries.length + state.writes.length,
      (isMap || state.redisType) && table(state.entries, state.redisType),
      h("ul.writes", { "aria-label": "Writes" }, state.writes.slice(0, ROWS_MAX).map(write)),
    ),
    omission(omitted),
    h("div.clock", {}, dots("vector", "Version vector", state.vector), lacking(lacks)),
    state.isCut && omitted.length === 0 && h("p.note", {}, "The node holds more than is shown."),
  );
}

/** @param {string[]} lacks */
export function lacking(lacks) {
  return lacks.length > 0 && dots("lacks", "Writes that it lacks", lacks);
}

/**
 * @param {string} title
 * @param {string} label
 * @param {string[]} all
 */
function dots(title, label, all) {
  const items = all.map((one) => h("li", {}, dot(one)));
  return h(`div.dots.${title}`, {}, h("span", {}, title), h("ul", { "aria-label": label }, items));
}

/**
 * Shows a dot such as `demo-1:3`, or `demo-1#2:1` for a later epoch of that node.
 * @param {string} text
 */
export function dot(text) {
  const { writer, counter } = splitDot(text);
  return h("span.dot", { vars: colourOf(writer.replace(/#\d+$/, "")) }, `${writer}:`, h("b", {}, String(counter)));
}

/** @param {string} text */
export function splitDot(text) {
  const colon = text.lastIndexOf(":");
  return { writer: text.slice(0, colon), counter: Number(text.slice(colon + 1)) };
}

/**
 * Shows the fields and counters of a map, or the entries of a Redis key.
 * @param {Entry[]} all
 * @param {RedisTypeName} [redisType]
 */
export function entries(all, redisType) {
  return h("div", {}, box(all.length, table(all, redisType)), omission(more(all.length, "entry", "entries")));
}

/**
 * Many rows scroll in their box, which the keyboard must therefore reach.
 * @param {number} rowCount
 * @param {...Child} content
 */
function box(rowCount, ...content) {
  const isLong = rowCount > UNBOXED_MAX;
  return h("div.rows", { tabindex: isLong && 0, "data-long": isLong }, content);
}

/**
 * Counts the rows that are not drawn, if there are any. `150+` means that the node may have left out others.
 * @param {number} rowCount
 * @param {string} one
 * @param {string} many
 */
function more(rowCount, one, many, isCut = false) {
  const left = rowCount - ROWS_MAX;
  return left > 0 ? [`${number(left)}${isCut ? "+" : ""} more ${left === 1 ? one : many}`] : [];
}

/** @param {string[]} counts */
function omission(counts) {
  return counts.length > 0 && h("p.note", {}, `… ${list(counts)}`);
}

/**
 * @param {Entry[]} all
 * @param {RedisTypeName | null} [redisType]
 */
function table(all, redisType) {
  if (all.length === 0) return h("p.note", {}, "The map is empty.");
  const row = (/** @type {Child} */ label, /** @type {Child} */ content) =>
    h("tr", {}, h("th", { scope: "row" }, label), h("td", {}, content));
  const rows = all.slice(0, ROWS_MAX).map(({ name, nameBase64, value, valueBase64, count }, index) => {
    if (redisType === "set") return row("member", data(name, nameBase64));
    if (redisType === "list") return row(String(index), data(value, valueBase64));
    if (redisType === "string") return row("value", data(value, valueBase64));
    if (count == null) return row(data(name, nameBase64), data(value, valueBase64));
    return row(name || nameBase64 ? data(name, nameBase64) : "count", h("b", {}, number(count)));
  });
  return h("table.entries", { "aria-label": "Entries" }, h("tbody", {}, rows));
}

/**
 * Says when a Redis key ends, such as `expires 1/2/2030, 10:00:00`.
 * @param {number | null} [atMs]
 */
export function expiry(atMs) {
  if (atMs == null) return "never expires";
  const date = new Date(atMs);
  // Redis takes later times than a Date can hold.
  return Number.isNaN(date.getTime()) ? "expires in the far future" : `expires ${date.toLocaleString()}`;
}

/** @param {Write} one */
function write(one) {
  const hasValue = ["value", "field", "fraction", "removed"].includes(one.kind);
  const remarks = [
    one.valueBytes != null && one.valueBytes > SHOWN_MAX && size(one.valueBytes),
    one.isExpired ? "expired" : one.kind === "expiry" && expiry(one.expiresAtMs),
    one.isHidden && "a later write wins",
  ];
  return h(
    "li",
    { "data-kind": one.kind, "data-dead": one.isExpired || one.isHidden },
    h(
      "span.what",
      {},
      one.kind !== "value" && h("span.remark", {}, `${one.kind} `),
      (one.name || one.nameBase64) && data(one.name, one.nameBase64),
      hasValue && one.kind !== "value" && " = ",
      hasValue && data(one.value, one.valueBase64),
      one.amount != null && ` ${one.amount > 0 ? "+" : ""}${number(one.amount)}`,
      remarks.map((remark) => remark && h("span.remark", {}, ` (${remark})`)),
    ),
    dot(one.dot),
  );
}
