// Waits for conditions. No test waits for a time, so a busy machine only makes the tests slower.

import { setTimeout as pause } from "node:timers/promises";

export const PATIENCE_MS = 1000 * Number(process.env.PATIENCE_SECONDS ?? 60);
/** The pauses between attempts grow, because each attempt takes the processor from those that it waits for. */
const POLL_MS = { first: 50, max: 400 };

/**
 * Repeats `attempt` until it throws nothing, and returns its result. After the deadline, its last error is the cause.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} attempt
 * @returns {Promise<T>}
 */
export async function eventually(what, attempt, patienceMs = PATIENCE_MS) {
  const deadline = performance.now() + patienceMs;
  for (let pollMs = POLL_MS.first; ; pollMs = Math.min(2 * pollMs, POLL_MS.max)) {
    try {
      return await attempt();
    } catch (error) {
      if (error instanceof Hopeless) throw error;
      if (performance.now() > deadline) throw new Error(`waited in vain until ${what}: ${error}`, { cause: error });
    }
    await pause(pollMs);
  }
}

/** A failure that no waiting mends. */
export class Hopeless extends Error {}
