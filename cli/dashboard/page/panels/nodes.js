// The table of all nodes, and the details of the one that is selected.

import { condition, hintsKept, holdings } from "../base/cluster.js";
import { byId, h, render } from "../base/dom.js";
import { age, count, list, number, sentence, short, size } from "../base/format.js";
import { icon } from "../base/icons.js";
import { button, nodeName } from "../base/pieces.js";
import { change, state } from "../base/state.js";
import { prepareFault } from "./faults.js";
import { sendThrough } from "./requests.js";

/** @import { Node, Snapshot, Store } from "../api.js" */

/** @type {string | null} */
let detailed = null;

/** @param {Snapshot} snapshot */
export function drawNodes(snapshot) {
  const selected = snapshot.nodes.find((node) => node.name === state.selected);
  const heads = ["Node", "Keys", "Stored"].map((title) => h("th", { scope: "col" }, title));
  render(
    byId("nodes"),
    selected && details(selected, snapshot),
    h(
      "table.nodes",
      { "aria-label": "Nodes" },
      h("thead", {}, h("tr", {}, heads)),
      h("tbody", {}, snapshot.nodes.map(row)),
    ),
    !selected && h("p.note", {}, "Choose a node to see its partitions and details."),
  );
  if (state.selected && detailed !== state.selected) byId("nodes").scrollTop = 0;
  detailed = state.selected;
}

/** @param {Node} node */
function row(node) {
  const isSelected = state.selected === node.name;
  const [unusual, hints] = [condition(node), hintsKept(node)];
  const stored = node.disk?.bytesStored;
  const select = () => change({ selected: isSelected ? null : node.name });
  return h(
    "tr",
    { key: node.name, "data-silent": !node.isAnswering },
    h(
      "th",
      { scope: "row" },
      h("button", { type: "button", "aria-pressed": String(isSelected), click: select }, nodeName(node.name)),
      h(
        "span.about",
        {},
        unusual ? h(`span.said.${unusual.tone}`, {}, icon(unusual.icon), unusual.text) : h("span", {}, node.state),
        node.leads && node.isAnswering && h("span.said.leader", {}, icon("leader"), `leader in term ${node.term}`),
        node.zone && h("span", {}, `zone ${node.zone}`),
        !unusual && !node.leads && hints === 0 && h("span", {}, count(node.partitions, "partition")),
        hints > 0 && h("span.said.warning", {}, icon("hint"), count(hints, "hint")),
      ),
    ),
    h("td", {}, node.keys == null ? "–" : node.keys < 1e6 ? number(node.keys) : short(node.keys)),
    h("td", {}, stored == null ? "–" : size(stored)),
  );
}

/**
 * @param {Node} node
 * @param {Snapshot} snapshot
 */
function details(node, { cluster, nowMs }) {
  const { name, disk } = node;
  const hints = node.hints.filter((kept) => kept.count > 0);
  const facts = {
    State: condition(node)?.text ?? node.state,
    Zone: node.zone,
    Owns: count(node.partitions, "partition"),
    Holds: holdings(node),
    Disk: disk && `${size(disk.bytesFree)} free of ${size(disk.bytesTotal)}`,
    ...(node.store && storeFacts(node.store, nowMs)),
    Term: node.term != null && `${node.term}, as ${node.leads ? "the leader" : "a follower"}`,
    Behind: !node.leads && node.behindMs != null && `by at most ${age(Math.max(node.behindMs, 1000))}`,
    "Cannot reach": list(node.unreached, 12),
    Hints: list(hints.map((kept) => `${number(kept.count)} for ${kept.target || "a former member"}`)),
    Release: node.version,
  };
  const close = { type: "button", "aria-label": "Close the details", click: () => change({ selected: null }) };
  return h(
    "section.card.node-details",
    { "aria-label": `Details of ${name}` },
    h("div.card-head", {}, h("h2", {}, nodeName(name)), h("button.button.plain.square", close, icon("cross"))),
    node.error && h("p.note", {}, sentence(node.error), node.ageMs != null && " The figures are from its last answer."),
    h(
      "dl",
      {},
      Object.entries(facts).flatMap(([term, value]) => (value ? [h("dt", {}, term), h("dd", {}, value)] : [])),
    ),
    !byId("action-tabs").hidden &&
      h(
        "div.buttons",
        {},
        button("button.button.small", "Ask it", () => sendThrough(name)),
        cluster.allowsFaults && button("button.button.small", "Cut off…", () => prepareFault("cut", name)),
        cluster.allowsFaults && button("button.button.small", "Pause…", () => prepareFault("pause", name)),
        cluster.allowsFaults && button("button.button.small", "Crash…", () => prepareFault("crash", name)),
      ),
  );
}

/**
 * @param {Store} store
 * @param {number} nowMs
 */
function storeFacts(store, nowMs) {
  const { liveBytes, garbageBytes, compactedSegments, lastScrubMs, damageFound, keysDamaged, keysLost } = store;
  const share = Math.round((100 * garbageBytes) / Math.max(liveBytes + garbageBytes, 1));
  const compacted = `${count(compactedSegments, "segment")} freed, ${size(store.compactedBytes)} copied`;
  const pass = lastScrubMs == null ? "no pass has ended" : `last pass ${age(nowMs - lastScrubMs)} ago`;
  const damage = [
    keysDamaged > 0 && `${count(keysDamaged, "key")} now`,
    keysLost > 0 && `${number(keysLost)} lost`,
    damageFound > 0 && `${count(damageFound, "place")} found`,
  ];
  return {
    Garbage: `${size(garbageBytes)}, ${share} % of the log`,
    Compaction: compactedSegments > 0 ? compacted : "none since its start",
    Scrubbing: `${size(store.scrubbedBytes)} checked, ${pass}`,
    Damage: damage.filter(Boolean).join(", ") || "none found",
    "Old data": store.asideBytes > 0 && `${size(store.asideBytes)} moved aside`,
  };
}
