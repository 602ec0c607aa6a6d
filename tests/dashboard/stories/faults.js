// The faults of links and nodes, and the light load, on any cluster.

import assert from "node:assert/strict";

import { commandIn, numberIn, shows, textOf } from "../support/board.js";
import { bands, rises, strokes } from "../support/drawing.js";
import { eventually } from "../support/wait.js";

/** @import { Scene } from "../support/scene.js" */

/** @param {Scene} scene */
export async function slowDownAndDrop(scene) {
  const { board, cluster } = scene;
  const link = { Between: "demo-0", And: "demo-2", Seconds: 600 };
  const slow = await commandIn(await board.fill("Faults", { radio: "Slow", ...link, "Delay in ms": 37 }), /10m.*37ms/);
  await board.apply("Slow down the link");
  const delay = await onlyFault(scene);
  assert.match(delay, /kind: delay, between: \[demo-0, demo-2\].* 37ms/);
  await shows(board.plans, /delay of 37ms between demo-0 and demo-2\. Ends in (10:00|\d:\d\d)/);
  await eventually("the ring marks the link", async () => assert.equal((await strokes(board, "disturbed")).length, 1));
  await shows(board.events, /A fault began: a delay of 37ms/);
  await cluster.paste(await commandIn(board.region("Active faults"), /chaos clear/));
  await board.plans.waitFor({ state: "hidden" });
  await cluster.paste(slow);
  assert.equal(await onlyFault(scene), delay);
  await board.button("End now").click();
  await board.plans.waitFor({ state: "hidden" });

  await commandIn(await board.fill("Faults", { radio: "Drop", "Loss in %": 3 }), /drop.*(3%|0\.03)/);
  await board.apply("Drop messages");
  assert.match(await onlyFault(scene), /kind: drop, between: \[demo-0, demo-2\].* (3%|0\.03)/);
  await shows(board.events, /A fault began: a loss of 3 %/);
  await board.heal();
  await shows(board.events, /A fault ended: a loss of 3 %/);
  assert.match((await bands(board, "Latency")).join(), /a delay of 37ms.*a loss of 3 %/);

  // Nobody heals this one.
  const known = (await cluster.plans("demo-1")).map((plan) => plan.id);
  await commandIn(await board.fill("Faults", { Seconds: 1 }), /for: 1s/);
  await board.button("Drop messages").click();
  await eventually("the fault has ended by itself", async () => {
    const later = (await cluster.plans("demo-1")).filter((plan) => !known.includes(plan.id));
    assert.deepEqual(
      later.map((plan) => plan.state),
      ["expired"],
    );
  });
  await board.isWell();
}

/** @param {Scene} scene */
export async function pauseAndCrash(scene) {
  const { board, cluster } = scene;
  await commandIn(await board.fill("Faults", { radio: "Pause", Node: "demo-2", Seconds: 600 }), /10m.*pause.*demo-2/);
  await board.apply("Pause the node");
  assert.match(await onlyFault(scene), /kind: pause, node: demo-2/);
  await eventually("the ring shows the pause", async () => {
    const nodes = await board.nodes();
    assert.deepEqual([nodes["demo-2"].state, nodes["demo-0"].unreached], ["paused", ["demo-2"]]);
  });
  await shows(board.sentence, /demo-2.*This fault was injected/);
  await cluster.paste(await commandIn(board.sentence));
  await board.isWell();

  const boot = async () => (await cluster.json("status")).nodes[2].boot;
  const before = await boot();
  await board.open("Nodes");
  await board.panel("Nodes").getByRole("button", { name: "demo-2" }).click();
  await board.button("Crash…").click();
  await commandIn(board.panel("Faults"), /crash.*demo-2/);
  await board.button("Crash the node").click();
  await eventually("the node runs again", async () => assert.equal(await boot(), before + 1));
  await shows(board.events, /demo-2 restarted/);
  await board.isWell();
}

/** @param {Scene} scene */
export async function runALoad(scene) {
  const { board, cluster } = scene;
  const command = await commandIn(await board.fill("Load", { "Requests a second": 20, Seconds: 1 }), /duration.1s/);
  assert.match(await cluster.paste(command), /p99/);

  await board.fill("Load", { Seconds: 600 });
  await board.button("Start the load").click();
  await shows(board.region("Result of the load"), /ends in .* of [1-9][\d,]* reads/);
  await eventually("the charts show the requests", async () => {
    assert(numberIn(await textOf(board.chart("Requests a second")), /0–\S+ ([\d.]+)/) > 0);
    const latency = await textOf(board.chart("Latency"));
    const [p50, p99] = [numberIn(latency, /([\d.]+) ms p50/), numberIn(latency, /([\d.]+) ms p99/)];
    assert(0 < p50 && p50 <= p99, latency);
    assert((await rises(board, "Requests a second", "main")) && (await rises(board, "Latency", "tail")));
  });
  const { bucket } = await stopLoad(scene);
  assert.notEqual(await cluster.driftkv("keys", "--bucket", bucket), "");
}

/**
 * Stops the load, checks that its share of stale reads fits its counts, and returns its result.
 * @param {Scene} scene
 */
export async function stopLoad({ board }) {
  await board.open("Load");
  await board.button("Stop the load").click();
  const pattern = /has ended ([\d.]+)% ?([\d,]+) of ([\d,]+) reads.* to the bucket (\S+)\./;
  const [, ...found] = await shows(board.region("Result of the load"), pattern);
  const [percent, stale, reads] = found.map((text) => Number(text.replaceAll(",", "")));
  assert(Math.abs(percent - (100 * stale) / reads) <= 0.5 && stale <= reads, `${found}`);
  return { stale, bucket: found[3] };
}

/**
 * The one fault that is active, as `driftkv chaos status` prints it.
 * @param {Scene} scene
 */
export function onlyFault({ cluster }) {
  return eventually("one fault is active", async () => {
    const active = (await cluster.plans("demo-0")).filter((plan) => plan.state === "active");
    assert.equal(active.flatMap((plan) => plan.faults).length, 1);
    return active[0].faults[0].fault;
  });
}
