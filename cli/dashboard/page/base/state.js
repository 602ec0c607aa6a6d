// What several parts of the page share: the last observations, and what the person has chosen.
// A part keeps to itself whatever no other part needs.

/** @import { Inspected, Placement, Problem, Snapshot, Subject } from "../api.js" */

const LIVE_MS = 5000;

export const state = {
  /** @type {Snapshot | null} */
  snapshot: null,
  /** When the snapshot arrived, by `performance.now()`. */
  snapshotAt: 0,
  /** @type {Problem | null} Why the last poll brought no snapshot. */
  lost: null,

  /** @type {Subject | null} The key that is watched. */
  subject: null,
  /** @type {Placement | null} */
  placement: null,
  /** @type {Inspected | null} */
  inspected: null,
  inspectedAt: 0,
  /** @type {Problem | null} Why the last look at the key failed. */
  keyProblem: null,
  /** @type {"large" | "slow" | null} Why the key is not polled. */
  keyPause: null,
  /** Whether the person waits for another look at such a key. */
  isKeyWanted: false,

  /** @type {string | null} The node whose details are open. */
  selected: null,
  /** @type {string | null} The node under the pointer or the focus. */
  pointed: null,
  /** @type {Map<string, string>} The letter of each node's side, while a person chooses a cut. */
  chosenSides: new Map(),
};

/** @type {Set<() => void>} */
const listeners = new Set();
let isDue = false;

/**
 * Calls the listener after each change, until the returned function is called.
 * @param {() => void} listener
 */
export function listen(listener) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/**
 * Has the page drawn again, once for all changes that are made together.
 * @param {Partial<typeof state>} [changes]
 */
export function change(changes) {
  Object.assign(state, changes);
  if (isDue) return;
  isDue = true;
  queueMicrotask(() => {
    isDue = false;
    for (const listener of listeners) listener();
  });
}

/** Returns how long ago the snapshot arrived, in milliseconds. */
export function snapshotAge() {
  return performance.now() - state.snapshotAt;
}

/** Says whether the snapshot still shows the present. */
export function isLive() {
  return !state.lost && snapshotAge() < LIVE_MS;
}
