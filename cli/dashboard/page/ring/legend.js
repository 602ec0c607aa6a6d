// The legend below the ring. It explains only the marks that the ring has now, and counts them.

import { h } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { state } from "../base/state.js";
import { condition, hintsKept } from "../base/cluster.js";
import { count, number } from "../base/format.js";

/**
 * @import { Snapshot } from "../api.js"
 * @import { Child } from "../base/dom.js"
 */

const LINE = "M1 7h20";

/**
 * @param {Snapshot} snapshot
 * @param {ReturnType<typeof import("./wires.js").findWires>} wires
 * @param {number} sides
 * @param {boolean} hasDiscs Whether the nodes are too small for tags in words.
 */
export function legend({ ring, nodes }, wires, sides, hasDiscs) {
  const hints = nodes.reduce((sum, node) => sum + (node.isAnswering ? hintsKept(node) : 0), 0);
  const [differing, notCompared] = [ring?.differing.length ?? 0, ring?.notCompared.length ?? 0];
  const tracks = [0, 1, 2].map((index) =>
    h("path.track", { d: `M2 ${3 + 4 * index}h18`, "stroke-width": 3, vars: { node: `var(--node-${index})` } }),
  );
  return [
    ring && entry(sample(...tracks), `${count(ring.owners.length, "partition")} by owner`),
    wires.working.length > 0 &&
      sides === 1 &&
      wires.failing.length + wires.disturbed.length === 0 &&
      entry(sample(h("path.working", { d: LINE })), "link works"),
    sides > 1 && entry(sample(h("path.cut", { d: LINE })), `cut into ${sides} sides`),
    wires.failing.length > 0 &&
      entry(
        sample(h("path.failing", { d: "M1 7h12" }), h("path.crosses", { d: "M13 3l8 8m0-8l-8 8" })),
        "cannot reach",
      ),
    wires.disturbed.length > 0 && entry(sample(h("path.disturbed", { d: LINE })), "slow or lossy link"),
    hints > 0 &&
      entry(
        wires.hints.length > 0 ? arrow("hints") : badge("hint", "warning"),
        count(hints, "hint waits", "hints wait"),
      ),
    differing > 0 &&
      entry(
        sample(h("path.differing", { d: "M6 2v10M11 2v10M16 2v10", "stroke-width": 2 })),
        count(differing, "partition differs", "partitions differ"),
      ),
    notCompared > 0 &&
      entry(
        sample(h("path.not-compared", { d: "M6 6v2M11 6v2M16 6v2", "stroke-width": 1.5 })),
        `${number(notCompared)} not compared`,
      ),
    !!ring?.copiesLeft &&
      entry(
        sample(h("path.moving", { d: "M6 7h0M16 7h0" })),
        `${count(ring.moves.length, "copy moves", "copies move")}, ${number(ring.copiesLeft)} left`,
      ),
    hasDiscs &&
      nodes.some((node) => condition(node)?.icon === "cross") &&
      entry(badge("cross", "critical"), "no answer"),
    hasDiscs && nodes.some((node) => node.leads) && entry(badge("leader", "leader"), "leader"),
    hasDiscs && !!state.placement?.fallbacks.length && entry(badge("key", "owner"), "owner"),
    hasDiscs &&
      !!state.placement?.fallbacks.length &&
      entry(sample(h("circle.fallback", { cx: 11, cy: 7, r: 6 })), "fallback"),
  ];
}

/**
 * @param {Child} mark
 * @param {string} text
 */
function entry(mark, text) {
  return h("li", {}, mark, text);
}

/** @param {...Child} marks */
function sample(...marks) {
  return h("svg.sample", { viewBox: "0 0 22 14", "aria-hidden": "true" }, marks);
}

/** @param {string} kind */
function arrow(kind) {
  return sample(h(`g.arrows.${kind}`, {}, h("path.shaft", { d: "M1 7h14" }), h("path.head", { d: "M22 7l-8 -4v8Z" })));
}

/**
 * @param {import("../base/icons.js").IconName} name
 * @param {string} tone
 */
function badge(name, tone) {
  return h(`span.badge.${tone}`, {}, icon(name));
}
