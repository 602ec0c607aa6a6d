// The ring itself. Each partition is a slice, and each of its N copies lies on a track, in the colour
// of the owner. The first owner is outermost. A lane outside marks partitions that differ or move.

import { colourOf } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { TURN, angleOf, arc, at, polar, runs } from "./geometry.js";

/**
 * @import { Node, Placement, Ring } from "../api.js"
 * @typedef {{ outer: number, inner: number }} Band The radii between which the tracks lie.
 */

/** The room that the lane and the key's pin need around the tracks. */
export const MARGIN = 30;

/** The paths change only with the layout or the size, and there can be thousands of arcs in them. */
let drawn = { of: "", paths: /** @type {string[]} */ ([]) };

/**
 * @param {Ring | null} ring
 * @param {Node[]} nodes
 * @param {Band} band
 * @param {string | null} shown The node whose copies stand out.
 */
export function tracks(ring, nodes, band, shown) {
  if (!ring)
    return [h("circle.no-tracks", { r: (band.outer + band.inner) / 2, "stroke-width": band.outer - band.inner })];
  const pitch = (band.outer - band.inner) / ring.owners[0].length;
  const of = [ring.version, band.outer, ...nodes.map((node) => node.name)].join(" ");
  if (drawn.of !== of) drawn = { of, paths: nodes.map((_, index) => copiesOf(index, ring, band.outer, pitch)) };
  return nodes.map((node, index) =>
    h("path.track", {
      key: node.name,
      d: drawn.paths[index],
      "stroke-width": pitch * 0.82,
      vars: colourOf(node.name),
      "data-silent": !node.isAnswering,
      "data-shown": shown != null && String(shown === node.name),
    }),
  );
}

/**
 * @param {Ring} ring
 * @param {Band} band
 */
export function lane(ring, { outer }) {
  const middle = (/** @type {number} */ partition) => ((partition + 0.5) / ring.owners.length) * TURN;
  const ticks = (/** @type {number[]} */ partitions, /** @type {number} */ length) =>
    partitions.map((p) => `M${at(polar(outer + 5, middle(p)))}L${at(polar(outer + 5 + length, middle(p)))}`).join("");
  const width = Math.max(1.2, Math.min(2.5, (TURN * outer * 0.5) / ring.owners.length));
  const dots = ring.moves.map((move) => `M${at(polar(outer + 9, middle(move.partition)))}h0`).join("");
  return [
    h("path.not-compared", { d: ticks(ring.notCompared, 2), "stroke-width": width * 0.6 }),
    h("path.differing", { d: ticks(ring.differing, 9), "stroke-width": width }),
    h("path.moving", { d: dots }),
  ];
}

/**
 * Frames one partition across all tracks.
 * @param {Ring} ring
 * @param {number} partition
 * @param {Band} band
 */
export function frame(ring, partition, { outer, inner }) {
  const middle = ((partition + 0.5) / ring.owners.length) * TURN;
  const half = Math.max(TURN / ring.owners.length / 2, 2 / outer) + 1 / outer;
  const corner = (/** @type {number} */ side) => at(polar(inner - 2, middle + side * half));
  const back = `A${inner - 2} ${inner - 2} 0 0 0 ${corner(-1)}`;
  return h("path.frame", { d: `${arc(outer + 2, middle - half, middle + half)}L${corner(1)}${back}Z` });
}

/**
 * @param {Ring} ring
 * @param {Placement} placement
 */
export function angleOfKey(ring, placement) {
  return ((placement.partition + 0.5) / ring.owners.length) * TURN;
}

/**
 * @param {number} angle
 * @param {Band} band
 */
export function pin(angle, { outer }) {
  const centre = polar(outer + 17, angle);
  return h(
    "g.pin",
    {},
    h("path.stem", { d: `M${at(polar(outer + 2, angle))}L${at(centre)}` }),
    h("circle", { cx: centre.x, cy: centre.y, r: 11 }),
    icon("key", { x: centre.x - 7, y: centre.y - 7, width: 14, height: 14 }),
  );
}

/**
 * Returns the partition at a point, if the point lies on the tracks or the lane.
 * @param {import("./geometry.js").Point} point
 * @param {Ring} ring
 * @param {Band} band
 */
export function partitionAt(point, ring, { outer, inner }) {
  const radius = Math.hypot(point.x, point.y);
  return radius < inner || radius > outer + 16 ? null : Math.floor((angleOf(point) / TURN) * ring.owners.length);
}

/**
 * @param {number} node
 * @param {Ring} ring
 * @param {number} outer
 * @param {number} pitch
 */
function copiesOf(node, { owners }, outer, pitch) {
  const slice = TURN / owners.length;
  const gap = slice * outer > 4 ? 0.6 / outer : 0;
  const arcs = owners[0].flatMap((_, track) => {
    const partitions = owners.flatMap((row, partition) => (row[track] === node ? [partition] : []));
    const radius = Math.round((outer - (track + 0.5) * pitch) * 100) / 100;
    return runs(partitions).map(([first, end]) => arc(radius, first * slice + gap, end * slice - gap));
  });
  return arcs.join("");
}
