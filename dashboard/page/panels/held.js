// Shows one state of a key: its writes with their dots, and its version vector.

import { colourOf } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { number, size } from "../base/format.js";
import { SHOWN_MAX, data } from "../base/pieces.js";

/** @import { Entry, Held, Write } from "../api.js" */

/**
 * @param {Held} state
 * @param {boolean} isMap
 * @param {string[]} [lacks] The dots that other nodes have shown, and this one has not seen.
 */
export function held(state, isMap, lacks = []) {
  // A new hash makes a new element, which lights up once. So a change catches the eye.
  return h(
    "div.held",
    { key: state.hash },
    isMap && entries(state.entries),
    h("ul.writes", { "aria-label": "Writes" }, state.writes.map(write)),
    h("div.clock", {}, dots("vector", "Version vector", state.vector), lacking(lacks)),
    state.isCut && h("p.note", {}, "The node holds more than is shown."),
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
 * Shows the fields and counters of a map.
 * @param {Entry[]} all
 */
export function entries(all) {
  if (all.length === 0) return h("p.note", {}, "The map is empty.");
  const rows = all.map(({ name, nameBase64, value, valueBase64, count }) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, count != null && !name && !nameBase64 ? "count" : data(name, nameBase64)),
      h("td", {}, count != null ? h("b", {}, number(count)) : data(value, valueBase64)),
    ),
  );
  return h("table.entries", { "aria-label": "Entries" }, h("tbody", {}, rows));
}

/** @param {Write} one */
function write(one) {
  const hasValue = one.kind === "value" || one.kind === "field";
  const remarks = [
    one.valueBytes != null && one.valueBytes > SHOWN_MAX && size(one.valueBytes),
    one.isExpired && "expired",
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
      one.kind === "field" && " = ",
      hasValue && data(one.value, one.valueBase64),
      one.amount != null && ` ${one.amount > 0 ? "+" : ""}${number(one.amount)}`,
      remarks.map((remark) => remark && h("span.remark", {}, ` (${remark})`)),
    ),
    dot(one.dot),
  );
}
