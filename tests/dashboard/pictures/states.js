// Brings real clusters into the states that are worth a picture. The page is open meanwhile, so that it has a history.

import assert from "node:assert/strict";

import { eventually } from "../support/wait.js";

/** @import { Cluster, Spec } from "../support/cluster.js" */

/**
 * @typedef {object} State
 * @property {Spec} spec
 * @property {(cluster: Cluster) => Promise<void>} [prepare] What happens before the page is opened.
 * @property {(cluster: Cluster) => Promise<string | void>} reach May name the node to ask, if demo-0 will not do.
 * @property {string} [key] The key to show.
 */

export const LIGHT_LOAD = ["--rate=80", "--arrivals=poisson", "--keys=2000", "--workers=10", "--timeout=2s"];
const FIVE = { replicas: 5, allowFaults: true };

/** @type {Record<string, State>} */
export const STATES = {
  healthy: {
    spec: { ...FIVE, replicas: 6, zones: ["east", "west", "north"] },
    key: "cart",
    async reach(cluster) {
      await cluster.driftkv("put", "cart", "bread");
      await load(cluster, 25);
      await cluster.calm();
    },
  },

  cut: {
    spec: FIVE,
    key: "cart",
    async reach(cluster) {
      await cluster.driftkv("put", "cart", "bread");
      await load(cluster, 10);
      const { context } = await cluster.json("get", "cart");
      const { owners, fallbacks } = await cluster.place("cart");
      const [first, second, third] = owners;
      const side = [first, fallbacks[0]];
      await cluster.inject("cut", { kind: "partition", groups: [side, ["*"]] });
      await load(cluster, 10);
      // One context is used three times, so the larger side has siblings before the cut has ended.
      for (const [node, value] of Object.entries({ [first]: "eggs", [second]: "tea", [third]: "jam" })) {
        const words = ["put", "cart", `bread, ${value}`, "--context", context, "--endpoint", cluster.endpoint(node)];
        await cluster.driftkv(...words);
      }
      return second;
    },
  },

  hints: {
    spec: FIVE,
    key: "cart",
    async reach(cluster) {
      await cluster.driftkv("put", "cart", "bread");
      await load(cluster, 10);
      const [first, , last] = (await cluster.place("cart")).owners;
      await cluster.freeze(last);
      await load(cluster, 12, "--endpoint", cluster.endpoint(first));
      await cluster.driftkv(
        "put",
        "cart",
        "bread, eggs",
        "--intent=overwrite-all",
        "--endpoint",
        cluster.endpoint(first),
      );
      return first;
    },
  },

  growing: {
    spec: { ...FIVE, replicas: 3 },
    async prepare(cluster) {
      await cluster.driftkv("lab", "load", "--ops=3000", "--mix=put=100", "--value-bytes=16KiB", "--workers=8");
      await cluster.driftkv("layout", "limit", "100KiB");
      await cluster.up.stop();
      await cluster.run(FIVE).said(/changing to 5 nodes/);
    },
    async reach(cluster) {
      await load(cluster, 20, "--endpoint", cluster.endpoint("demo-0"));
      assert((await cluster.json("status")).moves.copiesLeft > 0, "the moves have ended too early");
    },
  },

  leader: {
    spec: { ...FIVE, mode: "Leader", replicationFactor: 5 },
    key: "cart",
    async reach(cluster) {
      await cluster.driftkv("put", "cart", "bread");
      await load(cluster, 10);
      const { leader } = (await cluster.json("status")).nodes[0].leadership;
      await cluster.inject("isolate", { kind: "partition", groups: [[leader], ["*"]] });
      await load(cluster, 12);
      const successor = await eventually("another node leads", async () => {
        /** @type {{ nodes: any[] }} */
        const { nodes } = await cluster.json("status");
        const next = nodes.find((node) => node.name !== leader && node.leadership.isLeader);
        assert(next);
        return next.name;
      });
      await cluster.driftkv("put", "cart", "bread, eggs", "--endpoint", cluster.endpoint(successor));
      return successor;
    },
  },

  fifty: {
    spec: { ...FIVE, replicas: 50, partitions: 1024, zones: ["a", "b", "c", "d", "e"] },
    key: "cart",
    async reach(cluster) {
      await cluster.driftkv("put", "cart", "bread", "--timeout=60s");
      await load(cluster, 15);
    },
  },

  silent: {
    spec: FIVE,
    async reach(cluster) {
      await load(cluster, 10);
      for (let index = 0; index < FIVE.replicas; index++) await cluster.freeze(`demo-${index}`);
    },
  },
};

/**
 * Sends a light load. Failed requests are part of the picture.
 * @param {Cluster} cluster
 * @param {number} seconds
 * @param {string[]} words
 */
function load(cluster, seconds, ...words) {
  return cluster.json("lab load", `--duration=${seconds}s`, ...LIGHT_LOAD, ...words);
}
