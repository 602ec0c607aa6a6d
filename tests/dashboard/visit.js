// Tries a dashboard that someone else has started. The scenario on Kubernetes calls it with an address and the names of
// the nodes. It slows down a link, prints `applied`, waits for a line or the end of its input, heals, and prints `healed`.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";

import { Board, shows } from "./support/board.js";
import { launch, Tab } from "./support/browser.js";
import { eventually } from "./support/wait.js";

const [address, ...nodes] = process.argv.slice(2);
assert(nodes.length >= 2, "usage: tests/dashboard/run --visit ADDRESS NODE NODE...");

const browser = await launch();
const tab = await Tab.open(browser);
// Chromium aborts its requests whenever an interface of this machine changes, which every new pod causes. So Node.js
// carries them to the server unchanged.
await tab.page.route("**", async (route) => {
  const response = await route.fetch({ headers: await route.request().allHeaders(), timeout: 0 });
  await route.fulfill({ response });
});
await tab.visit(address);
const board = new Board(tab.page);
try {
  await eventually(`the page shows that ${nodes.join(", ")} serve`, async () => {
    const states = Object.entries(await board.nodes()).map(([name, { state }]) => [name, state]);
    assert.deepEqual(Object.fromEntries(states), Object.fromEntries(nodes.map((name) => [name, "serving"])));
  });
  const panel = await board.fill("Faults", { radio: "Slow", Between: nodes[0], And: nodes[1], Seconds: 600 });
  await shows(panel, new RegExp(`between ${nodes[0]} and ${nodes[1]}`));
  await board.apply("Slow down the link");
  console.log("applied");
  await createInterface(process.stdin)[Symbol.asyncIterator]().next();
  await board.heal();
  tab.assertNoProblems();
  console.log("healed");
} catch (error) {
  console.error(`The page looked like ${await tab.photograph("failed visit")}`, tab.problems);
  throw error;
} finally {
  process.stdin.destroy();
  await tab.page.unrouteAll({ behavior: "ignoreErrors" });
  await browser.close();
}
