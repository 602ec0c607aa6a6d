// The lines between the nodes: links that work or fail, hints that wait, and copies that move.
// A kind of line is left out when there would be too many to read.

import { FEW, reaches, reportsLinks } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { at, between } from "./geometry.js";

/**
 * @import { Node, Snapshot } from "../api.js"
 * @import { Point } from "./geometry.js"
 * @import { Scene } from "./scene.js"
 * @typedef {[from: string, to: string]} Pair
 * @typedef {{ above: boolean, below: boolean }} Tagged On which edges a card has tags.
 */

const ARROWS_MAX = 6;
const LINKS_MAX = 28;
/** Lines that all meet in one node stay readable in greater numbers. */
const FAN_MAX = 64;

/**
 * Returns the pairs of nodes for each kind of line.
 * @param {Snapshot} snapshot
 * @param {Node[][]} sides
 * @param {string | null} shown The node whose lines are drawn in any case.
 */
export function findWires({ nodes, ring, plans }, sides, shown) {
  const links = sides.flatMap((side) => pairs(side.filter(reportsLinks)));
  const working = links.filter(([a, b]) => reaches(a, b) && reaches(b, a));
  const failing = links.flatMap(([a, b]) => [
    ...(reaches(a, b) ? [] : [named([a, b])]),
    ...(reaches(b, a) ? [] : [named([b, a])]),
  ]);
  const ends = plans.flatMap((plan) => plan.faults).flatMap((fault) => (fault.ends.length === 2 ? [fault.ends] : []));
  const isDisturbed = (/** @type {Pair} */ [a, b]) =>
    ends.some(([from, to]) => (from.includes(a) && to.includes(b)) || (from.includes(b) && to.includes(a)));
  const hints = nodes.flatMap((node) =>
    node.hints.flatMap(({ target, count }) =>
      node.isAnswering && target && count > 0 ? [pair(node.name, target)] : [],
    ),
  );
  const moves = (ring?.moves ?? []).flatMap(({ from, to }) => (from == null ? [] : [named([nodes[from], nodes[to]])]));
  const arrows = {
    hints: readable(hints, shown, ARROWS_MAX),
    moves: readable([...new Map(moves.map((move) => [move.join(" "), move])).values()], shown, ARROWS_MAX),
  };
  const hasArrow = (/** @type {Pair} */ link) =>
    [...arrows.hints, ...arrows.moves].some((arrow) => arrow.every((name) => link.includes(name)));
  return {
    working: nodes.length > FEW ? [] : working.map(named).filter((link) => !isDisturbed(link) && !hasArrow(link)),
    disturbed: readable(working.map(named).filter(isDisturbed), shown, LINKS_MAX),
    failing: readable(failing, shown, LINKS_MAX),
    ...arrows,
  };
}

/**
 * @param {ReturnType<typeof findWires>} wires
 * @param {Scene} scene
 * @param {(name: string) => Tagged} tagged
 */
export function drawWires(wires, scene, tagged) {
  const ends = (/** @type {Pair[]} */ all) =>
    all.flatMap(([from, to]) => {
      const [a, b] = [scene.places.get(from), scene.places.get(to)];
      return a && b ? [[a, b]] : [];
    });
  // Links bend towards the middle of their side, which keeps them away from the rim and the cut.
  const curved = (/** @type {Pair[]} */ all) =>
    ends(all)
      .map(([a, b]) => `M${at(a)}Q${at(between(between(a, b, 0.5), scene.middles.get(a) ?? a, 0.75))} ${at(b)}`)
      .join("");
  const arrows = (/** @type {string} */ kind, /** @type {Pair[]} */ all) =>
    h(
      `g.arrows.${kind}`,
      { "data-many": all.length > ARROWS_MAX },
      all.flatMap((link) => ends([link]).flatMap(([a, b]) => arrow(a, b, scene, tagged(link[1])))),
    );
  // The half of a failing link that begins at the node which reports it ends in a cross.
  const halves = ends(wires.failing).map(([a, b]) => [a, between(a, b, 0.5)]);
  return [
    h("path.working", { d: curved(wires.working) }),
    h("path.disturbed", { d: curved(wires.disturbed) }),
    h("path.failing", { d: halves.map(([a, middle]) => `M${at(middle)}L${at(a)}`).join("") }),
    h("path.crosses", { d: halves.map(([, middle]) => `M${at(middle)}m-4 -4l8 8m0 -8l-8 8`).join("") }),
    arrows("hints", wires.hints),
    arrows("moves", wires.moves),
  ];
}

/**
 * Draws a curve whose head touches the edge of the node at `to`.
 * @param {Point} from
 * @param {Point} to
 * @param {Scene} scene
 * @param {Tagged} tagged
 */
function arrow(from, to, { form }, tagged) {
  const middle = between(from, to, 0.5);
  const bent = { x: middle.x + (to.y - from.y) * 0.07, y: middle.y - (to.x - from.x) * 0.07 };
  const control = form.kind === "disc" ? between(bent, { x: 0, y: 0 }, 0.6) : bent;
  const along = (/** @type {number} */ t) => between(between(from, control, t), between(control, to, t), t);
  const isOnNode = (/** @type {Point} */ { x, y }) =>
    form.kind === "disc"
      ? Math.hypot(x - to.x, y - to.y) < form.width / 2 + 2
      : (Math.abs(x - to.x) < form.width / 2 + 1 && Math.abs(y - to.y) < form.height / 2 + 1) ||
        (tagged[y < to.y ? "above" : "below"] &&
          Math.abs(x - to.x) < (y < to.y ? 34 : 46) &&
          Math.abs(y - to.y) < form.height / 2 + 12);
  let t = 1;
  while (t > 0.3 && isOnNode(along(t))) t -= 0.005;
  const [tip, before] = [along(t), between(from, control, t)];
  const degrees = (Math.atan2(tip.y - before.y, tip.x - before.x) * 180) / Math.PI;
  return [
    h("path.shaft", { d: `M${at(from)}Q${at(before)} ${at(tip)}` }),
    h("path.head", { d: "M1 0l-8 -4v8Z", transform: `translate(${at(tip)}) rotate(${degrees.toFixed(1)})` }),
  ];
}

/**
 * @param {Pair[]} all
 * @param {string | null} shown
 * @param {number} max
 */
function readable(all, shown, max) {
  const isFan = all.length <= FAN_MAX && all[0]?.some((hub) => all.every((link) => link.includes(hub)));
  return all.length <= max || isFan ? all : all.filter((link) => shown != null && link.includes(shown));
}

/** @param {Node[]} nodes */
function pairs(nodes) {
  return nodes.flatMap((a, index) => nodes.slice(index + 1).map((b) => [a, b]));
}

/** @param {Node[]} link */
function named([from, to]) {
  return pair(from.name, to.name);
}

/**
 * @param {string} from
 * @param {string} to
 * @returns {Pair}
 */
function pair(from, to) {
  return [from, to];
}
