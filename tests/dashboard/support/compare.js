// Compares what the page shows with what the commands print. Both follow a living cluster, so each comparison is
// repeated until it holds. `demand` checks the command's answer, so that no comparison passes too early.

import assert from "node:assert/strict";

import { numberIn, textOf } from "./board.js";
import { colouredOwners, markedPartitions, pinnedPartitions } from "./drawing.js";
import { eventually } from "./wait.js";

/**
 * @import { Held, Inspection } from "../../../cli/dashboard/page/api.js"
 * @import { Scene } from "./scene.js"
 */

/**
 * @typedef {object} Status The part of `driftkv status -o json` that the page shows.
 * @property {NodeStatus[]} nodes
 * @property {{ partitionsAlike: number, partitionsDiffering: number[], partitionsNotCompared: number }} divergence
 *
 * @typedef {object} NodeStatus
 * @property {string} name
 * @property {string} state
 * @property {string} zone
 * @property {number} boot
 * @property {number} keys
 * @property {number} partitionsOwned
 * @property {{ bytesTotal: number }} disk
 * @property {{ bytesStored: number }} moves
 * @property {{ name: string, hints: number }[]} hints
 * @property {{ name: string, isReachable: boolean }[]} peers
 * @property {{ isLeader: boolean, term: number } | null} leadership
 */

const AGREEMENTS = { agree: "Owners agree", differ: "Owners differ", unknown: "Not all answered" };

/**
 * Waits until the ring, its legend and the charts show what `driftkv status` prints, and returns that.
 * @param {Scene} scene
 * @param {(status: Status) => void} [demand]
 */
export function showsStatus({ board, cluster }, demand) {
  return eventually("the page shows what driftkv status prints", async () => {
    /** @type {Status} */
    const status = await cluster.json("status");
    demand?.(status);
    const shown = await board.nodes();
    assert.deepEqual(
      Object.keys(shown),
      status.nodes.map((node) => node.name),
    );
    for (const node of status.nodes) {
      const { state, zone, keys, hints, leads, unreached, bytes } = shown[node.name];
      assert.deepEqual(
        { name: node.name, state, zone, keys, hints, leads, unreached },
        {
          name: node.name,
          state: node.state,
          zone: node.zone,
          keys: node.keys,
          hints: hintsAt([node]),
          leads: node.leadership?.isLeader ?? false,
          unreached: node.peers.filter((peer) => !peer.isReachable).map((peer) => peer.name),
        },
      );
      assertRounded(bytes, node.moves.bytesStored);
    }
    const { partitionsAlike, partitionsDiffering: differing, partitionsNotCompared } = status.divergence;
    const partitions = partitionsAlike + differing.length + partitionsNotCompared;
    assert.deepEqual(await markedPartitions(board, "differing", partitions), differing);
    assert.equal(numberIn(await textOf(board.legend), /([\d,]+) hints? wait/), hintsAt(status.nodes));
    assert.match(await textOf(board.chart("Hints")), new RegExp(` ${hintsAt(status.nodes)}$`));
    assert.match(await textOf(board.chart("Differing partitions")), new RegExp(` ${differing.length}$`));
    return status;
  });
}

/**
 * Waits until the cards show what `driftkv inspect` prints with these words, and returns that.
 * @param {Scene} scene
 * @param {string[]} words
 * @param {(inspection: Inspection) => void} [demand]
 */
export function showsInspection({ board, cluster }, words, demand) {
  return eventually("the cards show what driftkv inspect prints", async () => {
    /** @type {Inspection} */
    const inspection = await cluster.json("inspect", ...words);
    demand?.(inspection);
    const state = (/** @type {Held | null} */ held) => held && expected(held, inspection.isMap || inspection.isRedis);
    const cards = inspection.replicas.map(({ node, role, differs, outcome, record, lacks, hints }) => ({
      name: `${node}, ${role === "primary" ? "owner" : role}`,
      differs,
      isSilent: outcome === "silent",
      record: state(record),
      lacks,
      hints: Object.fromEntries(hints.map((hint) => [hint.target, state(hint.state)])),
    }));
    assert.deepEqual(await board.cards(), cards);
    assert.match(await textOf(board.panel("Replicas")), new RegExp(AGREEMENTS[inspection.agreement]));
    return inspection;
  });
}

/**
 * Types a key, and waits until the ring shows the place and the nodes that `driftkv ring` prints.
 * @param {Scene} scene
 * @param {string} key
 */
export async function showsPlace({ board, cluster }, key) {
  await board.fill("Requests", { Key: key });
  const place = await cluster.place(key);
  await eventually(`the ring shows the place of ${key}`, async () => {
    assert.deepEqual(await pinnedPartitions(board, place.partitions), [place.partition]);
    assert.deepEqual(await colouredOwners(board, place.partition, place.partitions), place.owners.toSorted());
    const nodes = Object.entries(await board.nodes());
    const marked = (/** @type {string} */ role) => nodes.filter(([, node]) => node.role === role).map(([name]) => name);
    // If every node owns the key, none stands out.
    assert.deepEqual(marked("owner"), place.fallbacks.length > 0 ? place.owners.toSorted() : []);
    assert.deepEqual(marked("fallback"), place.fallbacks.toSorted());
  });
  return place;
}

/**
 * Demands that no hint is left, and that all owners hold exactly these values. A tombstone counts as `null`.
 * @param {(string | null)[]} values
 */
export function allHold(...values) {
  return (/** @type {Inspection} */ { agreement, replicas }) => {
    assert.equal(agreement, "agree");
    for (const { role, record, hints } of replicas) {
      assert.deepEqual(hints, []);
      if (role === "primary") assert.deepEqual(record?.writes.map((it) => it.value ?? null).sort(), values.toSorted());
    }
  };
}

/** @param {NodeStatus[]} nodes */
export function hintsAt(nodes) {
  return nodes.flatMap((node) => node.hints).reduce((sum, { hints }) => sum + hints, 0);
}

/**
 * Sizes are shown with at least two digits.
 * @param {number} shown
 * @param {number} exact
 */
export function assertRounded(shown, exact) {
  assert(Math.abs(shown - exact) <= exact * 0.05, `the page shows ${shown} bytes for ${exact}`);
}

/**
 * @param {Held} held
 * @param {boolean} hasEntries
 */
function expected({ writes, vector, entries }, hasEntries) {
  return {
    writes: writes.map(({ dot, kind, name, value, valueBase64 }) => ({
      dot,
      data: [name, value ?? valueBase64].filter(Boolean),
      isTombstone: kind === "tombstone",
    })),
    vector,
    entries: hasEntries ? entries.map(({ count, value }) => `${count ?? value}`) : [],
  };
}
