// Photographs the dashboard in the states that its arguments name, or in all, and says what an update of the page costs.
// With KEEP=1, the last state stays until Ctrl-C, so that one can open its address.

import { once } from "node:events";

import { launch, Tab, THEMES } from "../support/browser.js";
import { Cluster } from "../support/cluster.js";
import { LIGHT_LOAD, STATES } from "./states.js";

/** @import { Page } from "playwright-core" */

const UPDATES_MEASURED = 8;

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(STATES);
if (!names.every((name) => name in STATES)) {
  console.error(`Choose among these states: ${Object.keys(STATES).join(" ")}`);
  process.exit(2);
}

const browser = await launch();
for (const name of names) {
  const state = STATES[name];
  const cluster = await Cluster.start(state.spec, Math.max(state.spec.replicas, 5));
  try {
    await state.prepare?.(cluster);
    const address = await cluster.up.address();
    const tab = await Tab.open(browser, { deviceScaleFactor: Number(process.env.SCALE ?? 1) });
    await tab.visit(address);
    const through = (await state.reach(cluster)) ?? "demo-0";
    // The charts show the newest figures, so requests go on while the pictures are taken.
    cluster.spawn("lab", "load", "--duration=5m", ...LIGHT_LOAD, "--endpoint", cluster.endpoint(through));
    if (state.key) {
      await tab.page.getByLabel("Key", { exact: true }).fill(state.key);
      await tab.page.getByLabel("Through").selectOption(through);
      await tab.page.getByRole("button", { name: "Get", exact: true }).click();
      await tab.page.getByRole("heading", { level: 1 }).click();
    }
    console.log(`${name}: an update of the page takes ${await measure(tab.page)}`);
    for (const theme of THEMES) {
      await tab.setTheme(theme);
      console.log(await tab.photograph(`${name}-${theme}`));
    }
    for (const problem of tab.problems) console.log(`${name}: ${problem}`);
    await tab.close();
    if (process.env.KEEP && name === names.at(-1)) {
      console.log(`${address} stays until Ctrl-C. Commands find the cluster in ${cluster.folder}.`);
      await once(cluster.up.child, "close");
    }
  } finally {
    await cluster.remove();
  }
}
await browser.close();

/**
 * The processor time of the page's main thread for each snapshot, in words. Other programs do not add to it.
 * @param {Page} page
 */
async function measure(page) {
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const secondsAtNextSnapshot = async () => {
    await page.waitForResponse("**/api/snapshot");
    const { metrics } = await session.send("Performance.getMetrics");
    return Object.fromEntries(metrics.map(({ name, value }) => [name, value]));
  };
  const first = await secondsAtNextSnapshot();
  let last = first;
  for (let count = 0; count < UPDATES_MEASURED; count++) last = await secondsAtNextSnapshot();
  const ms = (/** @type {string} */ name) => (((last[name] - first[name]) * 1000) / UPDATES_MEASURED).toFixed(1);
  const parts = `scripts ${ms("ScriptDuration")}, styles ${ms("RecalcStyleDuration")}, layout ${ms("LayoutDuration")}`;
  return `${ms("TaskDuration")} ms (${parts})`;
}
