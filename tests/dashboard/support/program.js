// Runs `driftkv` from the folder that DRIFTKV_BIN names.
// Invariant: a program that was started here is told to end when this process ends, also after Ctrl-C.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { delimiter, resolve } from "node:path";
import { promisify } from "node:util";

import { eventually, Hopeless, PATIENCE_MS } from "./wait.js";

/** @type {Set<Program>} */
const running = new Set();
process.on("exit", () => running.forEach((program) => program.terminate()));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

/** Leaves out the variables that would send a command to the caller's own cluster. */
function environment() {
  const { DRIFTKV_BIN, DRIFTKV_DASHBOARD_PAGE, PATH } = process.env;
  assert(DRIFTKV_BIN, "DRIFTKV_BIN must name the folder with driftkv and driftkv-node");
  const kept = Object.entries(process.env).filter(([name]) => !name.startsWith("DRIFTKV_"));
  return {
    ...Object.fromEntries(kept),
    ...(DRIFTKV_DASHBOARD_PAGE && { DRIFTKV_DASHBOARD_PAGE: resolve(DRIFTKV_DASHBOARD_PAGE) }),
    PATH: resolve(DRIFTKV_BIN) + delimiter + PATH,
  };
}

/**
 * Returns what a command has printed. It throws unless the command succeeds.
 * @param {string} folder
 * @param {string} name
 * @param {string[]} words
 */
export async function run(folder, name, words) {
  const done = promisify(execFile)(name, words, {
    cwd: folder,
    env: environment(),
    timeout: 5 * PATIENCE_MS,
    maxBuffer: 1 << 26,
  });
  done.child.stdin?.end();
  return (await done).stdout;
}

/** A `driftkv` that runs until it is stopped. */
export class Program {
  output = "";

  /**
   * @param {string} folder
   * @param {string[]} words
   */
  constructor(folder, words) {
    this.child = spawn("driftkv", words, { cwd: folder, env: environment(), stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding("utf8").on("data", (text) => (this.output += text));
    }
    running.add(this);
    this.ended = once(this.child, "close")
      .catch((error) => (this.output += error))
      .then(() => running.delete(this));
  }

  /**
   * Waits until the program has printed something that matches, and returns that.
   * @param {RegExp} pattern
   */
  said(pattern) {
    const look = () => {
      const found = this.output.match(pattern);
      if (found) return found[0];
      throw running.has(this) ? new Error(this.output) : new Hopeless(`driftkv has ended:\n${this.output}`);
    };
    return eventually(`driftkv says ${pattern}`, look, 5 * PATIENCE_MS);
  }

  /** The address of the dashboard that it serves, with the secret. */
  address() {
    return this.said(/http:\/\/127\.0\.0\.1:\d+\/#\S+(?=\s)/);
  }

  terminate() {
    this.child.kill("SIGTERM");
  }

  async stop() {
    this.terminate();
    await this.ended;
  }
}
