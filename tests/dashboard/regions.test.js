// The link to another region, on two clusters of three nodes that are 40 ms apart.

import assert from "node:assert/strict";

import { onlyFault } from "./stories/faults.js";
import { commandIn, numberIn, shows, textOf } from "./support/board.js";
import { EU } from "./support/cluster.js";
import { rises } from "./support/drawing.js";
import { stage } from "./support/scene.js";
import { eventually } from "./support/wait.js";

const test = stage("with another region", EU);

test("a cut of the link shows the backlog, which drains when it heals", async (scene) => {
  const { board, cluster, tab } = scene;
  await shows(board.sentence, /the region us is current/);
  await shows(board.link("us"), /current Shares carts sessions 127\.0\.0\.1:\d+ · round trip/);
  await tab.assertAccessible();

  await board.link("us").getByRole("button", { name: "Cut…" }).click();
  await commandIn(await board.fill("Faults", { Seconds: 600 }), /10m.*region-cut, region: us/);
  await board.apply("Cut the link");
  assert.match(await onlyFault(scene), /kind: region-cut, region: us/);
  for (const key of ["ada", "bob"]) await cluster.driftkv("put", "--bucket=carts", key, "tea");
  await cluster.driftkv("put", "stays-here", "tea");
  await shows(board.sentence, /^The region us does not answer, and 2 keys wait for it\..*This fault was injected/);
  await shows(board.flow("eu", "us"), /lag [\d.]+ s 2 pending keys$/);
  await shows(board.flow("us", "eu"), /^not reported$/);
  await shows(board.link("us"), /unreachable/);
  await shows(board.events, /The region us did not answer.*A fault began: a cut of the link to the region us/);
  assert(await rises(board, "Lag between regions", "main"));
  await tab.assertAccessible();
  await tab.assertFits(1024);

  await board.heal();
  await shows(board.events, /The region us became current.*The region us did not answer/);
  await shows(board.flow("eu", "us"), /^lag 0 ms 0 pending keys$/);
  assert.match((await cluster.other?.driftkv("get", "--bucket=carts", "ada")) ?? "", /tea/);
});

test("a slow link shows in the round trip, and in the lag of the other region", async (scene) => {
  const { board, cluster } = scene;
  const fields = { radio: "Slow", Where: "us", "Delay in ms": 300, Seconds: 600 };
  await commandIn(await board.fill("Faults", fields), /10m.*region-delay, region: us.*300ms/);
  await board.apply("Slow down the link");
  await shows(board.plans, /delay of 300ms each way on the link to the region us/);
  const load = cluster.other?.spawn("lab", "load", "--duration=10m", "--bucket=carts", "--rate=20");
  try {
    await shows(board.link("us"), /round trip ([6-9]\d\d ms|[\d.]+ s)/);
    await eventually("the other region has a backlog", async () => {
      assert(numberIn(await textOf(board.flow("us", "eu")), /(\d+) pending key/) > 0);
    });
  } finally {
    await load?.stop();
  }
});
