// The nodes inside the ring, as buttons. A card shows its facts and tags, and a disc only a number and a badge.
// Either has the whole story as its accessible name.

import { colourOf, condition, hintsKept, holdings } from "../base/cluster.js";
import { h } from "../base/dom.js";
import { count, list, short } from "../base/format.js";
import { icon } from "../base/icons.js";
import { state } from "../base/state.js";

/**
 * @import { Node, Snapshot } from "../api.js"
 * @import { IconName } from "../base/icons.js"
 * @import { Scene } from "./scene.js"
 * @typedef {{ icon: IconName, text: string, tone: string, brief?: string }} Tag
 */

/**
 * @param {Node} node
 * @param {Snapshot} snapshot
 * @param {Scene} scene
 * @param {import("../base/dom.js").Attributes} attributes
 */
export function nodeButton(node, snapshot, { form, places, labels }, attributes) {
  const { x, y } = places.get(node.name) ?? { x: 0, y: 0 };
  const px = (/** @type {number} */ value) => `${Math.round(value)}px`;
  const box = { x: px(x - form.width / 2), y: px(y - form.height / 2), width: px(form.width), height: px(form.height) };
  const [role, side] = [roleOf(node), state.chosenSides.get(node.name)];
  const below = troubles(node, snapshot);
  /** @type {Tag[]} */
  const leads =
    node.leads && node.isAnswering ? [{ icon: "leader", text: `leader · term ${node.term}`, tone: "leader" }] : [];
  /** @type {Tag[]} */
  const owns = role === "owner" ? [{ icon: "key", text: "owner", tone: "owner" }] : [];
  const badge = below.find((tag) => tag.tone === "critical") ?? leads[0] ?? owns[0] ?? below[0];
  const content =
    form.kind === "disc"
      ? [
          form.width >= 18 && labels.get(node.name),
          badge && h(`span.badge.${badge.tone}`, { "data-icon": badge.icon }, icon(badge.icon)),
        ]
      : [
          h(
            "span.name",
            {},
            h("span.swatch"),
            form.kind === "name" && form.isAbridged ? `…${labels.get(node.name)}` : node.name,
          ),
          form.kind === "card" && node.zone && h("span.fact", {}, `zone ${node.zone}`),
          form.kind === "card" &&
            h("span.fact", {}, holdings(form.isAbridged ? { ...node, disk: null } : node) || "nothing known"),
          h(
            "span.tags.above",
            {},
            leads.map((tag) => drawTag(tag, false)),
            side
              ? h("span.tag.plain", {}, `side ${side}`)
              : role && leads.length === 0 && h(`span.tag.${role}`, {}, role === "owner" && icon("key"), role),
          ),
          h(
            "span.tags.below",
            {},
            below.slice(0, below[0]?.brief ? 2 : 1).map((tag) => drawTag(tag, below.length > 1)),
          ),
        ];
  return h(
    "button.node",
    {
      ...attributes,
      key: node.name,
      type: "button",
      vars: { ...colourOf(node.name), ...box },

      "data-node": node.name,
      "data-form": form.kind,
      "data-role": role,
      "data-side": side,
      "data-leads": leads.length > 0,
      "data-silent": !node.isAnswering,
    },
    h("span.unseen", {}, `${node.name}, ${describe(node, snapshot).join(", ")}`),
    h("span.face", { "aria-hidden": "true" }, content),
  );
}

/**
 * Says on which edges a node's card has tags, so that arrows end before them.
 * @param {string} name
 * @param {Snapshot} snapshot
 */
export function tagged(name, snapshot) {
  const node = snapshot.nodes.find((one) => one.name === name);
  return {
    above: node != null && (node.leads || roleOf(node) != null || state.chosenSides.has(name)),
    below: node != null && troubles(node, snapshot).length > 0,
  };
}

/**
 * Returns all that the ring shows of a node, in words.
 * @param {Node} node
 * @param {Snapshot} snapshot
 */
export function describe(node, snapshot) {
  const role = roleOf(node);
  return [
    condition(node) ? "" : node.state,
    ...troubles(node, snapshot).map((tag) => tag.text),
    node.leads && node.isAnswering ? "leader" : "",
    node.zone && `zone ${node.zone}`,
    holdings(node),
    role ? `${role} of the key` : "",
    node.isAnswering && node.unreached.length > 0 ? `cannot reach ${list(node.unreached)}` : "",
  ].filter(Boolean);
}

/**
 * Only as many fallbacks are marked as the key has owners, since all other nodes are fallbacks.
 * If every node owns the key, none is marked.
 * @param {Node} node
 */
function roleOf({ name }) {
  const { placement } = state;
  if (!placement?.fallbacks.length) return null;
  if (placement.owners.includes(name)) return "owner";
  return placement.fallbacks.slice(0, placement.owners.length).includes(name) ? "fallback" : null;
}

/**
 * @param {Node} node
 * @param {Snapshot} snapshot
 * @returns {Tag[]}
 */
function troubles(node, { nodes, ring }) {
  const hints = hintsKept(node);
  const arriving = ring?.moves.filter((move) => nodes[move.to] === node).length ?? 0;
  /** @type {(Tag | false | null)[]} */
  const tags = [
    condition(node),
    hints > 0 && { icon: "hint", text: count(hints, "hint"), brief: short(hints), tone: "warning" },
    arriving > 0 && { icon: "move", text: `${short(arriving)} arriving`, brief: short(arriving), tone: "busy" },
  ];
  return tags.flatMap((tag) => (tag ? [tag] : []));
}

/**
 * @param {Tag} tag
 * @param {boolean} isTight
 */
function drawTag({ icon: name, text, brief, tone }, isTight) {
  return h(`span.tag.${tone}`, {}, icon(name), isTight ? (brief ?? text) : text);
}
