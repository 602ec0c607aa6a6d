// The other regions, each in a row: the link in both directions with its lag and backlog, the shared buckets, and
// what is wrong. A cluster without other regions has no such panel.

import { byId, h, render } from "../base/dom.js";
import { age, count, latency, list, sentence } from "../base/format.js";
import { icon } from "../base/icons.js";
import { button, data, LEVEL_ICONS, prose } from "../base/pieces.js";
import { prepareRegionFault } from "./faults.js";

/** @import { Backlog, Region, Snapshot } from "../api.js" */

/** So many shared buckets are named. */
const BUCKETS_MAX = 6;

/** @param {Snapshot} snapshot */
export function drawRegions({ regions, cluster }) {
  byId("regions").hidden = regions.length === 0;
  byId("board").toggleAttribute("data-regions", regions.length > 0);
  const canDisturb = cluster.allowsFaults && !byId("action-tabs").hidden;
  render(
    byId("region-links"),
    regions.map((region) => row(region, cluster.region ?? "", canDisturb)),
  );
}

/**
 * @param {Region} region
 * @param {string} here
 * @param {boolean} canDisturb
 */
function row(region, here, canDisturb) {
  const { name, state, level, roundTripMs } = region;
  const isDown = state === "unreachable" || state === "refused";
  return h(
    "article.region",
    { key: name, "aria-label": `Region ${name}`, "data-level": level, "data-down": isDown },
    h("div.region-end", {}, h("b", {}, here), h("span.note", {}, "this region")),
    h(
      "div.flows",
      {},
      flow("div.flow.outgoing", `From ${here} to ${name}`, region.sending),
      flow("div.flow.incoming", `From ${name} to ${here}`, region.receiving),
    ),
    h(
      "div.region-end",
      { title: region.address },
      h("h2", {}, name),
      h(`span.tag.${state === "unknown" ? "plain" : level}`, {}, icon(LEVEL_ICONS[level]), state),
    ),
    h(
      "div.region-facts",
      {},
      h("p.shared", {}, buckets(region)),
      h("p.note", {}, region.address, roundTripMs != null && ` · round trip ${latency(roundTripMs)}`),
      trouble(region),
    ),
    canDisturb &&
      h(
        "div.region-faults",
        {},
        button("button.button.small", "Slow…", () => prepareRegionFault("delay", name)),
        button("button.button.small", "Cut…", () => prepareRegionFault("cut", name)),
      ),
  );
}

/**
 * One direction of a link, as an arrow with its figures.
 * @param {string} selector
 * @param {string} label
 * @param {Backlog | null} backlog
 */
function flow(selector, label, backlog) {
  const attributes = { role: "group", "aria-label": label, "data-unknown": !backlog };
  if (!backlog) return h(selector, attributes, h("span.note", {}, "not reported"));
  const { lagMs, keys, partitionsSyncing, nodesUnheard } = backlog;
  return h(
    selector,
    attributes,
    h("span", {}, h("span.note", {}, "lag "), h("b", {}, lagMs < 10_000 ? latency(lagMs) : age(lagMs))),
    h("span.note", {}, count(keys, "pending key")),
    partitionsSyncing > 0 && h("span.note", {}, `${count(partitionsSyncing, "partition")} in a full sync`),
    nodesUnheard > 0 && h("span.note", {}, `without ${count(nodesUnheard, "node")}`),
  );
}

/** @param {Region} region */
function buckets({ buckets: all }) {
  if (all.length === 0) return [h("span.note", {}, "No bucket is shared")];
  const named = all.toSorted((a, b) => Number(a.isLinked) - Number(b.isLinked)).slice(0, BUCKETS_MAX);
  return [
    h("span.note", {}, "Shares"),
    ...named.map(({ name, isLinked }) =>
      h("span.bucket", { key: name }, data(name, null, 24), !isLinked && h("span.remark", {}, " not linked yet")),
    ),
    all.length > named.length && h("span.note", {}, `and ${all.length - named.length} more`),
  ];
}

/** @param {Region} region */
function trouble({ problem, unreachedBy, roundTripMs }) {
  const isPartial = roundTripMs != null && unreachedBy.length > 0;
  const text = [isPartial && `${list(unreachedBy, 4)} cannot reach it.`, problem && sentence(problem)].filter(Boolean);
  return text.length > 0 && h("p.region-problem", {}, prose(text.join(" ")));
}
