// Decides where everything of the ring lies, given the room and the sides of the network.
// The result is kept until one of them changes, so that nodes stand still while their figures change.

import { FEW, byZone } from "../base/cluster.js";
import { arrange } from "./arrange.js";
import { TURN, angleOf, between } from "./geometry.js";
import { breakDisc } from "./plates.js";
import { MARGIN } from "./tracks.js";

/**
 * @import { Node } from "../api.js"
 * @import { Form } from "./arrange.js"
 * @import { Point } from "./geometry.js"
 * @typedef {object} Scene
 * @property {import("./tracks.js").Band} band
 * @property {import("./plates.js").Broken} disc
 * @property {Form} form
 * @property {Map<string, Point>} places
 * @property {Map<Point, Point>} middles For each place, the middle of all places on its side.
 * @property {Map<string, string>} labels What stands for each name where there is no room for it.
 */

/** What a card needs besides its text. ring.css has the same measures. */
const CARD = { padding: 38, line: 15, height: 30 };

const ruler = new OffscreenCanvas(1, 1).getContext("2d");
/** @type {{ of: string, scene: Scene } | null} */
let kept = null;

/**
 * @param {Node[][]} sides
 * @param {number} size The width and height of the room.
 * @returns {Scene}
 */
export function sceneOf(sides, size) {
  const of = JSON.stringify([size, sides.map((side) => side.map((node) => [node.name, node.zone]))]);
  if (kept?.of !== of) kept = { of, scene: build(sides, size) };
  return kept.scene;
}

/**
 * @param {Node[][]} sides
 * @param {number} size
 * @returns {Scene}
 */
function build(sides, size) {
  const outer = Math.max(size / 2 - MARGIN, 120);
  const count = sides.flat().length;
  const thickness = count > FEW ? 0.1 : Math.min(0.13, 0.032 * count);
  const band = { outer, inner: Math.round(outer * (1 - thickness)) };
  const radius = band.inner - 7;
  const counts = sides.map((side) => side.length);
  const disc = breakDisc(counts, radius);
  const { form, places } = arrange(disc.plates, counts, radius, cards(sides.flat()));
  const placed = sides.flatMap((side, index) => {
    const isByZone = form.kind === "disc" && sides.length === 1;
    const nodes = isByZone ? byZone(side) : side;
    const order = (/** @type {Point} */ point) => (sides.length === 1 ? (angleOf(point) + 1e-6) % TURN : point.y);
    const points = places[index].toSorted((a, b) => order(a) - order(b));
    return nodes.map((node, rank) => /** @type {const} */ ([node.name, points[rank]]));
  });
  const middles = places.flatMap((side) => {
    const middle = side.reduce((mean, point, index) => between(mean, point, 1 / (index + 1)), { x: 0, y: 0 });
    return side.map((point) => /** @type {const} */ ([point, middle]));
  });
  return { band, disc, form, places: new Map(placed), middles: new Map(middles), labels: labels(sides.flat()) };
}

/**
 * @param {Node[]} nodes
 * @returns {Form[]}
 */
function cards(nodes) {
  const family = getComputedStyle(document.body).fontFamily;
  const widest = (/** @type {string} */ font, /** @type {string[]} */ texts) => {
    if (ruler) ruler.font = `${font} ${family}`;
    return Math.ceil(Math.max(0, ...texts.map((text) => ruler?.measureText(text).width ?? text.length * 9)));
  };
  const [names, zones] = [nodes.map((node) => node.name), nodes.map((node) => node.zone).filter(Boolean)];
  const name = widest("600 13px", names) + CARD.padding;
  const facts = (/** @type {string} */ longest) =>
    widest("11px", [longest, ...zones.map((zone) => `zone ${zone}`)]) + 14;
  const height = CARD.height + 10 + CARD.line * (zones.length > 0 ? 2 : 1);
  return [
    { kind: "card", width: Math.max(name, facts("9,999 keys · 999 MiB")), height },
    { kind: "card", width: Math.max(name, facts("9,999 keys"), 96), height, isAbridged: true },
    { kind: "name", width: Math.max(name, 96), height: CARD.height + 10 },
    { kind: "name", width: 84, height: CARD.height + 10, isAbridged: true },
  ];
}

/**
 * Takes the number at the end of each name if those differ, and else numbers the nodes.
 * @param {Node[]} nodes
 */
function labels(nodes) {
  const names = nodes.map((node) => node.name).sort(new Intl.Collator("en", { numeric: true }).compare);
  const numbers = names.map((name) => /(?<!\d)\d{1,3}$/.exec(name)?.[0] ?? "");
  const areDistinct = !numbers.includes("") && new Set(numbers).size === names.length;
  return new Map(names.map((name, index) => [name, areDistinct ? numbers[index] : String(index + 1)]));
}
