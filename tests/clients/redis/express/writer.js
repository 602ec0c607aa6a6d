// A writer of test_timeouts.py: node writer.js CLIENT PORT

import process from "node:process";
import { Redis } from "ioredis";
import { createClient } from "redis";

const [name = "", port] = process.argv.slice(2);
const url = `redis://127.0.0.1:${port}`;

/** @param {unknown} error */
const log = (error) => process.stderr.write(`${error}\n`);

async function watched() {
  const client = await createClient({ url }).on("error", log).connect();
  setInterval(() => {
    const timer = setTimeout(() => {
      client.destroy();
      client.connect().catch(log);
    }, 7000);
    const stop = () => clearTimeout(timer);
    client.ping().then(stop, stop);
  }, 10000).unref();
  return client;
}

function connect() {
  switch (name) {
    case "ioredis":
      return new Redis(url, { socketTimeout: 7000, maxRetriesPerRequest: 0 }).on("error", log);
    case "ioredis with socketTimeout":
      return new Redis(url, { socketTimeout: 7000 }).on("error", log);
    case "ioredis by default":
      return new Redis(url).on("error", log);
    case "node-redis":
      return watched();
    case "node-redis with socketTimeout": {
      const socket = { socketTimeout: 7000, reconnectStrategy: 100 };
      return createClient({ url, socket }).on("error", log).connect();
    }
    default:
      return createClient({ url }).on("error", log).connect();
  }
}

const writer = await connect();
let count = 0;
setInterval(() => {
  const call = count++;
  writer.incr(`${name}:${call}`).then(
    () => process.stdout.write(`call ${call} ok\n`),
    (error) => process.stdout.write(`call ${call} failed: ${error}\n`),
  );
}, 300);
