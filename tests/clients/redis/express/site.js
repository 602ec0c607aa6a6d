// A site with connect-redis or with express-rate-limit: node site.js sessions|limited URL PORT

import process from "node:process";
import { RedisStore as SessionStore } from "connect-redis";
import express from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import { RedisStore as LimitStore } from "rate-limit-redis";
import { createClient } from "redis";

const [kind, url, port] = process.argv.slice(2);
const client = createClient({ url }).on("error", (error) => process.stderr.write(`${error}\n`));
await client.connect();
const app = express();

/** @param {express.Request} request */
const sessionOf = (request) => /** @type {session.Session & { user?: string }} */ (request.session);

if (kind === "sessions") {
  const store = new SessionStore({ client });
  app.use(session({ store, secret: "for tests", resave: false, saveUninitialized: false }));
  app.get("/login/:user", (request, response) => {
    sessionOf(request).user = request.params.user;
    response.send(request.params.user);
  });
  app.get("/whoami", (request, response) => response.send(sessionOf(request).user ?? "nobody"));
  app.get("/logout", (request, response, next) => {
    request.session.destroy((error) => (error ? next(error) : response.send("nobody")));
  });
} else {
  const store = new LimitStore({ sendCommand: (...words) => client.sendCommand(words) });
  app.use(rateLimit({ store, windowMs: 3_600_000, limit: 50 }));
  app.get("/", (_, response) => response.send("welcome"));
}
app.listen(Number(port), "127.0.0.1", (error) => {
  if (error) throw error;
  process.stdout.write(`Listening at port ${port}\n`);
});
