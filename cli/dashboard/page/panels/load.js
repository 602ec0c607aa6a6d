// The form that starts a light load, and the share of its reads that were stale.

import { hasLeader } from "../base/cluster.js";
import { byId, find, h, render } from "../base/dom.js";
import { count, countdown, number, sentence } from "../base/format.js";
import { input, offerQuorums, quorum, select, showWhen } from "../base/forms.js";
import { command, notice, problemNotice, prose } from "../base/pieces.js";
import { previewer } from "../base/preview.js";
import { call } from "../base/server.js";
import { change, snapshotAge, state } from "../base/state.js";
import { refresh } from "../base/watch.js";
import { actionTabs } from "./tabs.js";

/** @import { Load, LoadOrder, Problem, Snapshot } from "../api.js" */

const form = find("load-form", HTMLFormElement);
const preview = previewer((/** @type {LoadOrder} */ order) => call("previewLoad", order));
const percent = new Intl.NumberFormat("en", { style: "percent", maximumSignificantDigits: 2 });

/** @type {Problem | null} */
let failure = null;

export function startLoad() {
  form.addEventListener("input", () => change());
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const outcome = await (state.snapshot?.load?.isRunning ? call("stopLoad", {}) : call("startLoad", typed()));
    failure = "problem" in outcome ? outcome.problem : null;
    change();
    refresh();
  });
}

/** @param {Snapshot} snapshot */
export function drawLoad(snapshot) {
  const { cluster, load } = snapshot;
  form.hidden = !cluster.allowsFaults;
  render(byId("no-load"), !cluster.allowsFaults && notice("plain", h("p", {}, prose(cluster.whyNoFaults))));
  showWhen(form, hasLeader(snapshot) ? "leader" : "leaderless");
  offerQuorums(select("load-r"), cluster.n, cluster.r);
  offerQuorums(select("load-w"), cluster.n, cluster.w);
  const isRunning = load?.isRunning ?? false;
  const isTyped = actionTabs.shows("load") && cluster.allowsFaults && !form.querySelector(":invalid");
  const outcome = preview(isTyped ? typed() : null, state.lost?.code)?.outcome;
  const line = isRunning ? load?.command : outcome && "ok" in outcome && outcome.ok.command;
  render(
    byId("load-preview"),
    h("button.button.primary", { formnovalidate: isRunning }, isRunning ? "Stop the load" : "Start the load"),
    !isRunning && outcome && "problem" in outcome && problemNotice(outcome.problem),
    failure && h("div", { role: "alert" }, problemNotice(failure)),
    line && command(line),
  );
  render(byId("load-result"), load && result(load));
}

/** @returns {LoadOrder} */
function typed() {
  const [r, w] = [quorum(select("load-r")), quorum(select("load-w"))];
  return { seconds: input("load-seconds").valueAsNumber, rate: input("rate").valueAsNumber, r, w };
}

/** @param {Load} load */
function result({ isRunning, remainingMs, reads, staleReads, writes, errors, lastError, bucket }) {
  const share = reads > 0 ? staleReads / reads : 0;
  return [
    h(
      "div.answer-head",
      {},
      h("h2", {}, "Stale reads"),
      h("span.aside", {}, isRunning ? `ends in ${countdown(remainingMs - snapshotAge())}` : "has ended"),
    ),
    h(
      "p.share",
      {},
      h("b", {}, reads > 0 ? percent.format(share) : "–"),
      ` ${number(staleReads)} of ${count(reads, "read")}`,
    ),
    h("div.meter", { vars: { share: String(share) } }),
    h("p.note", {}, `${count(writes, "write")} to the bucket ${bucket}.`),
    h("p.note", {}, `${count(errors, "request")} failed.`),
    lastError && h("p.note", {}, `The last error: ${sentence(lastError)}`),
  ];
}
