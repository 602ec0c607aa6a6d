// A cluster that allows no faults, and the ways in which the page can lose its nodes or its command.

import assert from "node:assert/strict";

import { shows, textOf } from "./support/board.js";
import { showsPlace, showsStatus } from "./support/compare.js";
import { markedPartitions } from "./support/drawing.js";
import { claimPorts, HOST } from "./support/ports.js";
import { stage } from "./support/scene.js";
import { eventually } from "./support/wait.js";

const test = stage("without allowFaults", { replicas: 3 }, 5);

test("requests and the ring work, and the page says why the rest does not", async (scene) => {
  const { board, tab } = scene;
  await showsPlace(scene, "cart");
  await board.request("Put", { Value: "bread" });
  await board.request("Get");
  assert.deepEqual(await board.values(), ["bread"]);
  await showsStatus(scene, ({ nodes }) => assert(nodes.every((node) => node.keys === 1)));
  assert.doesNotMatch(await textOf(board.panel("Replicas")), /bread/);
  for (const name of ["Replicas", "Faults", "Load"]) {
    await shows(await board.open(name), /allowFaults/);
    assert.equal(await board.panel(name).getByRole("button").count(), 0);
  }
  await board.button("Take the tour").click();
  await shows(board.region("Tour"), /cannot start.*allowFaults/);
  await tab.assertAccessible();
});

test("a wrong or missing secret shows nothing of the cluster", async ({ board, cluster, tab }) => {
  const address = await cluster.up.address();
  const [bare] = address.split("#");
  for (const [wrong, words] of /** @type {const} */ ([
    [`${bare}#${"0".repeat(32)}`, /is not that of this dashboard.*Open the whole address/],
    [bare, /lacks the secret.*Open the whole address/],
  ])) {
    await tab.visit(wrong);
    await shows(board.sentence, words);
    assert.doesNotMatch(await tab.page.content(), /demo/);
  }
  await tab.assertAccessible();
  tab.forgive(/status of 403/);
  await tab.page.goto(address);
  await board.isWell();
});

test("driftkv dashboard serves while no node answers, and finds the nodes when they do", async (scene) => {
  const { board, cluster, tab } = scene;
  const nodes = Object.keys(await board.nodes());
  for (const node of nodes) await cluster.freeze(node);
  const dashboard = cluster.spawn("dashboard", `--port=${await claimPorts(1)}`);
  await tab.visit(await dashboard.address());
  await shows(board.sentence, /^No node answers\. Start the cluster/);
  await tab.assertAccessible();
  nodes.forEach((node) => cluster.thaw(node));
  await showsStatus(scene);
  await board.isWell();
  tab.assertNoProblems();

  await dashboard.stop();
  await shows(board.sentence, /command that serves this page does not answer.*What you see is old/);
  await shows(tab.page.getByRole("banner"), /\d+ s old/);
  await tab.assertAccessible();
  await tab.page.goto("about:blank");
  tab.forgive(/net::ERR_(CONNECTION_|EMPTY_RESPONSE)/);
});

test("driftkv dashboard says so if nothing listens at the address that it was given", async ({
  board,
  cluster,
  tab,
}) => {
  const port = await claimPorts(10);
  const dashboard = cluster.spawn("dashboard", `--endpoint=${HOST}:${port}`, `--port=${port + 9}`);
  await tab.visit(await dashboard.address());
  await shows(board.sentence, /^No node answers/);
  await shows(board.panel("Nodes"), /no answer/);
});

// Order: this test comes last, because the others need three nodes.
test("partitions are seen to move while the cluster grows from three nodes to five", async (scene) => {
  const { board, cluster, tab } = scene;
  await cluster.driftkv("lab", "load", "--ops=200", "--mix=put=100", "--value-bytes=128KiB", "--workers=2");
  await cluster.driftkv("layout", "limit", "1KiB");
  await tab.visit(await cluster.spawn("dashboard", `--port=${await claimPorts(1)}`).address());
  await board.isWell();
  await cluster.up.stop();
  await shows(board.sentence, /^No node answers/);
  cluster.run({ replicas: 5 });

  await eventually("the ring marks the moves that driftkv ring prints", async () => {
    /** @type {{ moves: { partition: number }[], copiesLeft: number, partitions: number }} */
    const { moves, copiesLeft, partitions } = await cluster.json("ring");
    const moving = [...new Set(moves.map((move) => move.partition))].sort((a, b) => a - b);
    assert(moving.length > 0);
    assert.deepEqual(await markedPartitions(board, "moving", partitions), moving);
    assert.match(await textOf(board.legend), new RegExp(`${moves.length} cop\\w+ moves?, ${copiesLeft} left`));
    assert.match(await textOf(board.sentence), new RegExp(`^Partitions are moving, with ${copiesLeft} copies`));
  });
  await tab.assertAccessible();

  await cluster.driftkv("layout", "limit", "100MiB");
  await shows(board.sentence, /^All is well: 5 nodes/);
  await shows(board.events, /All partitions were in place.*demo-4 joined/);
  await showsPlace(scene, "cart");
});
