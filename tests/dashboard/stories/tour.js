// The tour from its start to its end, with nothing but the keyboard. After each step, the nodes must hold what it says.

import assert from "node:assert/strict";

import { shows, textOf } from "../support/board.js";
import { allHold, showsInspection } from "../support/compare.js";
import { eventually } from "../support/wait.js";
import { onlyFault } from "./faults.js";

/**
 * @import { Locator } from "playwright-core"
 * @import { Inspection } from "../../../cli/dashboard/page/api.js"
 * @import { Scene } from "../support/scene.js"
 */

const KEY = ["--bucket=tour", "cart"];
const TABS_MAX = 60;

/** @param {Scene} scene */
export async function tourWithoutALeader(scene) {
  const tour = await writeAndCut(scene);
  await step(scene, 3, /concurrent/);
  await showsInspection(scene, KEY, differs);
  await shows(tour.getByRole("table", { name: "The two version vectors" }), /ahead.*ahead/);
  await scene.tab.assertAccessible();
  await step(scene, 4, /each holds both values/);
  await showsInspection(scene, KEY, allHold("bread, eggs", "bread, milk"));
  await step(scene, 5, /siblings.* because two writes had not seen each other/);
  await shows(tour.getByRole("list", { name: "Siblings" }), /^(bread, (eggs|milk) ?){2}$/);
  await step(scene, 6, /One value is left/);
  await finish(scene);
}

/** @param {Scene} scene */
export async function tourWithALeader(scene) {
  await writeAndCut(scene);
  await step(scene, 3, /The put of the milk failed/);
  await showsInspection(scene, KEY, differs);
  await scene.tab.assertAccessible();
  await step(scene, 4, /has caught up/);
  await showsInspection(scene, KEY, allHold("bread, eggs"));
  await step(scene, 5, /refuses it as a conflict/);
  await step(scene, 6, /Every node holds/);
  await finish(scene);
}

/** @param {Scene} scene */
async function writeAndCut(scene) {
  await press(scene, scene.board.button("Take the tour"), "Enter");
  await step(scene, 1, /cards on the right show/);
  await showsInspection(scene, KEY, allHold("bread"));
  await step(scene, 2, /chaos apply/);
  assert.match(await onlyFault(scene), /kind: partition/);
  return scene.board.region("Tour");
}

/** @param {Scene} scene */
async function finish(scene) {
  const { board, cluster } = scene;
  await showsInspection(scene, KEY, allHold("bread, milk, eggs"));
  await press(scene, board.button("Finish the tour"), "Enter");
  await board.region("Tour").waitFor({ state: "hidden" });
  assert(await hasFocus(board.button("Take the tour")), "the focus does not return");
  assert.equal(await board.panel("Requests").getByLabel("Bucket").inputValue(), "");
  assert((await cluster.plans("demo-0")).every((plan) => plan.state !== "active"));
  await board.isWell();
}

/**
 * Goes on to a step, gives the consent that it asks for, does it, and waits for what it has observed.
 * @param {Scene} scene
 * @param {number} number
 * @param {RegExp} observed
 */
async function step(scene, number, observed) {
  const { board } = scene;
  const tour = board.region("Tour");
  if (number > 1) await press(scene, board.button("Next"), "Enter");
  await shows(tour, new RegExp(`Step ${number} of 6`, "i"));
  assert.doesNotMatch(await textOf(tour), observed);
  const action = tour.getByRole("button").last();
  await eventually("the step can be done", async () => {
    if ((await board.consent.count()) && !(await board.consent.isChecked())) await press(scene, board.consent, "Space");
    assert(await action.isEnabled());
  });
  await press(scene, action, "Enter");
  await shows(tour, observed);
}

/**
 * Goes to a control with the Tab key, checks that one sees the focus, and presses `key`.
 * @param {Scene} scene
 * @param {Locator} control
 * @param {string} key
 */
async function press({ board: { page } }, control, key) {
  const isBehind = await control.evaluate((element) =>
    Boolean((document.activeElement?.compareDocumentPosition(element) ?? 0) & Node.DOCUMENT_POSITION_PRECEDING),
  );
  for (let count = 0; !(await hasFocus(control)); count++) {
    assert(count < TABS_MAX, `the Tab key does not reach ${control}`);
    await page.keyboard.press(isBehind ? "Shift+Tab" : "Tab");
  }
  assert.notEqual(await control.evaluate((element) => getComputedStyle(element).outlineStyle), "none");
  await page.keyboard.press(key);
}

/** @param {Locator} control */
function hasFocus(control) {
  return control.evaluate((element) => element === document.activeElement);
}

/** @param {Inspection} inspection */
function differs({ agreement }) {
  assert.equal(agreement, "differ");
}
