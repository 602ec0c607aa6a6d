// One run of the tour: its key, its sides, and the requests, faults and waits that its steps are made of.
// Invariant: a run that ends, for whatever reason, asks for the end of the cut that it made.

import { sides } from "../base/cluster.js";
import { call, problem } from "../base/server.js";
import { change, listen, state } from "../base/state.js";
import { refresh } from "../base/watch.js";

/** @import { Answer, Disturbance, Held, Inspection, Outcome, Placement, Problem, Request, Snapshot } from "../api.js" */

/** The tour has a bucket of its own, so that it never touches a person's keys. */
export const BUCKET = "tour";
const CUT_SECONDS = 300;
const WAIT_MS = 90_000;
const NUMBERED_KEYS = 20;

/** A step cannot go on. */
export class Stuck extends Error {
  /** @param {Problem | string} why */
  constructor(why) {
    super(typeof why === "string" ? why : why.text);
    this.problem = typeof why === "string" ? problem("REFUSED", why).problem : why;
  }
}

export class Run {
  /** The context of the first write, which both later writers have seen. */
  context = "";
  /** What the run waits for, in words. */
  waiting = "";
  isConsented = false;
  /** @type {string | null} */
  #plan = null;
  #hasEnded = false;

  /**
   * @param {string} key
   * @param {Placement} placement
   * @param {string[][]} sides The first node of each side takes its writes.
   */
  constructor(key, placement, sides) {
    this.key = key;
    this.placement = placement;
    this.sides = sides;
  }

  /** @returns {Disturbance} */
  get disturbance() {
    return { fault: { kind: "cut", sides: this.sides }, seconds: CUT_SECONDS, allowQuorumLoss: this.isConsented };
  }

  /** @param {Omit<Request, "bucket" | "key">} request */
  async attempt(request) {
    if (this.#hasEnded) throw new Stuck("The tour has ended.");
    this.#wait(`${request.node} answers`);
    const outcome = await call("request", { ...request, bucket: BUCKET, key: this.key });
    refresh();
    return outcome;
  }

  /**
   * @param {Omit<Request, "bucket" | "key">} request
   * @returns {Promise<Answer>}
   */
  async request(request) {
    return demand(await this.attempt(request));
  }

  async cut() {
    this.#wait("the nodes take the fault");
    const applied = demand(await call("apply", this.disturbance));
    this.#plan = applied.id;
    if (this.#hasEnded) await this.end();
    await this.until("every node has noticed the cut", (snapshot) => this.isCut(snapshot));
    return applied;
  }

  /**
   * Says whether each node that answers reaches its own side and no other.
   * @param {Snapshot} snapshot
   */
  isCut({ nodes }) {
    return nodes.every((node) => {
      const other = this.sides.find((side) => !side.includes(node.name)) ?? [];
      return !node.isMember || other.toSorted().join() === node.unreached.toSorted().join();
    });
  }

  /** Returns the command that does the same, unless the cut has ended by itself. */
  async heal() {
    const isActive = state.snapshot?.plans.some((plan) => plan.id === this.#plan);
    const healed = isActive ? demand(await call("heal", { id: this.#plan })) : null;
    this.#plan = null;
    await this.until("every node reaches every other", ({ nodes }) => sides(nodes).length === 1);
    return healed?.command;
  }

  /** Ends the run and its cut. Returns why the cut could not be ended. */
  async end() {
    const id = this.#plan;
    [this.#hasEnded, this.#plan] = [true, null];
    change();
    const outcome = id == null ? null : await call("heal", { id });
    refresh();
    return outcome && "problem" in outcome ? outcome.problem : null;
  }

  /**
   * Waits until the page has observed something, and returns it.
   * @template T
   * @param {string} what
   * @param {(snapshot: Snapshot, inspection: Inspection) => T | false | null | undefined} observe
   * @returns {Promise<T>}
   */
  until(what, observe) {
    this.#wait(what);
    refresh();
    return new Promise((resolve, reject) => {
      let visibleMs = 0;
      // A hidden tab observes nothing, so its time does not count.
      const timer = setInterval(() => (visibleMs += document.hidden ? 0 : 1000), 1000);
      const stop = listen(() => {
        const { snapshot, inspected } = state;
        const found = snapshot && inspected?.inspection.key === this.key && observe(snapshot, inspected.inspection);
        if (!found && !this.#hasEnded && visibleMs < WAIT_MS) return;
        stop();
        clearInterval(timer);
        if (found && !this.#hasEnded) resolve(found);
        else reject(new Stuck(`The tour waited in vain until ${what}.`));
      });
    });
  }

  /**
   * Waits until all owners hold exactly these values, and returns their state.
   * @param {string[]} values
   */
  untilOwnersHold(...values) {
    return this.until("the owners agree", (_, inspection) => {
      const record = recordOf(inspection, this.placement.owners[0]);
      const haveHints = inspection.replicas.some((replica) => replica.hints.length > 0);
      return inspection.agreement === "agree" && !haveHints && holds(record, values) && record;
    });
  }

  /** @param {string} what */
  #wait(what) {
    this.waiting = what;
    change();
  }
}

/** Finds a key that no node has a record of, so that the counters of the story begin at 1. */
export async function freshKey() {
  for (let number = 1; ; number += 1) {
    const key = number === 1 ? "cart" : `cart-${number <= NUMBERED_KEYS ? number : crypto.randomUUID().slice(0, 6)}`;
    const { inspection } = demand(await call("inspect", { bucket: BUCKET, key }));
    const failed = inspection.replicas.find((replica) => replica.outcome !== "answered");
    if (failed) throw new Stuck(`The tour needs to see what ${failed.node} holds. ${failed.problem ?? ""}`);
    if (inspection.replicas.every((replica) => !replica.record && replica.hints.length === 0)) {
      return { key, placement: demand(await call("place", { bucket: BUCKET, key })) };
    }
  }
}

/**
 * @param {Inspection} inspection
 * @param {string} node
 */
export function recordOf({ replicas }, node) {
  return replicas.find((replica) => replica.node === node)?.record;
}

/**
 * @param {Held | null | undefined} record
 * @param {string[]} values
 */
export function holds(record, values) {
  const found = record?.writes.map((write) => write.value) ?? [];
  return found.length === values.length && values.every((value) => found.includes(value));
}

/**
 * @template T
 * @param {Outcome<T>} outcome
 */
export function demand(outcome) {
  if ("problem" in outcome) throw new Stuck(outcome.problem);
  return outcome.ok;
}
