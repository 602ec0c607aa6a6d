// A cut of the network and what follows from it: siblings without a leader, and a new leader with one.

import assert from "node:assert/strict";

import { commandIn, shows } from "../support/board.js";
import { allHold, hintsAt, showsInspection, showsStatus } from "../support/compare.js";
import { bands, rises, strokes } from "../support/drawing.js";
import { eventually } from "../support/wait.js";
import { onlyFault, stopLoad } from "./faults.js";

/** @import { Scene } from "../support/scene.js" */

/** @param {Scene} scene */
export async function makeAndResolveSiblings(scene) {
  const { board, cluster, tab } = scene;
  const { owners, fallbacks } = await cluster.place("cart");
  const side = [owners[0], fallbacks[0]].sort();
  await board.request("Put", { Key: "cart", Value: "bread" });
  await showsInspection(scene, ["cart"], allHold("bread"));

  await chooseSide(scene, side);
  await board.consent.waitFor();
  assert(await board.button("Cut the network").isDisabled(), "a quorum can be lost without consent");
  await assert.rejects(cluster.paste(await commandIn(board.panel("Faults"))), /allowQuorumLoss/);
  await board.consent.check();
  await commandIn(board.panel("Faults"), /allowQuorumLoss: true/);
  await board.apply("Cut the network");
  await showsCut(scene, side);

  await board.request("Put", { Through: owners[0], Value: "bread, milk" });
  assert.deepEqual((await board.participants()).sort(), [owners[0], `${fallbacks[0]} fallback`].sort());
  await board.request("Get", { Through: owners[1] });
  assert.deepEqual(await board.values(), ["bread"]);
  await board.request("Put", { Value: "bread, eggs" });
  await showsInspection(scene, ["cart"], ({ agreement, replicas }) => {
    assert.equal(agreement, "differ");
    assert(replicas.some((replica) => replica.hints.length > 0) && replicas.some((replica) => replica.differs));
  });
  await showsStatus(scene, ({ nodes, divergence }) => assert(hintsAt(nodes) && divergence.partitionsDiffering.length));
  await tab.assertAccessible();
  await tab.assertFits(1024);

  // Two nodes cannot make three copies.
  assert.doesNotMatch(await board.request("Put", { Key: "other", Through: owners[0], W: 3 }), /Written/);
  await eventually("the chart shows the error", async () => assert(await rises(board, "Requests a second", "failed")));
  await board.fill("Load", { R: 1, W: 1, Seconds: 600 });
  await board.button("Start the load").click();
  await shows(board.region("Result of the load"), /% ?[1-9][\d,]* of [\d,]+ reads/);
  assert((await stopLoad(scene)).stale > 0);

  await shows(board.events, /Hints for .* began to wait.* A fault began: a cut/);
  await board.fill("Requests", { Key: "cart" });
  await board.heal();
  await showsInspection(scene, ["cart"], allHold("bread, eggs", "bread, milk"));
  await board.request("Get");
  assert.deepEqual(await board.values(), ["bread, eggs", "bread, milk"]);
  const siblings = board.answer.getByRole("list", { name: "Siblings" }).getByRole("listitem");
  const [left, right] = await siblings.evaluateAll((all) => all.map((it) => it.getBoundingClientRect().toJSON()));
  assert(left.top === right.top && left.right <= right.left, "the siblings do not stand side by side");
  await tab.assertAccessible();
  await siblings.filter({ hasText: "milk" }).getByRole("button", { name: "Keep this" }).click();
  await showsInspection(scene, ["cart"], allHold("bread, milk"));

  await board.isWell();
  await shows(board.events, /The hints for .* were handed over/);
  assert((await rises(board, "Hints", "main")) && (await rises(board, "Differing partitions", "main")));
}

/** @param {Scene} scene */
export async function cutOffTheLeader(scene) {
  const { board, cluster, tab } = scene;
  await board.request("Put", { Key: "cart", Value: "bread" });
  await showsInspection(scene, ["cart"], allHold("bread"));
  const old = await leader(scene);

  await chooseSide(scene, [old]);
  await board.apply("Cut the network");
  await showsCut(scene, [old]);
  const next = await leader(scene, old);
  await shows(board.events, new RegExp(`${next} took the lead`));

  assert.match(await board.request("Put", { Through: next, Value: "bread, eggs" }), /Written/);
  await showsInspection(scene, ["cart"], ({ replicas }) => assert(replicas.find(({ node }) => node === old)?.differs));
  await showsStatus(scene, ({ divergence }) => assert(divergence.partitionsDiffering.length > 0));
  assert.match(await board.request("Get", { Through: old }), /It may miss the writes of the last/);
  assert.deepEqual(await board.values(), ["bread"]);
  await shows(board.node(old), /\d+ s behind/);
  assert.doesNotMatch(await board.request("Put", { Value: "bread, milk" }), /Written/);
  await eventually("the chart shows the error", async () => assert(await rises(board, "Requests a second", "failed")));
  await tab.assertAccessible();

  await board.heal();
  await showsInspection(scene, ["cart"], allHold("bread, eggs"));
  await cluster.driftkv("layout", "lead", old);
  await leader(scene, next);
}

/**
 * Chooses one side of a cut by pressing its nodes in the ring.
 * @param {Scene} scene
 * @param {string[]} side
 */
async function chooseSide({ board }, side) {
  const panel = await board.fill("Faults", { radio: "Cut", Seconds: 600 });
  for (const node of side) await board.node(node).click();
  await commandIn(panel, new RegExp(`\\[${side.join(", ")}\\]`));
}

/**
 * Waits until the nodes and the page agree that exactly this side is cut off.
 * @param {Scene} scene
 * @param {string[]} side
 */
async function showsCut(scene, side) {
  const { board } = scene;
  assert.match(await onlyFault(scene), new RegExp(`kind: partition.*\\[${side.join(", ")}\\]`));
  await showsStatus(scene, ({ nodes }) => {
    for (const { name, peers } of nodes) {
      for (const peer of peers) assert.equal(peer.isReachable, side.includes(name) === side.includes(peer.name));
    }
  });
  await shows(board.sentence, /cut off.*This fault was injected/);
  await eventually("the line of the cut lies between the sides", async () => {
    const [[[line]], picture] = [await strokes(board, "cut"), await board.picture.boundingBox()];
    const isLeft = async (/** @type {string} */ name) =>
      Number((await board.node(name).boundingBox())?.x) < Number(picture?.x) + Number(picture?.width) / 2 + line;
    const home = await isLeft(side[0]);
    for (const name of Object.keys(await board.nodes()))
      assert.equal((await isLeft(name)) === home, side.includes(name));
  });
  assert.match((await bands(board, "Hints")).join(), /a cut/);
}

/**
 * Waits until the nodes and the page agree on one leader, and returns it.
 * @param {Scene} scene
 * @param {string} [former] The node that must not lead any more.
 */
async function leader(scene, former) {
  let leaders = [""];
  await showsStatus(scene, ({ nodes }) => {
    leaders = nodes.filter((node) => node.leadership?.isLeader).map((node) => node.name);
    assert(leaders.length === 1 && leaders[0] !== former, `${leaders} lead`);
  });
  return leaders[0];
}
