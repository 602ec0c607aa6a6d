// The form that injects a fault. It shows the server's preview first, with the command that does the same.
// A consent holds only for the fault for which it was given.

import { colourOf } from "../base/cluster.js";
import { byId, find, h, render } from "../base/dom.js";
import { sentence } from "../base/format.js";
import { input, offer, radios, select, showWhen } from "../base/forms.js";
import { command, consent, notice, problemNotice, prose } from "../base/pieces.js";
import { previewer } from "../base/preview.js";
import { call } from "../base/server.js";
import { change, state } from "../base/state.js";
import { refresh } from "../base/watch.js";
import { drawPlans } from "./plans.js";
import { actionTabs } from "./tabs.js";

/** @import { Disturbance, Fault, Problem, Snapshot } from "../api.js" */

/** @type {Record<string, string>} */
const ACTIONS = {
  cut: "Cut the network",
  delay: "Slow down the link",
  drop: "Drop messages",
  pause: "Pause the node",
  crash: "Crash the node",
  "region-cut": "Cut the link",
  "region-delay": "Slow down the link",
};

const form = find("fault-form", HTMLFormElement);
const kind = radios(form, "kind");
const preview = previewer((/** @type {Disturbance} */ order) => call("preview", order));

/** @type {Set<string>} */
const sideA = new Set();
/** The fault for which the loss of a quorum is allowed, as JSON. */
let consented = "";
let isApplying = false;
/** @type {Problem | null} */
let failure = null;

export function startFaults() {
  form.addEventListener("input", () => {
    failure = null;
    change();
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    void apply();
  });
}

/**
 * Uses a node that was pressed in the ring, if the form is open. Returns whether it did.
 * @param {string} name
 */
export function takeNode(name) {
  if (!actionTabs.shows("faults") || form.hidden || chosenRegion()) return false;
  if (kind.value === "cut") toggleSide(name);
  else select(kind.value === "pause" || kind.value === "crash" ? "victim" : "link-from").value = name;
  change();
  return true;
}

/**
 * Opens the form with a fault of one node.
 * @param {"cut" | "pause" | "crash"} fault
 * @param {string} name
 */
export function prepareFault(fault, name) {
  actionTabs.show("faults");
  kind.value = fault;
  select("reach").value = "";
  sideA.clear();
  takeNode(name);
  change({ selected: null });
  input("fault-seconds").focus();
}

/**
 * Opens the form with a fault of the link to another region.
 * @param {"cut" | "delay"} fault
 * @param {string} region
 */
export function prepareRegionFault(fault, region) {
  actionTabs.show("faults");
  kind.value = fault;
  select("reach").value = region;
  input("fault-seconds").focus();
}

/** @param {Snapshot} snapshot */
export function drawFaults(snapshot) {
  const { cluster, plans, regions } = snapshot;
  const names = members();
  form.hidden = !cluster.allowsFaults;
  render(byId("no-faults"), !cluster.allowsFaults && notice("plain", h("p", {}, prose(cluster.whyNoFaults))));
  offer(select("reach"), [["", "In this region"], ...regions.map(({ name }) => [name, `On the link to ${name}`])]);
  showWhen(form, chosenKind(), regions.length > 0 && canCrossRegions() ? "reach" : "");
  // A crash happens once, but counts against the quorum for as long as its plan lasts.
  input("fault-seconds").defaultValue = kind.value === "crash" ? "5" : "60";
  const options = names.map((name) => [name]);
  offer(select("victim"), options);
  offer(select("link-from"), options);
  offer(select("link-to"), [["*", "all others"], ...options.filter(([name]) => name !== select("link-from").value)]);
  render(byId("side"), names.map(choice));
  const isOpen = actionTabs.shows("faults") && cluster.allowsFaults;
  const isChoosing = isOpen && chosenKind() === "cut" && sideA.size > 0;
  state.chosenSides = new Map(isChoosing ? names.map((name) => [name, sideA.has(name) ? "A" : "B"]) : []);
  const circumstances = [plans.map((plan) => plan.id), state.lost?.code];
  render(byId("fault-preview"), previewView(preview(isOpen ? typed() : null, circumstances)));
  drawPlans(snapshot);
}

/** @param {ReturnType<typeof preview>} previewed */
function previewView(previewed) {
  const outcome = previewed?.outcome;
  const shown = outcome && "ok" in outcome ? outcome.ok : null;
  const isGiven = typed()?.allowQuorumLoss ?? false;
  const isReady = shown && previewed?.isCurrent && (isGiven || !shown.quorumLoss) && !isApplying;
  const toggle = () => {
    consented = isGiven ? "" : JSON.stringify(typedFault());
    change();
  };
  return [
    outcome && "problem" in outcome && problemNotice(outcome.problem),
    shown && h("p", {}, sentence(shown.text)),
    shown?.quorumLoss && consent(shown.quorumLoss, isGiven, toggle),
    h("button.button.primary", { "aria-disabled": !isReady && "true" }, ACTIONS[chosenKind()]),
    failure && h("div", { role: "alert" }, problemNotice(failure)),
    shown && command(shown.command),
  ];
}

/** @param {string} name */
function choice(name) {
  const box = h("input", { type: "checkbox", checked: sideA.has(name), click: () => toggleSide(name) });
  return h("label.choice", { key: name, vars: colourOf(name) }, box, name);
}

/** @param {string} name */
function toggleSide(name) {
  if (!sideA.delete(name)) sideA.add(name);
  change();
}

async function apply() {
  const order = typed();
  if (!order || form.querySelector(".primary[aria-disabled]")) return;
  isApplying = true;
  change();
  const outcome = await call("apply", order);
  isApplying = false;
  failure = "problem" in outcome ? outcome.problem : null;
  if (!failure) {
    consented = "";
    sideA.clear();
  }
  change();
  refresh();
}

/** @returns {Disturbance | null} */
function typed() {
  const fault = typedFault();
  if (!fault || form.querySelector(":invalid")) return null;
  return { fault, seconds: input("fault-seconds").valueAsNumber, allowQuorumLoss: consented === JSON.stringify(fault) };
}

/** @returns {Fault | null} */
function typedFault() {
  const between = [select("link-from").value, select("link-to").value];
  switch (chosenKind()) {
    case "region-cut":
      return { kind: "regionCut", region: chosenRegion() };
    case "region-delay":
      return { kind: "regionDelay", region: chosenRegion(), ms: input("delay").valueAsNumber };
    case "delay":
      return { kind: "delay", between, ms: input("delay").valueAsNumber };
    case "drop":
      return { kind: "drop", between, percent: input("loss").valueAsNumber };
    case "pause":
      return { kind: "pause", node: select("victim").value };
    case "crash":
      return { kind: "crash", node: select("victim").value };
    default: {
      const sides = [true, false].map((isA) => members().filter((name) => sideA.has(name) === isA));
      return sides.every((side) => side.length > 0) ? { kind: "cut", sides } : null;
    }
  }
}

function chosenKind() {
  return chosenRegion() ? `region-${kind.value}` : kind.value;
}

/** The region whose link is to be disturbed. It is empty if the fault stays in this region. */
function chosenRegion() {
  return canCrossRegions() ? select("reach").value : "";
}

function canCrossRegions() {
  return kind.value === "cut" || kind.value === "delay";
}

function members() {
  return state.snapshot?.nodes.filter((node) => node.isMember).map((node) => node.name) ?? [];
}
