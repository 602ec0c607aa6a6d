// A server of Socket.IO with the Redis adapter, and one user who is connected to it:
// node broadcast.js ioredis|node-redis URL PORT

import { createServer } from "node:http";
import process from "node:process";
import { createAdapter } from "@socket.io/redis-adapter";
import express from "express";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { Server } from "socket.io";
import { io as connect } from "socket.io-client";

const [library, url, port] = process.argv.slice(2);

/** @param {unknown} error */
const log = (error) => process.stderr.write(`${error}\n`);

// node-redis fails a PUBLISH whose connection closes. The adapter does not catch that, so the process would end.
if (library === "node-redis") process.on("unhandledRejection", log);

async function client() {
  if (library === "ioredis") return new Redis(url).on("error", log);
  return createClient({ url }).on("error", log).connect();
}

const app = express();
const http = createServer(app);
const server = new Server(http, { adapter: createAdapter(await client(), await client()) });
server.on("connection", (socket) => socket.join("room"));

/** @type {number[]} */
const heard = [];
app.get("/say/:number", (request, response) => {
  response.json(server.to("room").emit("news", Number(request.params.number)));
});
app.get("/heard", (_, response) => response.json(heard));
app.get("/users", async (_, response) => response.json((await server.fetchSockets()).length));

http.listen(Number(port), "127.0.0.1", () => {
  connect(`http://127.0.0.1:${port}`, { transports: ["websocket"] })
    .on("news", (number) => heard.push(number))
    .on("connect", () => process.stdout.write(`Listening at port ${port}\n`));
});
