// What the two stories of the tour have in common: the form of a step, the cart's values, and ways to say things.

import { h } from "../base/dom.js";
import { data, nodeName, unbroken } from "../base/pieces.js";
import { splitDot } from "../panels/held.js";

/**
 * @import { Held, Placement, Snapshot } from "../api.js"
 * @import { Child } from "../base/dom.js"
 * @import { Run } from "./run.js"
 *
 * @typedef {object} Step
 * @property {string} title
 * @property {(run: Run) => Child[]} before Says what will be done.
 * @property {string} action The words on its button.
 * @property {boolean} [cuts] Whether it makes the cut, which may need a consent.
 * @property {(run: Run, snapshot: Snapshot) => Promise<Child[]>} act Does it, and says what was observed.
 *
 * @typedef {object} Story
 * @property {(snapshot: Snapshot, placement: Placement) => string[][]} sides
 * @property {Step[]} steps
 */

export const [BREAD, MILK, EGGS, MERGED] = ["bread", "bread, milk", "bread, eggs", "bread, milk, eggs"];

/** @param {...(Child | Child[])} content */
export function say(...content) {
  return h(
    "p",
    {},
    content.flat().flatMap((piece) => (typeof piece === "string" ? unbroken(piece) : [piece])),
  );
}

/**
 * Marks a word of the glossary where the tour introduces it.
 * @param {string} word
 */
export function term(word) {
  return h("dfn", {}, word);
}

/** @param {string} text */
export function value(text) {
  return h("span.quoted", {}, data(text));
}

/**
 * Sets two version vectors side by side, and marks where each one is ahead.
 * @param {string[]} nodes
 * @param {Held[]} records
 */
export function comparison(nodes, records) {
  const vectors = records.map((record) => record.vector.map(splitDot));
  const writers = [...new Set(vectors.flat().map((dot) => dot.writer))];
  const rows = writers.map((writer) => {
    const counters = vectors.map((vector) => vector.find((dot) => dot.writer === writer)?.counter ?? 0);
    const cells = counters.map((counter) =>
      counter > Math.min(...counters)
        ? h("td", {}, h("mark", {}, String(counter), h("span.unseen", {}, " ahead")))
        : h("td", {}, String(counter)),
    );
    return h("tr", {}, h("th", { scope: "row" }, `by ${writer}`), cells);
  });
  const heads = nodes.map((node) => h("th", { scope: "col" }, nodeName(node)));
  return h(
    "table.comparison",
    { "aria-label": "The two version vectors" },
    h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Writes seen"), heads)),
    h("tbody", {}, rows),
  );
}
