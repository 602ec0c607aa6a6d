// Caches, refused Redis commands and keys that are near a limit, on a cluster whose errors have no codes.

import assert from "node:assert/strict";
import { createConnection } from "node:net";
import { text } from "node:stream/consumers";

import { shows, textOf } from "./support/board.js";
import { stage } from "./support/scene.js";

const redis = { databases: [{ number: 0, bucket: "cache", allow: [] }] };
const test = stage("with the Redis API", { replicas: 3, limits: { namesMax: 4 }, redis });

test("a cache shows its size against its target", async ({ cluster, tab, board }) => {
  await cluster.driftkv("cache", "set", "cache", "--keys=40");
  const socket = createConnection(cluster.basePort + 5, "127.0.0.1");
  socket.write(`${Array.from({ length: 100 }, (_, key) => `SET k${key} v\nGET k${key}\n`).join("")}GET none\nQUIT\n`);
  await text(socket);
  await board.open("Buckets");
  await shows(board.panel("Buckets"), /cache is a cache, with \d+ of 40 keys.*evicted.* of 101 reads have hit/s);
  await tab.photograph("cache");
});

// Order: this comes last, because the cluster no longer counts as well afterwards.
test("refusals and large keys show as in the status", async ({ cluster, tab, board }) => {
  const socket = createConnection(cluster.basePort + 5, "127.0.0.1");
  socket.write("SADD <b>tags 1 2 3 4\nPING\nSADD <b>tags 5\nINCR visits\nXADD jobs 1\nQUIT\n");
  await text(socket);
  await shows(tab.page.locator("#sentence"), /commands are refused/);
  await board.open("Limits");
  await shows(board.panel("Limits"), /XADD/);
  for (const shown of [await textOf(board.panel("Limits")), await cluster.driftkv("status")]) {
    assert.match(shown, /XADD \(1\).*namesMax \(1\).*INCR \(1\).*'<b>tags'.* 4 of at most 4.*errorCodes/s);
  }
  await tab.photograph("limits");
});
