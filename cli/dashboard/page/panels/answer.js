// Shows the answer to one request: what came of it, which nodes took part, and the values.

import { h } from "../base/dom.js";
import { age, count, latency, number } from "../base/format.js";
import { icon } from "../base/icons.js";
import { data, nodeName } from "../base/pieces.js";
import { entries, expiry } from "./held.js";

/**
 * @import { Answer, Op, RedisValue, Sibling } from "../api.js"
 * @import { Child } from "../base/dom.js"
 */

const VALUE_MAX = 4000;

/**
 * @param {Op} op
 * @param {Answer} answer
 * @param {(sibling: Sibling) => Child} [offer] Gives what a person can do with one of several siblings.
 */
export function answerView(op, answer, offer) {
  const { read, map } = answer;
  const siblings = read?.siblings ?? [];
  const values = siblings.map((sibling) => h("li", {}, valueView(sibling), siblings.length > 1 && offer?.(sibling)));
  return [
    h(
      "div.answer-head",
      {},
      h("h2", {}, icon("check"), headline(op, answer)),
      h("span.aside", {}, latency(answer.tookMs)),
    ),
    siblings.length > 0 && h("ul.siblings", { "aria-label": siblings.length > 1 ? "Siblings" : "Value read" }, values),
    siblings.length > 1 && offer && h("p.note", {}, "Keep one of them, or put a merged value."),
    map && (op === "mapGet" || map.entries.length > 0) && entries(map.entries),
    answer.redis?.redis && redisView(answer.redis.redis),
    participants(answer),
    remarks(op, answer).map((remark) => remark && h("p.note", {}, remark)),
  ];
}

/** @param {RedisValue} key */
function redisView(key) {
  return h(
    "div",
    {},
    key.entries
      ? entries(key.entries, key.type)
      : h("ul.siblings", { "aria-label": "Value read" }, h("li", {}, valueView(key))),
    h("p.note", {}, `It ${expiry(key.expiresAtMs)}.`),
  );
}

/**
 * A long value scrolls in its box, which the keyboard must therefore reach.
 * @param {Sibling | RedisValue} sibling
 */
function valueView({ value, valueBase64 }) {
  const { length } = value ?? valueBase64 ?? "";
  const isLong = length > 48 || /\p{Cc}/u.test(value ?? "");
  return [
    h("div.value", { tabindex: isLong && 0, "data-long": isLong }, data(value, valueBase64, VALUE_MAX)),
    length > VALUE_MAX && h("p.note", {}, `The start of ${number(length)} characters`),
  ];
}

/**
 * @param {Op} op
 * @param {Answer} answer
 */
function headline(op, { read, map, redis }) {
  if (redis) return redis.redis ? `A ${redis.redis.type}` : "No key";
  if (read) return ["No value", "One value"][read.siblings.length] ?? count(read.siblings.length, "sibling");
  const [first, second] = map?.entries ?? [];
  if (op === "mapGet" && first?.name === "" && first.count != null && !second) return "One counter";
  if (op === "mapGet") return count(map?.entries.length ?? 0, "entry", "entries");
  if (op === "delete" || op === "mapDelete") return "Deleted";
  return op === "mapRemove" ? "Removed" : op === "mapAdd" ? "Added" : "Written";
}

/** @param {Answer} answer */
function participants({ nodes }) {
  const items = nodes.map(({ name, isOwner }) =>
    h("li", {}, nodeName(name), !isOwner && h("span.role", {}, " fallback")),
  );
  return items.length > 0 && h("ul.participants", { "aria-label": "Nodes that took part" }, items);
}

/**
 * @param {Op} op
 * @param {Answer} answer
 */
function remarks(op, { nodes, read, written, map, redis }) {
  const result = read ?? written ?? map ?? redis;
  if (!result) return [];
  const { achieved, by } = result;
  const left = written?.siblingCount ?? 0;
  return [
    nodes.length === 0 &&
      `${count(achieved.primaries, "owner")} and ${count(achieved.fallbacks, "fallback")} took part. ` +
        "This release of the node does not name them.",
    !achieved.strict && !by && "A sloppy quorum: reads may miss writes.",
    by && `${by.node} answered as ${by.isLeader ? "the leader" : "a follower"} in term ${by.term}.`,
    !!by?.ageMs && `It may miss the writes of the last ${by.ageMs < 1000 ? latency(by.ageMs) : age(by.ageMs)}.`,
    by?.isUnsafe && "Nobody has voted for this leader, so writes can be lost.",
    op === "put" && left > 1 && `The key now has ${left} siblings. Get it to see them.`,
    op === "delete" && left > 0 && `The delete had not seen ${count(left, "value")}, which the key still has.`,
  ];
}
