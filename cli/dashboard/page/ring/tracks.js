// The ring itself. Each partition is a slice across concentric tracks, and each copy has its owner's colour.
// In a small cluster each node has a track of its own, with gaps where others own the partition.
// A large one has N tracks, with the first owner outermost. A lane outside marks partitions that differ or move.

import { FEW, colourOf } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { TURN, angleOf, arc, at, polar, runs } from "./geometry.js";

/**
 * @import { Node, Placement, Ring } from "../api.js"
 * @typedef {{ outer: number, inner: number }} Band The radii between which the tracks lie.
 */

/** The room that the lane and the key's pin need around the tracks. */
export const MARGIN = 26;

/** The share of its room that a track fills. */
const FILL = 0.86;
/** The width of a letter in the pin. Only plain ASCII is put there, whose letters are all equally wide. */
const LETTER_WIDTH = 7.2;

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
  const hasOwnTracks = nodes.length <= FEW;
  const pitch = (band.outer - band.inner) / (hasOwnTracks ? nodes.length : ring.owners[0].length);
  const radius = (/** @type {number} */ track) => Math.round((band.outer - (track + 0.5) * pitch) * 100) / 100;
  const of = [ring.owners, band.outer, ...nodes.map((node) => node.name)].join(" ");
  if (drawn.of !== of) {
    const paths = nodes.map((_, node) =>
      hasOwnTracks
        ? arcs(ring, radius(node), (row) => row.includes(node))
        : ring.owners[0].map((_, rank) => arcs(ring, radius(rank), (row) => row[rank] === node)).join(""),
    );
    drawn = { of, paths };
  }
  const rails = nodes.map(
    (node, index) =>
      hasOwnTracks &&
      node.isAnswering &&
      shown == null &&
      h("circle.rail", { r: radius(index), "stroke-width": pitch * FILL, vars: colourOf(node.name) }),
  );
  const copies = nodes.map((node, index) =>
    h("path.track", {
      key: node.name,
      d: drawn.paths[index],
      "stroke-width": pitch * FILL,
      vars: colourOf(node.name),
      "data-silent": !node.isAnswering,
      "data-shown": shown != null && String(shown === node.name),
    }),
  );
  return [...rails, ...copies];
}

/**
 * @param {Ring} ring
 * @param {Band} band
 */
export function lane(ring, { outer }) {
  const middle = (/** @type {number} */ partition) => ((partition + 0.5) / ring.owners.length) * TURN;
  const ticks = (/** @type {number[]} */ partitions, /** @type {number} */ length) =>
    partitions.map((p) => `M${at(polar(outer + 5, middle(p)))}L${at(polar(outer + 5 + length, middle(p)))}`).join("");
  const width = Math.max(1.2, Math.min(1.6, (TURN * outer * 0.5) / ring.owners.length));
  const dots = ring.moves.map((move) => `M${at(polar(outer + 9, middle(move.partition)))}h0`).join("");
  return [
    h("path.not-compared", { d: ticks(ring.notCompared, 2), "stroke-width": width * 0.6 }),
    h("path.differing", { d: ticks(ring.differing, ring.differing.length > 32 ? 6 : 10), "stroke-width": width }),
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
 * Marks the key's place. The key itself stands next to the pin where the corner of the room allows it.
 * @param {number} angle
 * @param {Band} band
 * @param {string} key
 * @param {number} roomWidth
 */
export function pin(angle, { outer }, key, roomWidth) {
  const { x, y } = polar(outer + 14, angle);
  const width = key.length * LETTER_WIDTH + 8;
  const isNamed = /^[ -~]{1,20}$/.test(key) && Math.abs(x) + 11 + width < roomWidth / 2;
  const [extra, side] = [isNamed ? width : 0, x < 0 ? -1 : 1];
  return h(
    "g.pin",
    {},
    h("rect", { x: x - 11 - (side < 0 ? extra : 0), y: y - 11, width: 22 + extra, height: 22, rx: 11 }),
    icon("key", { x: x - 6.5, y: y - 6.5, width: 13, height: 13 }),
    isNamed && h("text", { x: x + side * (6 + width / 2), y: y + 4 }, key),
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
 * Returns the path that covers some partitions on one track.
 * @param {Ring} ring
 * @param {number} radius
 * @param {(owners: number[]) => boolean} isCovered
 */
function arcs({ owners }, radius, isCovered) {
  const slice = TURN / owners.length;
  const partitions = owners.flatMap((row, partition) => (isCovered(row) ? [partition] : []));
  return runs(partitions)
    .map(([first, end]) => arc(radius, first * slice, end * slice))
    .join("");
}
