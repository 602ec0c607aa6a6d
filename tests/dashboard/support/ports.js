// Gives each cluster ports that no other test has. As in tests/harness/src/ports.rs, a block of TCP ports is claimed by holding
// the UDP port with the number of its first port. A claim ends with the process.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

export const HOST = "127.0.0.1";
const BLOCK_SIZE = 50;

/**
 * Claims `count` ports in a row on which nobody listens, and returns the first.
 * @param {number} count
 */
export async function claimPorts(count) {
  const [first, last] = (process.env.TEST_PORTS ?? "11000-19899").split("-").map(Number);
  let start = first;
  for (let base = first; base + BLOCK_SIZE <= last + 1; base += BLOCK_SIZE) {
    if (!(await claim(base))) start = base + BLOCK_SIZE;
    else if (base + BLOCK_SIZE - start >= count) return start;
  }
  throw new Error(`${first}-${last} has no ${count} free ports in a row. TEST_PORTS=FIRST-LAST names others`);
}

/** @param {number} base */
async function claim(base) {
  const socket = createSocket("udp4").unref();
  try {
    await once(socket.bind({ port: base, address: HOST, exclusive: true }), "listening");
    for (let port = base; port < base + BLOCK_SIZE; port++) {
      const server = createServer().listen(port, HOST);
      await once(server, "listening");
      await once(server.close(), "close");
    }
    return true;
  } catch {
    socket.close();
    return false;
  }
}
