// The cluster and the browser that the tests of one file share.
// Each test begins with a calm cluster and a fresh page, and fails if the page has done anything that it must never do.

import { after, before, test } from "node:test";

import { Board } from "./board.js";
import { launch, Tab } from "./browser.js";
import { Cluster } from "./cluster.js";

/**
 * @import { Browser } from "playwright-core"
 * @import { Spec } from "./cluster.js"
 * @typedef {{ cluster: Cluster, tab: Tab, board: Board }} Scene
 * @typedef {(name: string, body: (scene: Scene) => Promise<void>) => void} Test
 */

/**
 * Returns the function that declares a test on a cluster with this `spec`.
 * @param {string} title
 * @param {Spec} spec
 * @returns {Test}
 */
export function stage(title, spec, nodesMax = spec.replicas) {
  /** @type {Cluster} */
  let cluster;
  /** @type {Browser} */
  let browser;
  /** @type {Tab} */
  let tab;
  before(async () => {
    browser = await launch();
    tab = await Tab.open(browser);
    cluster = await Cluster.start(spec, nodesMax);
  });
  after(() => Promise.all([browser?.close(), cluster?.remove()]));

  return (name, body) => {
    void test(`${title}, ${name}`, async (context) => {
      await cluster.calm();
      await tab.visit(await cluster.up.address());
      const board = new Board(tab.page);
      try {
        await board.isWell();
        await body({ cluster, tab, board });
        tab.assertNoProblems();
      } catch (error) {
        context.diagnostic(`The page looked like ${await tab.photograph(`failed ${title} ${name}`)}`);
        tab.problems.forEach((problem) => context.diagnostic(problem));
        throw error;
      } finally {
        await tab.reset();
        await cluster.mend();
      }
    });
  };
}
