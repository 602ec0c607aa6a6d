// The disc inside the ring stands for the network. A cut breaks it into one plate for each side.
// Two sides lie left and right of a straight gap, and more sides are wedges.

import { TURN, arc, at, polar } from "./geometry.js";

/**
 * @typedef {import("./geometry.js").Point} Point
 * @typedef {object} Plate
 * @property {string} outline
 * @property {number} middle The angle around which its nodes gather.
 * @property {(radius: number, margin: number) => number} span The angle that it covers at this radius,
 *   if one keeps `margin` away from the cut.
 * @property {(point: Point) => number} depth How far a point is from the cut. It is negative beyond the plate.
 * @typedef {{ plates: Plate[], cut: string, mark: Point | null }} Broken
 */

/** Half the width of the gap between two plates. */
const GAP = 12;

/**
 * @param {number[]} counts The number of nodes on each side.
 * @param {number} radius
 * @returns {Broken}
 */
export function breakDisc(counts, radius) {
  if (counts.length === 2) return halves(counts, radius);
  if (counts.length > 2) return wedges(counts, radius);
  const whole = { outline: `${arc(radius, 0, TURN)}Z`, middle: 0, span: () => TURN, depth: () => Infinity };
  return { plates: [whole], cut: "", mark: null };
}

/**
 * @param {number[]} counts
 * @param {number} radius
 * @returns {Broken}
 */
function halves([left, right], radius) {
  const x = radius * 0.36 * ((left - right) / (left + right));
  const plates = [-1, 1].map((sign) => {
    const middle = (sign * TURN) / 4;
    const span = (/** @type {number} */ orbit, /** @type {number} */ margin) =>
      2 * Math.acos(clamp((sign * x + GAP + margin) / orbit));
    const half = span(radius, 0) / 2;
    const depth = (/** @type {Point} */ point) => sign * (point.x - x) - GAP;
    return { outline: `${arc(radius, middle - half, middle + half)}Z`, middle, span, depth };
  });
  const y = Math.sqrt(radius ** 2 - x ** 2);
  return { plates, cut: `M${at({ x, y: -y })}L${at({ x, y })}`, mark: { x, y: 26 - y } };
}

/**
 * Half of the disc is shared equally and half by size, so that a lone node has room too.
 * @param {number[]} counts
 * @param {number} radius
 * @returns {Broken}
 */
function wedges(counts, radius) {
  const total = counts.reduce((sum, count) => sum + count);
  const gap = counts.length > 8 ? 2 : GAP * 0.7;
  let start = 0;
  let cut = "";
  const plates = counts.map((count) => {
    const width = (TURN / 2) * (1 / counts.length + count / total);
    const middle = start + width / 2;
    const span = (/** @type {number} */ orbit, /** @type {number} */ margin) =>
      Math.max(0, width - 2 * Math.asin(clamp((gap + margin) / orbit)));
    const depth = (/** @type {Point} */ { x, y }) => {
      const along = x * Math.sin(middle) - y * Math.cos(middle);
      const across = Math.abs(x * Math.cos(middle) + y * Math.sin(middle));
      return along * Math.sin(width / 2) - across * Math.cos(width / 2) - gap;
    };
    const half = span(radius, 0) / 2;
    const tip = polar(gap / Math.sin(width / 2), middle);
    if (counts.length <= 8) cut += `M0 0L${at(polar(radius, start))}`;
    start += width;
    return { outline: `${arc(radius, middle - half, middle + half)}L${at(tip)}Z`, middle, span, depth };
  });
  return { plates, cut, mark: { x: 0, y: 0 } };
}

/** @param {number} value */
function clamp(value) {
  return Math.max(-1, Math.min(1, value));
}
