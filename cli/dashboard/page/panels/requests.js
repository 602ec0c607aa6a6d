// The form that gets, puts and deletes through one node. Its key is the one that the page watches.
// Like a client, it keeps the context of the last answer, and hands it back with the next write.

import { hasLeader } from "../base/cluster.js";
import { byId, find, h, render } from "../base/dom.js";
import { input, offer, offerQuorums, quorum, radios, select, showWhen } from "../base/forms.js";
import { button, command, problemNotice } from "../base/pieces.js";
import { call } from "../base/server.js";
import { change, state } from "../base/state.js";
import { refresh, watchKey } from "../base/watch.js";
import { answerView } from "./answer.js";
import { actionTabs, detailTabs } from "./tabs.js";

/** @import { Answer, Intent, Op, Outcome, Request, Sibling, Snapshot, Subject } from "../api.js" */

/** @type {Record<string, Op>} */
const VALUE_OPS = { get: "get", put: "put", delete: "delete" };
/** @type {Record<string, Op>} */
const MAP_OPS = { get: "mapGet", put: "mapPut", add: "mapAdd", remove: "mapRemove", delete: "mapDelete" };
/** @type {Intent[]} */
const INTENTS = ["with-context", "overwrite-all", "add-sibling", "create-only"];
/** @type {Record<string, string | undefined>} */
const MEANINGS = {
  "overwrite-all": "A put replaces all values that it finds.",
  "add-sibling": "A put replaces nothing.",
  "create-only": "A put is refused if it finds a value.",
};
const TYPING_MS = 200;

const form = find("request-form", HTMLFormElement);
const holds = radios(form, "holds");

/** @type {{ request: Request, outcome: Outcome<Answer> | null } | null} The last request. It has no outcome while it runs. */
let last = null;
/** @type {string | null} */
let context = null;
/** The key to which `last` and `context` belong. */
let about = "null";

export function startRequests() {
  let timer = 0;
  for (const field of [input("key"), input("bucket")]) {
    field.addEventListener("input", () => {
      clearTimeout(timer);
      timer = setTimeout(followKey, TYPING_MS);
    });
  }
  form.addEventListener("change", followKey);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const ops = holds.value === "value" ? VALUE_OPS : MAP_OPS;
    void send(typed(holds.value === "redis" ? "redisGet" : ops[event.submitter?.getAttribute("value") ?? "get"]));
  });
  // Enter gets the key, except in the fields that only a write needs.
  for (const [id, op] of [
    ["value", "put"],
    ["amount", "add"],
  ]) {
    input(id).addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.isComposing) return;
      event.preventDefault();
      form.requestSubmit([...form.querySelectorAll("button")].find((one) => one.value === op));
    });
  }
}

/**
 * Fills in the key of a plain value, and watches it.
 * @param {string} bucket
 * @param {string} key
 */
export function chooseKey(bucket, key) {
  input("bucket").value = bucket;
  input("key").value = key;
  holds.value = "value";
  followKey();
}

/** @param {string} node */
export function sendThrough(node) {
  actionTabs.show("requests");
  select("through").value = node;
  input("key").focus();
}

/** @param {Snapshot} snapshot */
export function drawRequests(snapshot) {
  const { cluster, nodes } = snapshot;
  const bucket = cluster.buckets.find(({ name }) => name === (input("bucket").value || "default"));
  showWhen(form, holds.value, hasLeader(snapshot) ? "leader" : "leaderless");
  offer(
    find("buckets", HTMLDataListElement),
    cluster.buckets.map(({ name }) => [name]),
  );
  offer(
    select("through"),
    nodes.map(({ name }) => [name]),
  );
  offerQuorums(select("r"), cluster.n, bucket?.r ?? cluster.r);
  offerQuorums(select("w"), cluster.n, bucket?.w ?? cluster.w);
  render(byId("context-note"), contextNote(hasLeader(snapshot), bucket?.isLastWriteWins ?? false));
  byId("answer").setAttribute("aria-busy", String(last != null && !last.outcome));
  render(byId("answer"), outcomeView());
}

function followKey() {
  const subject = typedSubject();
  if (JSON.stringify(subject) !== about) {
    [about, last, context] = [JSON.stringify(subject), null, null];
    if (subject) detailTabs.show("replicas");
  }
  watchKey(subject);
  change();
}

/** @returns {Subject | null} */
function typedSubject() {
  const [key, bucket] = [input("key").value, input("bucket").value];
  const [isMap, isRedis] = [holds.value === "map" || holds.value === "counter", holds.value === "redis"];
  return key === "" ? null : { ...(bucket && { bucket }), key, isMap, isRedis };
}

/**
 * Reads the request from the form.
 * @param {Op} op
 * @returns {Request}
 */
function typed(op) {
  followKey();
  const { bucket, key } = typedSubject() ?? {};
  const isLed = state.snapshot != null && hasLeader(state.snapshot);
  const isRead = op === "get" || op === "mapGet" || op === "redisGet";
  const intent = op === "put" ? INTENTS.find((one) => one === select("intent").value) : null;
  const hasName = holds.value === "map" && !isRead && op !== "mapDelete";
  return {
    op,
    node: select("through").value,
    bucket,
    key,
    value: op === "put" || op === "mapPut" ? input("value").value : null,
    name: hasName ? input("entry-name").value : null,
    amount: op === "mapAdd" ? input("amount").valueAsNumber : null,
    context: select("intent").value === "with-context" && (op === "put" || op === "delete") ? context : null,
    intent: intent === "with-context" ? null : intent,
    mode: isLed && isRead && select("read-mode").value === "linearizable" ? "linearizable" : null,
    r: isLed ? null : quorum(select("r")),
    w: isLed || isRead ? null : quorum(select("w")),
  };
}

/** @param {Request} request */
async function send(request) {
  const mine = { request, outcome: /** @type {Outcome<Answer> | null} */ (null) };
  last = mine;
  change();
  mine.outcome = await call("request", request);
  if (last === mine && "ok" in mine.outcome) {
    const { read, written } = mine.outcome.ok;
    context = (read ?? written)?.context || null;
  }
  change();
  queueMicrotask(() => byId("answer").children.item(1)?.scrollIntoView({ block: "nearest" }));
  refresh();
}

/**
 * Replaces exactly the siblings that are shown.
 * @param {string} seen Their context.
 * @param {Sibling} sibling
 */
function resolve(seen, { value, valueBase64 }) {
  input("value").focus();
  return send({ ...typed("put"), value, valueBase64, context: seen, intent: null });
}

function outcomeView() {
  if (!last) return [];
  const { request, outcome } = last;
  if (!outcome) return [h("p.note", {}, `Waiting for ${request.node}…`)];
  if ("problem" in outcome) {
    return [problemNotice(outcome.problem), outcome.problem.command && command(outcome.problem.command)];
  }
  const { read } = outcome.ok;
  const seen = read?.context ?? "";
  const keep = (/** @type {Sibling} */ sibling) =>
    button("button.button.small", "Keep this", () => resolve(seen, sibling));
  return [...answerView(request.op, outcome.ok, keep).flat(), command(outcome.ok.command)];
}

/**
 * @param {boolean} isLed
 * @param {boolean} isLastWriteWins
 */
function contextNote(isLed, isLastWriteWins) {
  if (holds.value === "redis") return "Give the bucket of its database. Redis clients write it.";
  if (holds.value !== "value") return "Changes merge, so they need no context.";
  if (isLastWriteWins) return "In this bucket the last write wins.";
  const meaning = MEANINGS[select("intent").value];
  if (meaning || !state.subject || context) return meaning;
  return isLed ? "Without a get first, a put replaces any value." : "Without a get first, a put replaces nothing.";
}
