// Puts the ring together from its tracks, plates, lines and nodes, and follows the pointer and the keys on it.
// The nodes are one stop of the Tab key, and the arrow keys go from one to the next.

import { sides as findSides } from "../base/cluster.js";
import { byId, h, render } from "../base/dom.js";
import { count, list } from "../base/format.js";
import { icon } from "../base/icons.js";
import { change, state } from "../base/state.js";
import { TURN, angleOf, arc, polar } from "./geometry.js";
import { legend } from "./legend.js";
import { describe, nodeButton, tagged } from "./nodes.js";
import { sceneOf } from "./scene.js";
import { angleOfKey, frame, lane, partitionAt, pin, tracks } from "./tracks.js";
import { drawWires, findWires } from "./wires.js";

/**
 * @import { Node, Snapshot } from "../api.js"
 * @import { Scene } from "./scene.js"
 */

const stage = byId("stage");
const buttons = byId("ring-nodes");

let size = 0;
/** @type {Scene | null} */
let scene = null;
/** @type {number | null} The partition under the pointer. */
let partition = null;
/** @type {string | null} The node that the Tab key stops at. */
let stop = null;
/** @type {(name: string) => void} */
let choose = () => {};

/** @param {(name: string) => void} onChoose Is called when a person presses a node. */
export function startRing(onChoose) {
  choose = onChoose;
  new ResizeObserver(() => {
    size = 2 * Math.floor(Math.min(stage.clientWidth, stage.clientHeight) / 2);
    change();
  }).observe(stage);
  stage.addEventListener("pointermove", follow);
  stage.addEventListener("pointerleave", () => point(null, null));
  buttons.addEventListener("focusin", ({ target }) => {
    stop = nameAt(target);
    if (target instanceof Element && target.matches(":focus-visible")) point(stop, null);
  });
  buttons.addEventListener("focusout", () => point(null, null));
  buttons.addEventListener("keydown", step);
}

/** @param {Snapshot} snapshot */
export function drawRing(snapshot) {
  if (size === 0) return;
  const { nodes } = snapshot;
  const sides = findSides(nodes);
  const now = (scene = sceneOf(sides, size));
  const shown = nodes.find((node) => node.name === (state.pointed ?? state.selected)) ?? null;
  const wires = findWires(snapshot, sides, shown?.name ?? null);
  const first = nodes.find((node) => node.name === stop) ?? nodes[0];
  render(byId("ring-picture"), picture(snapshot, sides, now, wires, shown));
  render(
    buttons,
    nodes.map((node) =>
      nodeButton(node, snapshot, now, { tabindex: node === first ? 0 : -1, click: () => choose(node.name) }),
    ),
  );
  render(byId("ring-caption"), caption(snapshot, shown));
  render(byId("legend"), legend(snapshot, wires, sides.length, now.form.kind === "disc"));
}

/**
 * @param {Snapshot} snapshot
 * @param {Node[][]} sides
 * @param {Scene} scene
 * @param {ReturnType<typeof findWires>} wires
 * @param {Node | null} shown
 */
function picture(snapshot, sides, scene, wires, shown) {
  const { ring, nodes } = snapshot;
  const { band, disc, form } = scene;
  const { placement } = state;
  const angle = ring && placement ? angleOfKey(ring, placement) : 0;
  const isBare = Object.values(wires).every((pairs) => pairs.length === 0);
  const hasMiddle = form.kind === "disc" && sides.length === 1;
  const serving = nodes.filter((node) => node.isAnswering && node.state === "serving").length;
  const label = [
    ring ? `A ring of ${count(ring.owners.length, "partition")}.` : "The ring is not known yet.",
    sides.length > 1 && `The network is cut: ${sides.map((side) => list(side.map((node) => node.name))).join(" | ")}.`,
    placement && `The key is in partition ${placement.partition}.`,
  ];
  return h(
    "svg",
    {
      width: size,
      height: size,
      viewBox: `${-size / 2} ${-size / 2} ${size} ${size}`,
      role: "img",
      "aria-label": label.filter(Boolean).join(" "),
    },
    sides.length > 1 && h("circle.gap", { r: band.inner - 8 }),
    disc.plates.map((plate) => h("path.plate", { d: plate.outline })),
    h("path.cut", { d: disc.cut }),
    h("g.tracks", {}, tracks(ring, nodes, band, shown?.name ?? null)),
    ring && lane(ring, band),
    hasMiddle && zones(nodes, scene),
    hasMiddle && isBare && h("text.total", { y: 4 }, String(serving)),
    hasMiddle &&
      isBare &&
      h("text.total-unit", { y: 26 }, serving < nodes.length ? `of ${nodes.length} nodes serve` : "nodes serve"),
    drawWires(wires, scene, (name) => tagged(name, snapshot)),
    disc.mark && scissors(disc.mark),
    ring && partition != null && frame(ring, partition, band),
    ring &&
      placement &&
      h(
        "g.key",
        {},

        frame(ring, placement.partition, band),
        pin(angle, band, state.subject?.key ?? "", stage.clientWidth),
      ),
  );
}

/** @param {import("./geometry.js").Point} point */
function scissors({ x, y }) {
  const mark = icon("cut", { x: x - 8, y: y - 8, width: 16, height: 16 });
  return h("g.scissors", {}, h("circle", { cx: x, cy: y, r: 14 }), mark);
}

/**
 * Names the zones along the inside of the discs, which are sorted by zone.
 * @param {Node[]} nodes
 * @param {Scene} scene
 */
function zones(nodes, { places, form }) {
  const radius = Math.round(
    Math.min(...[...places.values()].map(({ x, y }) => Math.hypot(x, y))) - form.width / 2 - 12,
  );
  const names = [...new Set(nodes.map((node) => node.zone))].filter(Boolean);
  return names.flatMap((zone, index) => {
    const points = nodes.flatMap((node) => (node.zone === zone ? (places.get(node.name) ?? []) : []));
    const angles = points.map((point) => (angleOf(point) + 1e-6) % TURN);
    const slack = (TURN / nodes.length) * 0.15;
    const [from, to] = [Math.min(...angles) - slack, Math.max(...angles) + slack];
    // In the lower half, the text runs against the clock so that it stands upright.
    const middle = (from + to) / 2;
    const isLow = Math.cos(middle) < -0.1;
    const line = radius - (isLow ? 7 : 15);
    const [a, b] = [polar(line, middle + (isLow ? 1.5 : -1.5)), polar(line, middle + (isLow ? -1.5 : 1.5))];
    const text = `zone ${zone}`;
    return [
      h("path.zone", { d: arc(radius, from, to) }),
      h("path.unseen", { id: `zone-${index}`, d: `M${a.x} ${a.y}A${line} ${line} 0 0 ${isLow ? 0 : 1} ${b.x} ${b.y}` }),
      text.length * 7 < (to - from) * line &&
        h("text.zone-name", {}, h("textPath", { href: `#zone-${index}`, startOffset: "50%" }, text)),
    ];
  });
}

/**
 * @param {Snapshot} snapshot
 * @param {Node | null} shown
 */
function caption(snapshot, shown) {
  const { ring, nodes } = snapshot;
  const lines = (/** @type {string} */ title, /** @type {string[]} */ facts) => [
    h("strong", {}, title),
    ...facts.map((fact) => h("span", {}, fact)),
  ];
  if (ring && partition != null && partition < ring.owners.length) {
    const moves = ring.moves.filter((move) => move.partition === partition);
    return lines(`Partition ${partition}`, [
      ...ring.owners[partition].map((owner) => nodes[owner].name),
      ...(ring.differing.includes(partition) ? ["Its owners differ."] : []),
      ...moves.map((move) => `A copy moves to ${nodes[move.to].name}.`),
    ]);
  }
  if (!shown || !state.pointed) return [];
  return lines(shown.name, [...describe(shown, snapshot), `owns ${count(shown.partitions, "partition")}`]);
}

/** @param {PointerEvent} event */
function follow(event) {
  const box = stage.getBoundingClientRect();
  const at = { x: event.clientX - box.left - box.width / 2, y: event.clientY - box.top - box.height / 2 };
  const ring = state.snapshot?.ring;
  point(nameAt(event.target), ring && scene ? partitionAt(at, ring, scene.band) : null);
}

/**
 * @param {string | null} pointed
 * @param {number | null} pointedPartition
 */
function point(pointed, pointedPartition) {
  if (pointed === state.pointed && pointedPartition === partition) return;
  partition = pointedPartition;
  change({ pointed });
}

/** @param {KeyboardEvent} event */
function step(event) {
  const all = [...buttons.querySelectorAll("button")];
  const index = all.findIndex((button) => button === event.target);
  /** @type {Record<string, number | undefined>} */
  const goals = {
    ArrowRight: index + 1,
    ArrowDown: index + 1,
    ArrowLeft: index - 1,
    ArrowUp: index - 1,
    Home: 0,
    End: -1,
  };
  const goal = goals[event.key];
  if (event.key === "Escape") change({ selected: null });
  if (goal == null) return;
  event.preventDefault();
  all.at(goal % all.length)?.focus();
}

/** @param {EventTarget | null} target */
function nameAt(target) {
  return target instanceof Element ? (target.closest("[data-node]")?.getAttribute("data-node") ?? null) : null;
}
