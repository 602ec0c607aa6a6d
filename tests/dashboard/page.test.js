// What the page promises on any cluster: data stays text, old data looks old, and everyone can use it.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";

import { commandIn, numberIn, shows, textOf } from "./support/board.js";
import { allHold, showsInspection } from "./support/compare.js";
import { stage } from "./support/scene.js";
import { eventually } from "./support/wait.js";

const test = stage("on any cluster", { replicas: 4, allowFaults: true });

test("keys and values that look like markup or commands stay text", async (scene) => {
  const { board, cluster, tab } = scene;
  const pairs = [
    ["<img src=x onerror=alert(1)>", "</bdi><script>alert(2)</script>&lt;"],
    ["--help", "-"],
    ["it's $(touch ran)", `'; touch ran; "\`touch ran\`" \\n !! *`],
  ];
  for (const [key, value] of pairs) {
    await board.request("Put", { Key: key, Value: value, Intent: "add sibling" });
    await cluster.paste(await commandIn(board.answer));
    await showsInspection(scene, ["--", key], allHold(value, value));
    await board.request("Get");
    assert.deepEqual(await board.values(), [value, value]);
    assert.equal(await textOf(board.panel("Replicas").getByRole("heading", { level: 2 })), key);
    assert.equal(await tab.page.getByRole("main").locator("img, script").count(), 0);
  }
  assert(!existsSync(join(cluster.folder, "ran")));

  await cluster.paste(String.raw`printf '\377\376' | driftkv put odd - --intent add-sibling`);
  await cluster.driftkv("put", "odd", "abc\u202edef\u001b[2J", "--intent=add-sibling");
  await cluster.driftkv("put", "odd", "w".repeat(50_000), "--intent=add-sibling");
  await board.request("Get", { Key: "odd" });
  const [bytes, controls, long] = await board.values();
  assert.deepEqual([bytes, controls], ["//4=", String.raw`abc\u{202e}def\u{1b}[2J`]);
  assert.match(long, /^w{100,}$/);
  await shows(board.card().first(), /3 siblings/);
  await tab.assertFits(1024);
});

test("a node that stands still looks old, and all else goes on", async (scene) => {
  const { board, cluster, tab } = scene;
  const [through, , stopped] = (await cluster.place("cart")).owners;
  await board.request("Put", { Key: "cart", Value: "bread", Through: through });
  await showsInspection(scene, ["cart"], allHold("bread"));
  const look = () => board.node(stopped).evaluate((button) => getComputedStyle(button).borderStyle);
  const lively = await look();

  await cluster.freeze(stopped);
  await shows(board.sentence, new RegExp(`^${stopped} does not answer`));
  const before = await board.nodes();
  assert.match(before[stopped].state, /^no answer · \d+ s$/);
  assert.notEqual(await look(), lively);

  assert.match(await board.request("Put", { Value: "bread, eggs" }), /Written/);
  await shows(board.card(through), /bread, eggs/);
  await shows(board.card(stopped), /no answer/);
  assert.doesNotMatch(await textOf(board.card(stopped)), /bread/);
  await shows(board.sentence, /1 hint waits/);
  await eventually("its data grows older, while the others report", async () => {
    const now = await board.nodes();
    const age = (/** @type {typeof now} */ nodes) => numberIn(nodes[stopped].state, /(\d+) s/);
    assert(age(now) > age(before));
    assert.equal(Object.values(now).filter(({ state }) => state === "serving").length, 3);
  });
  await tab.assertAccessible();

  cluster.thaw(stopped);
  await showsInspection(scene, ["cart"], allHold("bread, eggs"));
  await shows(board.events, new RegExp(`${stopped} answered again.*${stopped} did not answer`));
});

test("every panel is accessible and fits into 1,024 pixels", async ({ board, tab }) => {
  const check = async () => {
    await tab.assertFits(1024);
    await tab.assertAccessible();
  };
  await board.button("Take the tour").click();
  await shows(board.region("Tour"), /Step 1/i);
  await tab.assertFits(1024);
  await board.button("Leave the tour").click();

  const [Key, Name, Value] = ["key", "name", "value"].map((word) => `a_long_${word}_`.repeat(20));
  await board.request("Put", { radio: "Map", Key, Name, Value });
  await board.request("Add", { Name: "eggs" });
  await board.request("Get");
  await shows(board.card().first(), /eggs/);
  await check();

  await commandIn(await board.fill("Faults", { radio: "Slow", Seconds: 600, "Delay in ms": 1 }), /10m.* 1ms/);
  await board.apply("Slow down the link");
  await board.fill("Faults", { radio: "Cut" });
  for (const node of ["demo-0", "demo-1"]) await board.panel("Faults").getByRole("checkbox", { name: node }).check();
  await board.consent.waitFor();
  await board.open("Nodes");
  await check();

  await board.open("Load");
  await board.button("Start the load").click();
  await board.button("Stop the load").click();
  await shows(board.region("Result of the load"), /has ended/);
  await check();
});

test("the buckets are those of the command, and their names stay text", async ({ board, cluster, tab }) => {
  const name = `<img src=x>${"long".repeat(30)}`;
  for (const key of ["a", "b", "c"]) await cluster.driftkv("put", key, "v", "-w=3", `--bucket=${name}`);
  await board.open("Buckets");
  const row = board.panel("Buckets").getByRole("row", { name: /^<img src=x>long/ });
  await shows(row.getByRole("cell").first(), /^3$/);
  assert.match(await cluster.paste(await commandIn(board.panel("Buckets"))), /long +3 /);
  assert.equal(await tab.page.getByRole("main").locator("img").count(), 0);
  await tab.assertFits(1024);
  await tab.assertAccessible();
});

test("the details of a node describe its log", async ({ board }) => {
  await board.node("demo-1").click();
  await shows(board.region("Details of demo-1"), /Garbage.*% of the log.*Compaction.*Scrubbing.*checked.*none found/s);
});

test("the theme follows the system and the switch", async ({ board, tab }) => {
  const paper = () => tab.page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await paper();
  await tab.setTheme("dark");
  const dark = await paper();
  assert.notEqual(dark, light);
  await tab.setTheme("light");
  await board.button("Dark theme").click();
  await eventually("the page is dark", async () => assert.equal(await paper(), dark));
});

test("nothing moves for people who ask for reduced motion", async ({ board, tab: { page } }) => {
  /** Shows a new value and points at a node. Returns how many elements are then ready to move. */
  const movers = async (/** @type {string} */ value) => {
    await board.request("Put", { Key: "motion", Value: value });
    await shows(board.card().first(), new RegExp(value));
    await board.node("demo-0").hover();
    return page.evaluate(() => {
      const all = [...document.querySelectorAll("*")];
      const styles = all.flatMap((element) => [null, "::before", "::after"].map((it) => getComputedStyle(element, it)));
      const moving = styles.filter((style) => style.animationName !== "none" || /[1-9]/.test(style.transitionDuration));
      return moving.length + document.getAnimations().length;
    });
  };
  assert((await movers("usual")) > 0, "the page never moves, so this test proves nothing");
  await page.emulateMedia({ reducedMotion: "reduce" });
  assert.equal(await movers("reduced"), 0);
});

test("the arrow keys go through the nodes and the tabs", async ({ board, tab: { page } }) => {
  await board.node("demo-0").focus();
  await page.keyboard.press("ArrowRight");
  await page.keyboard.press("Enter");
  await board.region("Details of demo-1").waitFor();
  await page.getByRole("tab", { name: "Requests" }).press("ArrowRight");
  await board.panel("Faults").waitFor();
});

test("whoever leaves the tour leaves no cut behind", async ({ board, cluster }) => {
  await board.button("Take the tour").click();
  for (const words of ["Put “bread”", "Next"]) await board.button(words).click();
  await board.consent.check();
  await board.button("Cut the network").click();
  await board.button("Heal everything").waitFor();
  await board.button("Leave the tour").click();
  await board.button("Heal everything").waitFor({ state: "hidden" });
  assert((await cluster.plans("demo-0")).every((plan) => plan.state !== "active"));
});

test("a double click writes once, and skips nothing of the tour", async ({ board }) => {
  await board.fill("Requests", { Key: "twice", Value: "x" });
  await board.button("Put").dblclick();
  await board.answered();
  await board.request("Get");
  assert.deepEqual(await board.values(), ["x"]);

  await board.button("Take the tour").click();
  await board.button("Put “bread”").click();
  await board.button("Next").hover();
  await board.page.mouse.down({ clickCount: 2 });
  await board.page.mouse.up({ clickCount: 2 });
  await board.button("Next").click();
  await board.button("Leave the tour").click();
});
