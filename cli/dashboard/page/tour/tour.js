// The guided tour. It takes the place of the forms, and leads through the steps of a story.
// Each step says what it will do, does it when the person says so, and then says what was observed.

import { hasLeader, sides } from "../base/cluster.js";
import { byId, h, render } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { button, consent, notice, problemNotice, prose } from "../base/pieces.js";
import { previewer } from "../base/preview.js";
import { call } from "../base/server.js";
import { change, state } from "../base/state.js";
import { chooseKey } from "../panels/requests.js";
import { actionTabs, detailTabs } from "../panels/tabs.js";
import { leaderStory } from "./leader.js";
import { BUCKET, Run, Stuck, freshKey } from "./run.js";
import { siblingsStory } from "./siblings.js";

/**
 * @import { Disturbance, Problem, Snapshot } from "../api.js"
 * @import { Child } from "../base/dom.js"
 * @import { Step } from "./telling.js"
 * @typedef {object} Progress
 * @property {Step[]} steps
 * @property {number} index
 * @property {Run | null} run Null until the tour has found its key.
 * @property {boolean} isBusy
 * @property {Child[] | null} observed What the step has observed, once it is done.
 * @property {Problem | null} failure
 */

const preview = previewer((/** @type {Disturbance} */ order) => call("preview", order));

/** @type {Progress | null} */
let progress = null;

export function startTour() {
  for (const id of ["tour-start", "invitation-accept"]) byId(id).addEventListener("click", () => void begin());
  byId("tour").addEventListener("keydown", ({ key }) => key === "Escape" && void leave());
  window.addEventListener("pagehide", () => void leave());
}

/** @param {Snapshot} snapshot */
export function drawTour(snapshot) {
  byId("tour-start").hidden = false;
  byId("invitation").hidden = state.subject != null || obstacle(snapshot) != null;
  byId("tour-start").setAttribute("aria-disabled", String(progress != null));
  if (!progress) return render(byId("tour"));
  const now = progress;
  const { steps, index, run, isBusy, observed, failure } = now;
  const step = steps[index];
  const asked = preview(
    run && step.cuts && !isBusy && !observed ? { ...run.disturbance, allowQuorumLoss: false } : null,
  );
  const quorumLoss = asked && "ok" in asked.outcome ? asked.outcome.ok.quorumLoss : null;
  const mayAct = !step.cuts || (asked != null && (!quorumLoss || !!run?.isConsented));
  const [words, act] = nextMove(now, snapshot, mayAct);
  const marks = steps.map((_, at) =>
    h("span", { "data-done": at < index + (observed ? 1 : 0), "data-now": at === index }),
  );
  const toggle = () => {
    if (run) run.isConsented = !run.isConsented;
    change();
  };
  render(
    byId("tour"),
    h(
      "div.tour-head",
      {},
      h("p", {}, run ? `Step ${index + 1} of ${steps.length}` : "Tour"),
      h(
        "button.button.plain.square",
        { type: "button", "aria-label": "Leave the tour", click: () => void leave() },
        icon("cross"),
      ),
    ),
    h("div.tour-marks", { "aria-hidden": "true" }, marks),
    h(
      "div.tour-text",
      { "aria-live": "polite", tabindex: 0 },
      h("h2", {}, run ? step.title : failure ? "The tour cannot start" : "Looking for a fresh key…"),
      run && h("div.telling", { key: `${index} ${!observed}` }, observed ?? step.before(run)),
      run && quorumLoss && consent(quorumLoss, run.isConsented, toggle),
      failure && (run ? problemNotice(failure) : notice("plain", h("p", {}, prose(failure.text)))),
      isBusy && run?.waiting && h("p.waiting", {}, icon("clock"), `Waiting until ${run.waiting}…`),
    ),
    h("div.tour-foot", {}, button("button.button.primary", words, !isBusy && act)),
  );
}

/**
 * Returns the words of the one button that leads on, and what it does.
 * @param {Progress} now
 * @param {Snapshot} snapshot
 * @param {boolean} mayAct
 * @returns {[string, (() => unknown) | false]}
 */
function nextMove(now, snapshot, mayAct) {
  const { steps, index, run, observed, failure } = now;
  if (failure) return ["Start again", restart];
  if (!run) return [steps[0].action, false];
  if (!observed) {
    const act = async () => (now.observed = await steps[index].act(run, snapshot));
    return [steps[index].action, mayAct && (() => perform(now, act))];
  }
  if (index + 1 === steps.length) return ["Finish the tour", leave];
  const advance = () => {
    Object.assign(now, { index: index + 1, observed: null });
    detailTabs.show("replicas");
  };
  return ["Next", advance];
}

async function begin() {
  const { snapshot } = state;
  if (!snapshot || progress) return;
  const story = hasLeader(snapshot) ? leaderStory : siblingsStory;
  /** @type {Progress} */
  const now = { steps: story.steps, index: 0, run: null, isBusy: false, observed: null, failure: null };
  progress = now;
  actionTabs.hide(true);
  byId("tour").hidden = false;
  change({ selected: null });
  queueMicrotask(() => [...byId("tour").querySelectorAll("button")].at(-1)?.focus());
  await perform(now, async () => {
    const why = obstacle(snapshot);
    if (why) throw new Stuck(why);
    const { key, placement } = await freshKey();
    if (progress !== now) return;
    now.run = new Run(key, placement, story.sides(snapshot, placement));
    chooseKey(BUCKET, key);
    detailTabs.show("replicas");
  });
}

function restart() {
  progress = null;
  return begin();
}

/** If the cut cannot be ended, the button that heals everything stays at the top, with the time that is left. */
async function leave() {
  if (!progress) return;
  const { run } = progress;
  progress = null;
  byId("tour").hidden = true;
  actionTabs.hide(false);
  // What a person writes next must not meet the tour's cart.
  if (run) chooseKey("", "");
  byId("tour-start").focus();
  await run?.end();
}

/**
 * A run that is stuck ends at once, so that its cut does not stay.
 * @param {Progress} now
 * @param {() => Promise<unknown>} work
 */
async function perform(now, work) {
  now.isBusy = true;
  change();
  try {
    await work();
  } catch (error) {
    await now.run?.end();
    if (!(error instanceof Stuck)) throw error;
    now.failure = error.problem;
  } finally {
    now.isBusy = false;
    change();
  }
}

/**
 * Says why the tour cannot tell its story on this cluster now.
 * @param {Snapshot} snapshot
 */
function obstacle(snapshot) {
  const { cluster, nodes, ring, plans } = snapshot;
  const members = nodes.filter((node) => node.isMember);
  const absent = members.find((node) => !node.isAnswering || node.state !== "serving");
  if (state.lost) return state.lost.text;
  if (!ring) return "No node has shown the ring yet. Start again when the cluster serves.";
  if (absent) return `The tour needs all nodes, but ${absent.name} does not serve. Start again when it does.`;
  if (!cluster.allowsFaults) return `The tour cuts the network and looks into the nodes. ${cluster.whyNoFaults ?? ""}`;
  if (cluster.mode === "unsafe-leader") {
    return "Nobody votes for the leader of this cluster. A cut makes two leaders, and the writes of one are lost when it heals, so no siblings arise. You can try that under Faults.";
  }
  if (ring.owners[0].length < (hasLeader(snapshot) ? 3 : 2)) {
    return hasLeader(snapshot)
      ? "With fewer than three nodes, no side of a cut has a majority. Take the tour on a larger cluster."
      : "Each key has only one copy here, so a cut cannot separate its owners. Take the tour on a cluster with more copies.";
  }
  if (cluster.buckets.some(({ name, isLastWriteWins }) => name === BUCKET && isLastWriteWins)) {
    return `The tour uses the bucket ${BUCKET}. The last write wins in it, so it shows no siblings.`;
  }
  if (plans.length > 0) return "Other faults are active. Press “Heal everything”, and start again.";
  if (sides(nodes).length > 1 || members.some((node) => node.unreached.length > 0)) {
    return "Some nodes do not reach each other. Start again when they do.";
  }
  return ring.copiesLeft > 0 ? "Partitions are moving. Start again when they have arrived." : null;
}
