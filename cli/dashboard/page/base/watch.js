// Polls the snapshot and the watched key, each about once a second and each on its own.
// A hidden tab asks nothing. An answer about a key that is no longer watched is dropped.
// Each owner reads a key whole to show it, so a key that has proved large is inspected again only on demand.

import { NOT_ADMITTED, call } from "./server.js";
import { change, state } from "./state.js";

/** @import { Held, Inspection, Subject } from "../api.js" */

const INTERVAL_MS = 1000;
/** A node lists at most so many entries or writes. It is `ELEMENTS_MAX` of node/wire/src/inspect.rs. */
export const LISTED_MAX = 200;
/** An inspection that takes this long has waited for a node. Nodes that are known to be silent are not asked. */
const SLOW_MS = 700;

const snapshots = poller(askSnapshot);
const replicas = poller(askReplicas);

export function startWatching() {
  document.addEventListener("visibilitychange", refresh);
  window.addEventListener("hashchange", () => {
    change({ lost: null });
    refresh();
  });
  // Ages grow also while nothing answers.
  setInterval(() => performance.now() - state.snapshotAt > 2 * INTERVAL_MS && change(), INTERVAL_MS);
  refresh();
}

/** Asks now, because something is known to have changed. */
export function refresh() {
  snapshots();
  replicas();
}

/** Inspects the watched key once, even if it is not polled. */
export function refreshKey() {
  change({ isKeyWanted: true });
  replicas();
}

/** @param {Subject | null} subject */
export function watchKey(subject) {
  if (JSON.stringify(subject) === JSON.stringify(state.subject)) return;
  change({ subject, placement: null, inspected: null, keyProblem: null, keyPause: null, isKeyWanted: false });
  void askPlace();
  replicas();
}

async function askSnapshot() {
  if (state.lost?.code === NOT_ADMITTED) return;
  const outcome = await call("snapshot", {});
  if ("problem" in outcome) return change({ lost: outcome.problem });
  const isNewLayout = outcome.ok.ring?.version !== state.snapshot?.ring?.version;
  change({ snapshot: outcome.ok, snapshotAt: performance.now(), lost: null });
  if (isNewLayout || !state.placement) await askPlace();
}

async function askPlace() {
  const { subject } = state;
  if (!subject || !state.snapshot?.ring) return;
  const outcome = await call("place", subject);
  if (subject !== state.subject) return;
  if ("problem" in outcome) return change({ placement: null, keyProblem: outcome.problem });
  // Where the replicas are asked too, their next answer says whether there is still a problem.
  change({ placement: outcome.ok, keyProblem: state.snapshot?.cluster.allowsFaults ? state.keyProblem : null });
}

async function askReplicas() {
  const { subject, snapshot } = state;
  if (!subject || state.lost || !snapshot?.ring || !snapshot.cluster.allowsFaults) return;
  if (state.keyPause && !state.isKeyWanted) return;
  const askedAt = performance.now();
  const outcome = await call("inspect", subject);
  if (subject !== state.subject) return;
  if ("problem" in outcome) return change({ keyProblem: outcome.problem, isKeyWanted: false });
  const inspectedAt = performance.now();
  const keyPause = pauseAfter(outcome.ok.inspection, inspectedAt - askedAt);
  change({ inspected: outcome.ok, inspectedAt, keyProblem: null, keyPause, isKeyWanted: false });
}

/**
 * Returns the reason not to poll this key, if there is one.
 * @param {Inspection} inspection
 * @param {number} tookMs
 */
function pauseAfter({ replicas }, tookMs) {
  if (replicas.some(({ record, hints }) => isLarge(record) || hints.some((hint) => isLarge(hint.state))))
    return "large";
  if (replicas.some(({ role, outcome }) => role === "primary" && outcome !== "silent")) return null;
  // A key can be so large that no owner shows it in time.
  return state.keyPause ?? (tookMs >= SLOW_MS ? "slow" : null);
}

/**
 * `isCut` alone does not say this, because one long value sets it too.
 * @param {Held | null} held
 */
function isLarge(held) {
  return held != null && held.isCut && Math.max(held.entries.length, held.writes.length) >= LISTED_MAX;
}

/**
 * Returns a function that asks at once and then at intervals, but never twice at a time.
 * @param {() => Promise<void>} ask
 */
function poller(ask) {
  let timer = 0;
  let isAsking = false;
  let isWanted = false;
  async function poll() {
    clearTimeout(timer);
    isWanted = isAsking;
    if (isAsking || document.hidden) return;
    isAsking = true;
    await ask();
    isAsking = false;
    timer = setTimeout(poll, isWanted ? 0 : INTERVAL_MS);
  }
  return () => void poll();
}
