// Calls the command that serves this page. api.d.ts lists the calls.
// The secret comes from the fragment of the address, and leaves only as a header.

/** @import { Calls, Outcome, Problem } from "../api.js" */

/** These codes arise in the page. They mean that the command refused the secret, or did not answer. */
export const NOT_ADMITTED = "NOT_ADMITTED";
export const NO_COMMAND = "NO_COMMAND";

/**
 * Never throws. A call that ends without an answer returns a problem too.
 * @template {keyof Calls} Name
 * @param {Name} name
 * @param {Calls[Name]["takes"]} body
 * @returns {Promise<Outcome<Calls[Name]["gives"]>>}
 */
export async function call(name, body) {
  const secret = location.hash.slice(1);
  if (!/^[0-9a-f]{32}$/.test(secret)) return problem(NOT_ADMITTED, "The address lacks the secret of this dashboard.");
  try {
    const response = await fetch(`api/${name}`, {
      method: "POST",
      headers: { "Content-Type": "application/json", "Driftkv-Secret": secret },
      body: JSON.stringify(body),
      // The tour heals its cut also when the tab is closed.
      keepalive: name === "heal",
      signal: AbortSignal.timeout(name === "snapshot" ? 10_000 : 120_000),
    });
    if (response.status === 403)
      return problem(NOT_ADMITTED, "The secret in the address is not that of this dashboard.");
    if (response.headers.get("Content-Type")?.startsWith("application/json")) return await response.json();
    return problem("REFUSED", `The command refused the call with the HTTP status ${response.status}.`);
  } catch {
    return problem(NO_COMMAND, "The command that serves this page does not answer.");
  }
}

/**
 * @param {string} code
 * @param {string} text
 * @returns {{ problem: Problem }}
 */
export function problem(code, text) {
  return { problem: { code, text, advice: null, command: null, maybeApplied: false } };
}
