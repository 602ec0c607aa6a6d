// Points and paths around the centre of the ring, in pixels.
// An angle is in radians. It is 0 at the top and grows clockwise, as the partitions do.

/** @typedef {{ x: number, y: number }} Point */

export const TURN = 2 * Math.PI;

/**
 * @param {number} radius
 * @param {number} angle
 * @returns {Point}
 */
export function polar(radius, angle) {
  return { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) };
}

/**
 * Returns an angle from 0 up to a whole turn.
 * @param {Point} point
 */
export function angleOf({ x, y }) {
  return (Math.atan2(x, -y) + TURN) % TURN;
}

/**
 * Writes a point for a path.
 * @param {Point} point
 */
export function at({ x, y }) {
  return `${x.toFixed(2)} ${y.toFixed(2)}`;
}

/**
 * Returns the path of an arc. It is drawn in two halves, so that it can be a whole circle.
 * @param {number} radius
 * @param {number} from
 * @param {number} to
 */
export function arc(radius, from, to) {
  const bend = (/** @type {number} */ angle) => `A${radius} ${radius} 0 0 1 ${at(polar(radius, angle))}`;
  return `M${at(polar(radius, from))}${to - from > Math.PI ? bend((from + to) / 2) : ""}${bend(to)}`;
}

/**
 * Returns the point that lies this share of the way from `from` to `to`.
 * @param {Point} from
 * @param {Point} to
 * @param {number} share
 * @returns {Point}
 */
export function between(from, to, share) {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

/**
 * Joins ascending numbers into runs, each as its first number and the one after its last.
 * @param {number[]} numbers
 */
export function runs(numbers) {
  /** @type {[number, number][]} */
  const found = [];
  for (const value of numbers) {
    const last = found.at(-1);
    if (last?.[1] === value) last[1] += 1;
    else found.push([value, value + 1]);
  }
  return found;
}
