// Keys with many members must neither freeze the page nor keep their owners busy.

import assert from "node:assert/strict";
import { createConnection } from "node:net";
import { text } from "node:stream/consumers";

import { shows } from "./support/board.js";
import { stage } from "./support/scene.js";

/** @import { Scene } from "./support/scene.js" */

const redis = { databases: [{ number: 0, bucket: "app", allow: [] }] };
const test = stage("with large keys", { replicas: 3, allowFaults: true, redis });

test("only the first rows are drawn, and all owners stay in sight", async (scene) => {
  const { board, tab } = scene;
  await fill(scene, "drawn");
  assert.match(await board.request("Get", { radio: "Redis", Bucket: "app", Key: "drawn" }), /1,950 more entries/);
  assert.equal(await board.answer.getByRole("row").count(), 50);
  await shows(board.card(), /150\+ more entries and 150\+ more writes/);
  const record = (await board.cards()).find((card) => card.record)?.record;
  assert.deepEqual([record?.entries.length, record?.writes.length], [50, 50]);
  const panel = await board.panel("Replicas").boundingBox();
  const last = await board.card().nth(2).getByRole("heading").boundingBox();
  assert(panel && last && last.y + last.height <= panel.y + panel.height);
  await tab.photograph("large");
  await tab.assertFits(1024);
  await tab.assertAccessible();
});

test("a key is inspected only on demand, until it is small again", async (scene) => {
  const { board, tab } = scene;
  await fill(scene, "polled");
  await board.fill("Requests", { radio: "Redis", Bucket: "app", Key: "polled" });
  await shows(board.panel("Replicas"), /This key is large/);
  let inspections = 0;
  tab.page.on("request", (request) => (inspections += Number(request.url().endsWith("/inspect"))));
  await board.button("Refresh").click();
  for (let poll = 0; poll < 4; poll++) await tab.page.waitForResponse("**/snapshot");
  assert.equal(inspections, 1);

  await send(scene, "DEL polled");
  await scene.cluster.calm();
  await board.button("Refresh").click();
  await board.button("Refresh").waitFor({ state: "hidden" });
  await send(scene, `SET polled ${"long".repeat(500)}`);
  await shows(board.card().first(), /longlong/);
  await send(scene, "SET polled short");
  await shows(board.card().first(), /short/);
});

test("a key that no owner shows in time is not polled", async ({ board, tab: { page } }) => {
  await page.route(
    "**/inspect",
    async (route) => {
      const json = await (await route.fetch()).json();
      for (const replica of json.ok.inspection.replicas) replica.outcome = "silent";
      for (let poll = 0; poll < 2; poll++) await page.waitForResponse("**/snapshot");
      await route.fulfill({ json });
    },
    { times: 1 },
  );
  await board.fill("Requests", { Key: "late" });
  await shows(board.panel("Replicas"), /No owner answered in time/);
  await board.fill("Requests", { Key: "another" });
  await shows(board.panel("Replicas"), /Owners agree/);
});

/**
 * Makes a set of 2,000 members.
 * @param {Scene} scene
 * @param {string} key
 */
async function fill(scene, key) {
  for (const half of "ab")
    await send(scene, `SADD ${key} ${Array.from({ length: 1000 }, (_, at) => half + at).join(" ")}`);
}

/**
 * @param {Scene} scene
 * @param {string} command
 */
async function send({ cluster }, command) {
  const socket = createConnection(cluster.basePort + 5, "127.0.0.1");
  socket.write(`${command}\nQUIT\n`);
  assert.doesNotMatch(await text(socket), /^-/);
}
