// Finds a place for each node on the plate of its side.
// It takes the richest form in which no node touches another, the rim or the cut: cards with facts,
// cards with only a name or its end, or ever smaller discs with a number.

import { TURN, polar } from "./geometry.js";

/**
 * @typedef {import("./geometry.js").Point} Point
 * @typedef {import("./plates.js").Plate} Plate
 * @typedef {object} Form
 * @property {"card" | "name" | "disc"} kind
 * @property {number} width
 * @property {number} height
 * @property {boolean} [isAbridged] A card then leaves out the disk, and a name its beginning.
 * @typedef {{ form: Form, places: Point[][] }} Arrangement
 */

/** The room that a card leaves above and below itself for its tags. */
const TAG = 10;
const DIAMETERS = [44, 38, 34, 30, 27, 24, 21, 18, 14, 10];

/**
 * @param {Plate[]} plates
 * @param {number[]} counts The number of nodes on each plate.
 * @param {number} radius
 * @param {Form[]} cards The forms of cards to try, the richest one first.
 * @returns {Arrangement}
 */
export function arrange(plates, counts, radius, cards) {
  for (const form of cards) {
    const places = plates.map((plate, side) => placeCards(plate, counts[side], radius, form));
    if (places.every((found, side) => found.length === counts[side])) return { form, places };
  }
  for (const diameter of DIAMETERS) {
    const places = plates.map((plate, side) => placeDiscs(plate, counts[side], radius, diameter));
    if (places.every((found, side) => found.length === counts[side])) return { form: disc(diameter), places };
  }
  return { form: disc(8), places: plates.map((plate, side) => spread(plate, counts[side], radius - 10, 0)) };
}

/**
 * @param {number} diameter
 * @returns {Form}
 */
function disc(diameter) {
  return { kind: "disc", width: diameter, height: diameter };
}

/**
 * Tries ellipses and spacings, and takes the one that leaves the most room. Returns nothing if none fits.
 * @param {Plate} plate
 * @param {number} count
 * @param {number} radius
 * @param {Form} form
 * @returns {Point[]}
 */
function placeCards(plate, count, radius, form) {
  const isWhole = plate.span(radius, 0) === TURN;
  if (count === 1 && isWhole) return [{ x: 0, y: 0 }];
  if (count > 12) return [];
  const steps = isWhole ? [TURN / count] : [0.5, 0.6, 0.7, 0.8, 0.9, 1, 1.1, 1.2, 1.3];
  let best = { room: 5, places: /** @type {Point[]} */ ([]) };
  for (const stretch of [1, 1.15, 1.3, 1.5]) {
    for (let orbit = radius * 0.35; orbit < radius * 0.8; orbit += 4) {
      for (const step of steps) {
        const places = angles(plate, count, step, isWhole).map((angle) => {
          const { x, y } = polar(orbit, angle);
          return { x, y: y * stretch };
        });
        // A circle looks calmer than an ellipse, so the ellipse has to earn its place.
        const room = roomAround(places, plate, radius, form) / stretch ** 3;
        if (room > best.room) best = { room, places };
      }
    }
  }
  return best.places;
}

/**
 * Returns the least distance of a card from the rim and the cut. The distance from other cards counts
 * a third, since lines need room between them.
 * @param {Point[]} places
 * @param {Plate} plate
 * @param {number} radius
 * @param {Form} form
 */
function roomAround(places, plate, radius, { width, height }) {
  let room = Infinity;
  for (const [index, { x, y }] of places.entries()) {
    const corners = [-1, 1].flatMap((across) =>
      [-1, 1].map((down) => ({ x: x + (across * width) / 2, y: y + (down * height) / 2 })),
    );
    room = Math.min(room, ...corners.map(plate.depth));
    room = Math.min(room, radius - Math.hypot(Math.abs(x) + width / 2 - 3, Math.abs(y) + height / 2 - 3));
    for (const other of places.slice(0, index)) {
      room = Math.min(room, Math.max(Math.abs(other.x - x) - width, Math.abs(other.y - y) - height - TAG) / 3);
    }
  }
  return room;
}

/**
 * Puts discs on as few orbits as they need, and leaves the middle free. Returns nothing if they do not fit.
 * @param {Plate} plate
 * @param {number} count
 * @param {number} radius
 * @param {number} diameter
 * @returns {Point[]}
 */
function placeDiscs(plate, count, radius, diameter) {
  const pitch = diameter * 1.36;
  const margin = diameter * 0.85;
  if (plate.span(radius, 0) === TURN) return zigzag(count, radius - margin, pitch);
  /** @type {{ orbit: number, room: number }[]} */
  const orbits = [];
  let total = 0;
  for (let orbit = radius - margin; total < count; orbit -= pitch) {
    const span = plate.span(orbit, margin);
    if (orbit < radius * 0.3 || span === 0) return [];
    const room = Math.floor((Math.min(span, TURN - pitch / orbit) * orbit) / pitch) + 1;
    orbits.push({ orbit, room });
    total += room;
  }
  let left = count;
  return orbits.flatMap(({ orbit, room }) => {
    const taken = Math.round((left * room) / total);
    left -= taken;
    total -= room;
    return spread(plate, taken, orbit, margin);
  });
}

/**
 * Goes around a whole disc in equal steps, and takes the orbits in turn.
 * @param {number} count
 * @param {number} outermost
 * @param {number} pitch
 * @returns {Point[]}
 */
function zigzag(count, outermost, pitch) {
  for (let orbits = 1; (orbits - 1) * pitch < outermost * 0.4; orbits += 1) {
    const each = Math.ceil(count / orbits);
    const orbit = (/** @type {number} */ index) => outermost - (index % orbits) * pitch * (orbits === 2 ? 0.9 : 1);
    if (each * pitch > TURN * orbit(orbits - 1)) continue;
    return Array.from({ length: count }, (_, index) => polar(orbit(index), (index * TURN) / (each * orbits)));
  }
  return [];
}

/**
 * @param {Plate} plate
 * @param {number} count
 * @param {number} orbit
 * @param {number} margin
 */
function spread(plate, count, orbit, margin) {
  const span = plate.span(orbit, margin);
  const step = span === TURN ? TURN / count : Math.min(span / Math.max(count - 1, 1), TURN / count, 0.6);
  return angles(plate, count, step, span === TURN).map((angle) => polar(orbit, angle));
}

/**
 * The nodes of a whole disc go clockwise from the top. On a left half they go downwards, as on a right one.
 * @param {Plate} plate
 * @param {number} count
 * @param {number} step
 * @param {boolean} isWhole
 */
function angles(plate, count, step, isWhole) {
  const first = isWhole ? 0 : (count - 1) / 2;
  const direction = plate.middle < 0 ? -1 : 1;
  return Array.from({ length: count }, (_, index) => plate.middle + direction * (index - first) * step);
}
