// The keys and bytes of the largest buckets. They are fetched when the tab is opened, and rarely while it stays open.

import { byId, h, render } from "../base/dom.js";
import { age, count, number, short, size } from "../base/format.js";
import { command, data, notice, problemNotice } from "../base/pieces.js";
import { call } from "../base/server.js";
import { change, isLive } from "../base/state.js";
import { detailTabs } from "./tabs.js";

/** @import { BucketSizes, CacheFigures, Problem, Size } from "../api.js" */

const INTERVAL_MS = 30_000;

/** @type {BucketSizes | null} */
let sizes = null;
/** @type {Problem | null} Why the last call brought no figures. */
let problem = null;
let countedAt = 0;
let dueAt = 0;
let isAsking = false;

export function drawBuckets() {
  if (!detailTabs.shows("bucket-sizes")) {
    dueAt = 0;
    return;
  }
  if (!isAsking && !document.hidden && isLive() && performance.now() >= dueAt) void ask();
  render(
    byId("bucket-sizes"),
    problem && problemNotice(problem),
    !problem && !sizes && h("p.note", {}, "The nodes are being asked."),
    sizes ? figures(sizes) : [],
  );
}

async function ask() {
  isAsking = true;
  const outcome = await call("buckets", {});
  isAsking = false;
  dueAt = performance.now() + INTERVAL_MS;
  if ("problem" in outcome) problem = outcome.problem;
  else [sizes, problem, countedAt] = [outcome.ok, null, performance.now()];
  change();
}

/** @param {BucketSizes} shown */
function figures(shown) {
  const { buckets, other, total, reasons } = shown;
  const heads = ["Bucket", "Keys", "Size"].map((title) => h("th", { scope: "col" }, title));
  const rows = buckets.map((bucket) => row(data(bucket.name), bucket));
  if (other.bytes > 0) rows.push(row(h("span.remark", {}, "all others"), other));
  const sum = `One copy has ${count(total.keys, "key")} and ${size(total.bytes)}`;
  return [
    h("p.note", {}, `${sum}, counted ${age(performance.now() - countedAt)} ago.`),
    reasons.length > 0 && notice("warning", h("p", {}, `This is an estimate: ${reasons.join("; ")}.`)),
    rows.length > 0 &&
      h("table.nodes.buckets", { "aria-label": "Buckets" }, h("thead", {}, h("tr", {}, heads)), h("tbody", {}, rows)),
    ...shown.caches.map(cache),
    command(shown.command),
  ];
}

/** @param {CacheFigures} shown */
function cache({ name, used, target, evicted, hits, misses, age: ageMs, problem }) {
  const keys = target.keys > 0 && `${number(used.keys)} of ${count(target.keys, "key")}`;
  const bytes = target.bytes > 0 && `${size(used.bytes)} of ${size(target.bytes)}`;
  const sentences = [
    ` is a cache, with ${[keys, bytes].filter(Boolean).join(" and ")}.`,
    ageMs === null ? "It has evicted nothing." : `It has evicted ${count(evicted, "key")}.`,
    ageMs !== null && `Keys now go after ${age(ageMs)}.`,
    hits + misses > 0 && `${number(hits)} of ${count(hits + misses, "read")} have hit.`,
    problem && `But ${problem}.`,
  ];
  const text = h("p.note", {}, data(name), sentences.filter(Boolean).join(" "));
  return problem ? notice("warning", text) : text;
}

/**
 * @param {import("../base/dom.js").Child} name
 * @param {Size} figures
 */
function row(name, { keys, bytes }) {
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, name),
    h("td", {}, keys < 1e6 ? number(keys) : short(keys)),
    h("td", {}, size(bytes)),
  );
}
