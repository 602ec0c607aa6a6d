// A real cluster, run by `driftkv up` in a folder of its own. Commands that run there find it by themselves.
// Its nodes are demo-0, demo-1 and so on.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { claimPorts, HOST } from "./ports.js";
import { Program, run } from "./program.js";
import { eventually } from "./wait.js";

/** @typedef {{ replicas: number } & Record<string, unknown>} Spec The `spec` of a KVCluster. */

const PORTS_PER_NODE = 10;

export class Cluster {
  folder = mkdtempSync(join(tmpdir(), "driftkv-dashboard-"));
  /** @type {Program[]} */
  #programs = [];
  /** @type {Map<string, number>} The process ids of the nodes that stand still. */
  #frozen = new Map();
  #thawAll = () => [...this.#frozen.keys()].forEach((node) => this.thaw(node));

  /**
   * Returns a cluster that serves.
   * @param {Spec} spec
   * @param {number} nodesMax How many nodes it may grow to.
   */
  static async start(spec, nodesMax = spec.replicas) {
    const cluster = new Cluster(await claimPorts(nodesMax * PORTS_PER_NODE));
    try {
      await cluster.run(spec).said(/Ctrl-C stops all nodes/);
    } catch (error) {
      await cluster.remove();
      throw error;
    }
    return cluster;
  }

  /** @param {number} basePort */
  constructor(basePort) {
    this.basePort = basePort;
    process.on("exit", this.#thawAll);
  }

  /**
   * Starts `driftkv up`, on the data of its last run if there was one.
   * @param {Spec} spec
   */
  run(spec) {
    const manifest = { apiVersion: "driftkv.io/v1alpha1", kind: "KVCluster", metadata: { name: "demo" }, spec };
    writeFileSync(join(this.folder, "cluster.yaml"), JSON.stringify(manifest));
    this.#programs.unshift(new Program(this.folder, ["up", "--file=cluster.yaml", `--base-port=${this.basePort}`]));
    return this.up;
  }

  get up() {
    return this.#programs[0];
  }

  /**
   * Starts another command that runs until it is stopped, or until the cluster is removed.
   * @param {string[]} words
   */
  spawn(...words) {
    const program = new Program(this.folder, words);
    this.#programs.push(program);
    return program;
  }

  /** @param {string[]} words */
  driftkv(...words) {
    return run(this.folder, "driftkv", words);
  }

  /**
   * What a command prints with `-o json`. A command that finds something amiss prints its answer all the same.
   * @param {string} command
   * @param {string[]} words
   * @returns {Promise<any>}
   */
  async json(command, ...words) {
    const answer = this.driftkv(...command.split(" "), "--output=json", ...words);
    return JSON.parse(await answer.catch((error) => error.stdout || Promise.reject(error)));
  }

  /**
   * Runs a text as if it were pasted into a terminal.
   * @param {string} text
   */
  paste(text) {
    return run(this.folder, "bash", ["-euo", "pipefail", "-c", text]);
  }

  /** @param {string} node */
  endpoint(node) {
    return `${HOST}:${this.basePort + PORTS_PER_NODE * Number(node.replace("demo-", ""))}`;
  }

  /**
   * Applies one fault for ten minutes.
   * @param {string} id
   * @param {object} fault
   */
  async inject(id, fault) {
    const plan = { id, for: "10m", allowQuorumLoss: true, faults: [fault] };
    writeFileSync(join(this.folder, "plan.yaml"), JSON.stringify(plan));
    await this.driftkv("chaos", "apply", "--file=plan.yaml");
  }

  /**
   * Where a key of the default bucket lives.
   * @param {string} key
   * @returns {Promise<{ partition: number, partitions: number, owners: string[], fallbacks: string[] }>}
   */
  async place(key) {
    const ring = await this.json("ring", key);
    const names = (/** @type {{ name: string }[]} */ nodes) => nodes.map(({ name }) => name);
    const { partition, primaries, fallbacks } = ring.key;
    return { partition, partitions: ring.partitions, owners: names(primaries), fallbacks: names(fallbacks) };
  }

  /**
   * The fault plans that a node remembers, the oldest first.
   * @param {string} node
   * @returns {Promise<{ id: string, state: string, remainingMs: number, faults: { fault: string }[] }[]>}
   */
  async plans(node) {
    /** @type {{ nodes: any[] }} */
    const { nodes } = await this.json("chaos status");
    return nodes.find(({ name }) => name === node).experiments;
  }

  /** Ends all faults. */
  async mend() {
    this.#thawAll();
    await eventually("the faults are cleared", () => this.driftkv("chaos", "clear"));
  }

  /** Waits until every node serves and reaches the others, no hint waits, and all replicas agree. */
  calm() {
    return eventually("the cluster is calm", async () => {
      const status = await this.json("status");
      for (const node of status.nodes) {
        assert.equal(node.state, "serving");
        assert.deepEqual(node.hints, []);
        for (const peer of node.peers) assert(peer.isReachable, `${node.name} does not reach ${peer.name}`);
      }
      assert.deepEqual(status.divergence.partitionsDiffering, []);
      assert.equal(status.divergence.partitionsNotCompared, 0);
      return status;
    });
  }

  /**
   * Makes a node's process stand still. Its connections stay open, and `up` does not restart it.
   * @param {string} node
   */
  async freeze(node) {
    const pid = await this.pid(node);
    this.#frozen.set(node, pid);
    process.kill(pid, "SIGSTOP");
  }

  /** @param {string} node */
  thaw(node) {
    const pid = this.#frozen.get(node);
    this.#frozen.delete(node);
    if (pid) process.kill(pid, "SIGCONT");
  }

  /**
   * The process id of a node, which is a child of this cluster's `up`.
   * @param {string} node
   */
  async pid(node) {
    const pid = Number(await run(this.folder, "pgrep", ["-P", `${this.up.child.pid}`, "-f", ` --name ${node} `]));
    assert(pid > 1, `${node} is not one process`);
    return pid;
  }

  async remove() {
    this.#thawAll();
    process.off("exit", this.#thawAll);
    await Promise.all(this.#programs.map((program) => program.stop()));
    rmSync(this.folder, { recursive: true });
  }
}
