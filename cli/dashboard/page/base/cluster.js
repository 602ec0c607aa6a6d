// What follows from a snapshot: the sides of a cut, the links that fail besides, and each node's condition.
// The sides come from what the nodes report, and never from a fault plan. So a real cut shows too.

import { age, count, size } from "./format.js";
import { snapshotAge, state } from "./state.js";

/**
 * @import { Node, Snapshot } from "../api.js"
 * @import { IconName } from "./icons.js"
 * @typedef {{ icon: IconName, text: string, tone: "critical" | "warning" | "busy" }} Condition
 */

/** Up to this many nodes have a chosen colour, a track of their own, and lines for their links. */
export const FEW = 8;

/** A follower that has not caught up with its leader for this long says so. */
const BEHIND_MS = 5000;

/** @type {WeakMap<Node[], Map<string, string>>} */
const palettes = new WeakMap();

/**
 * Groups the nodes that reach each other, directly or not, with the smallest group first. Without a cut there is one.
 * A silent node reports nothing, so it joins a side that still reaches it, or else the largest one.
 * @param {Node[]} nodes
 * @returns {Node[][]}
 */
export function sides(nodes) {
  const left = new Set(nodes.filter(reportsLinks));
  /** @type {Node[][]} */
  const found = [];
  for (const first of left) {
    left.delete(first);
    const side = [first];
    for (const member of side) {
      for (const other of left) {
        if (reaches(member, other) || reaches(other, member)) {
          left.delete(other);
          side.push(other);
        }
      }
    }
    found.push(side);
  }
  if (found.length < 2) return [nodes];
  const largest = found.reduce((most, side) => (side.length > most.length ? side : most));
  const homes = nodes.map(
    (node) =>
      found.find((side) => side.includes(node)) ??
      found.find((side) => node.isMember && side.some((member) => reaches(member, node))) ??
      largest,
  );
  return found.map((side) => nodes.filter((_, index) => homes[index] === side)).sort((a, b) => a.length - b.length);
}

/**
 * Says whether we know whom this node reaches. A paused one counts as answering for a few more seconds.
 * @param {Node} node
 */
export function reportsLinks(node) {
  return node.isAnswering && node.isMember && !node.faults.includes("pause");
}

/**
 * @param {Node} from
 * @param {Node} to
 */
export function reaches(from, to) {
  return !from.unreached.includes(to.name);
}

/**
 * Returns the most important thing that is unusual about a node.
 * @param {Node} node
 * @returns {Condition | null}
 */
export function condition(node) {
  if (node.faults.includes("pause")) return { icon: "pause", text: "paused", tone: "warning" };
  if (node.state === "asked") return { icon: "clock", text: "being asked", tone: "busy" };
  if (!node.isAnswering) {
    const since = node.ageMs == null ? "" : ` · ${age(node.ageMs + 1000 * Math.floor(snapshotAge() / 1000))}`;
    return { icon: "cross", text: `${node.state}${since}`, tone: node.state === "opening" ? "busy" : "critical" };
  }
  if (node.disk?.isFull) return { icon: "trouble", text: "disk full", tone: "critical" };
  if (node.store?.keysDamaged) {
    const text = count(node.store.keysDamaged, "damaged key");
    return { icon: "trouble", text, tone: node.store.keysLost > 0 ? "critical" : "warning" };
  }
  if (node.state !== "serving") return { icon: "clock", text: node.state, tone: "busy" };
  if (node.faults.length > 0) return { icon: "bolt", text: node.faults[0], tone: "warning" };
  if (!node.leads && node.behindMs != null && node.behindMs > BEHIND_MS) {
    return { icon: "clock", text: `${age(node.behindMs)} behind`, tone: "warning" };
  }
  return node.duty ? { icon: "move", text: node.duty, tone: "busy" } : null;
}

/** @param {Node} node */
export function hintsKept(node) {
  return node.hints.reduce((sum, hints) => sum + hints.count, 0);
}

/**
 * Says how much a node stores, as far as it has told.
 * @param {Node} node
 */
export function holdings({ keys, disk }) {
  const known = [keys != null && count(keys, "key"), disk?.bytesStored != null && size(disk.bytesStored)];
  return known.filter(Boolean).join(" · ");
}

/** @param {Snapshot} snapshot */
export function hasLeader({ cluster }) {
  return cluster.mode === "leader" || cluster.mode === "unsafe-leader";
}

/**
 * Returns the custom property that gives an element the colour of a node.
 * @param {string} name
 * @returns {Record<string, string>}
 */
export function colourOf(name) {
  const nodes = state.snapshot?.nodes ?? [];
  const palette = palettes.get(nodes) ?? paletteOf(nodes);
  palettes.set(nodes, palette);
  return { node: palette.get(name) ?? "var(--faint)" };
}

/**
 * Many nodes share a range of hues, zone by zone. It leaves out red and amber, which mean trouble.
 * @param {Node[]} nodes
 */
function paletteOf(nodes) {
  if (nodes.length <= FEW) return new Map(nodes.map((node, index) => [node.name, `var(--node-${index})`]));
  const hue = (/** @type {number} */ index) => Math.round(175 + (160 * index) / (nodes.length - 1));
  const colour = (/** @type {number} */ index) => `oklch(var(--node-lightness-${index % 2}) 0.11 ${hue(index)})`;
  return new Map(byZone(nodes).map((node, index) => [node.name, colour(index)]));
}

/** @param {Node[]} nodes */
export function byZone(nodes) {
  return nodes.toSorted((a, b) => a.zone.localeCompare(b.zone));
}
