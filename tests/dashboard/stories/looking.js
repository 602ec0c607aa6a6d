// What one sees on any cluster: the ring, a key, and the answers to requests.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { bytesIn, commandIn, shows, textOf } from "../support/board.js";
import { allHold, assertRounded, showsInspection, showsPlace, showsStatus } from "../support/compare.js";

/** @import { Scene } from "../support/scene.js" */

/** @param {Scene} scene */
export async function seeTheRing(scene) {
  const { board, cluster, tab } = scene;
  const keys = ["apple", "pear", "plum"];
  for (const key of keys) await cluster.driftkv("put", key, key.repeat(100));
  const { nodes } = await showsStatus(scene, (status) => assert.deepEqual(status.divergence.partitionsDiffering, []));
  await shows(board.sentence, new RegExp(`^All is well: ${nodes.length} nodes serve`));
  for (const { name, keys, zone } of nodes) {
    await shows(board.node(name).locator(".face"), new RegExp(`^${name} ${zone && `zone ${zone} `}${keys} key`));
    const row = board.panel("Nodes").getByRole("row", { name });
    await shows(row.getByRole("cell").first(), new RegExp(`^${keys}$`));
  }

  const { name, partitionsOwned, disk } = nodes[1];
  await board.node(name).click();
  const [, total] = await shows(board.region(`Details of ${name}`), /free of (\S+ \S+)/);
  assertRounded(bytesIn(total), disk.bytesTotal);
  await shows(board.region(`Details of ${name}`), new RegExp(`Owns ${partitionsOwned} partitions`));
  await tab.assertAccessible();
  await board.button("Close the details").click();

  for (const key of keys) await showsPlace(scene, key);
}

/** @param {Scene} scene */
export async function putGetAndDelete(scene) {
  const { board, cluster } = scene;
  const { owners, fallbacks } = await cluster.place("note");
  const isLed = (await cluster.json("status")).nodes[0].leadership != null;
  const [writer, reader] = [owners[1], fallbacks[0] ?? owners[2]];

  assert.match(await board.request("Get", { Key: "note", Through: writer }), /No value/);
  assert.match(await board.request("Put", { Value: "first", ...(!isLed && { W: 3 }) }), /Written/);
  const { replicas } = await showsInspection(scene, ["note"], allHold("first"));
  await namesQuorum(scene, owners, isLed ? 2 : 3);
  if (!isLed) assert.deepEqual(replicas[0].record?.vector, [`${writer}:1`]);

  // The page hands back the context of its last answer, so this put leaves no sibling.
  assert.match(await board.request("Put", { Value: "second" }), /Written/);
  await showsInspection(scene, ["note"], allHold("second"));
  assert.equal(await cluster.paste(await commandIn(board.panel("Replicas"))), await cluster.driftkv("inspect", "note"));

  await board.request("Get", { Through: reader, ...(isLed ? { "Reads are": "linearizable" } : { R: 3 }) });
  assert.deepEqual(await board.values(), ["second"]);
  await namesQuorum(scene, owners, isLed ? 1 : 3);
  assert.match(await cluster.paste(await commandIn(board.answer, new RegExp(cluster.endpoint(reader)))), /^second/);

  assert.match(await board.request("Delete"), /Deleted/);
  await showsInspection(scene, ["note"], allHold(null));
  assert.match(await board.request("Get"), /No value/);

  assert.match(await board.request("Put", { Value: "third", Intent: "overwrite all" }), /Written/);
  const put = await commandIn(board.answer);
  await board.request("Delete");
  const remove = await commandIn(board.answer);
  await cluster.paste(put);
  await showsInspection(scene, ["note"], allHold("third"));
  await cluster.paste(remove);
  await showsInspection(scene, ["note"], allHold(null));
}

/** @param {Scene} scene */
export async function changeMapsAndCounters(scene) {
  const { board, cluster } = scene;
  const entries = board.answer.getByRole("table", { name: "Entries" });
  /**
   * @param {string} key
   * @param {string[]} contents
   */
  const holds = (key, ...contents) =>
    showsInspection(scene, [key, "--map"], ({ agreement, replicas: [{ record }] }) => {
      assert.deepEqual([agreement, record?.entries.map((it) => `${it.count ?? it.value}`)], ["agree", contents]);
    });

  await board.request("Put", { radio: "Map", Key: "basket", Name: "note", Value: "ring twice" });
  const put = await commandIn(board.answer);
  await board.request("Add", { Name: "eggs", Amount: 6 });
  await cluster.paste(await commandIn(board.answer));
  await holds("basket", "12", "ring twice");
  await board.request("Get");
  assert.equal(await textOf(entries), "eggs 12 note ring twice");
  assert.match(await cluster.paste(await commandIn(board.answer)), /ring twice/);

  await board.request("Remove", { Name: "note" });
  await holds("basket", "12");
  await cluster.paste(put);
  await holds("basket", "12", "ring twice");
  await board.request("Delete");
  await holds("basket");

  await board.request("Add", { radio: "Counter", Key: "visits", Amount: -2 });
  await cluster.paste(await commandIn(board.answer));
  await holds("visits", "-4");
  await board.request("Get");
  assert.equal(await textOf(entries), "count -4");
}

/** @param {Scene} scene */
export async function lookAtRedisKeys(scene) {
  const { board, cluster } = scene;
  const lines = [
    { key: "session", redis: { type: "hash", entries: [{ name: "user", value: "ada" }], expiresAtMs: 4118083200000 } },
    { key: "hits", redis: { type: "string", value: "42" } },
    { key: "tags", redis: { type: "set", entries: [{ name: "new" }] } },
  ];
  writeFileSync(join(cluster.folder, "redis.jsonl"), lines.map((line) => JSON.stringify(line)).join("\n"));
  await cluster.driftkv("import", "--file=redis.jsonl");

  const isLed = (await cluster.json("status")).nodes[0].leadership != null;
  const missing = { radio: "Redis", Key: "missing", ...(isLed && { "Reads are": "linearizable" }) };
  assert.match(await board.request("Get", missing), /No key/);
  assert.match(await board.request("Get", { Key: "tags" }), /A set.*member\snew/s);
  assert.match(await board.request("Get", { Key: "hits" }), /A string.*42.*It never expires/s);
  assert.match(await cluster.paste(await commandIn(board.answer)), /^42/);
  assert.match(await board.request("Get", { Key: "session" }), /A hash.*user\sada.*It expires .*2100/s);
  await showsInspection(scene, ["session", "--redis"], ({ agreement, replicas: [{ record }] }) => {
    assert.deepEqual([agreement, record?.redisType], ["agree", "hash"]);
  });
  assert.equal(await board.button("Delete").count(), 0);
}

/**
 * Checks that the last answer names at least `size` nodes, each once, and marks those that are no owners.
 * @param {Scene} scene
 * @param {string[]} owners
 * @param {number} size
 */
async function namesQuorum({ board }, owners, size) {
  const named = await board.participants();
  assert(new Set(named).size === named.length && named.length >= size, `the answer names ${named}`);
  for (const [name, role] of named.map((words) => words.split(" "))) {
    assert.equal(role, owners.includes(name) ? undefined : "fallback");
  }
}
