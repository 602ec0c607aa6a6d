// Small pieces that several panels show: users' data, names of nodes, commands, notices and consents.

import { colourOf } from "./cluster.js";
import { h } from "./dom.js";
import { sentence } from "./format.js";
import { icon } from "./icons.js";
import { change } from "./state.js";

/**
 * @import { Level, Problem } from "../api.js"
 * @import { Child } from "./dom.js"
 * @import { IconName } from "./icons.js"
 */

/** @type {Record<Level, IconName>} */
export const LEVEL_ICONS = { ok: "well", busy: "clock", warning: "warning", critical: "trouble" };

/** How many characters a line of a list shows, unless the caller has more room. */
export const SHOWN_MAX = 64;
/** These characters are invisible, or change the order in which others are shown. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu;

/** @type {{ text: string, worked: boolean } | null} */
let copied = null;

/**
 * Shows a key, a name or a value as isolated text. Bytes that are not text are shown in Base64, and marked.
 * @param {string | null | undefined} text
 * @param {string | null | undefined} [base64]
 * @param {number} [max]
 */
export function data(text, base64, max = SHOWN_MAX) {
  const whole = text ?? base64 ?? "";
  if (whole === "") return h("span.remark", {}, "empty");
  const start = [...whole.slice(0, 2 * max)].slice(0, max).join("");
  return h(
    "span.datum",
    {},
    text == null && h("span.remark", {}, "Base64 "),
    h("bdi", {}, start.replace(INVISIBLE, escape)),
    start.length < whole.length && h("span.remark", {}, " …"),
  );
}

/**
 * Shows a message of the server, in which backticks enclose commands and flags.
 * @param {string | null} message
 */
export function prose(message) {
  return (message ?? "")
    .split(/`([^`]+)`/)
    .flatMap((piece, index) => (index % 2 === 1 ? h("kbd", {}, piece) : unbroken(piece)));
}

/**
 * Keeps a browser from breaking a line at the hyphens of a flag or a node's name.
 * @param {string} text
 * @returns {Child[]}
 */
export function unbroken(text) {
  const pieces = text.split(/((?<![\w-])(?=[\w-]{2,24}(?![\w-]))\w*-[\w-]+)/);
  return pieces.map((piece, index) => (index % 2 === 1 ? h("span.unbroken", {}, piece) : piece));
}

/** @param {string} name */
export function nodeName(name) {
  return h("span.node-name", { vars: colourOf(name) }, h("span.swatch"), name);
}

/**
 * Shows the command line that does the same, with a button that copies it.
 * @param {string} text
 */
export function command(text) {
  const outcome = copied?.text === text ? copied : null;
  const label = outcome ? (outcome.worked ? "Copied" : "The browser refuses to copy") : "Copy the command";
  return h(
    "div.command",
    {},
    h("code", { tabindex: 0 }, unbroken(text)),
    h(
      "button.button.plain.square",
      { type: "button", "aria-label": label, title: label, click: () => void copy(text) },
      icon(outcome ? (outcome.worked ? "check" : "cross") : "copy"),
    ),
  );
}

/**
 * @param {Level | "plain"} level
 * @param {...(Child | Child[])} content
 */
export function notice(level, ...content) {
  return h(`div.notice.${level}`, {}, icon(level === "plain" ? "info" : LEVEL_ICONS[level]), h("div", {}, ...content));
}

/** @param {Problem} problem */
export function problemNotice({ text, advice, maybeApplied }) {
  return notice(
    "critical",
    h("p", {}, prose(sentence(text))),
    maybeApplied && !text.includes("may become visible") && h("p", {}, "The write may still become visible."),
    advice && h("p", {}, prose(sentence(advice))),
  );
}

/**
 * Asks for the consent `allowQuorumLoss`, which only a person can give.
 * @param {string} why
 * @param {boolean} isGiven
 * @param {() => void} toggle
 */
export function consent(why, isGiven, toggle) {
  return notice(
    "warning",
    h("p", {}, prose(sentence(why))),
    h(
      "label.check",
      {},
      h("input", { type: "checkbox", checked: isGiven, click: toggle }),
      "Allow the loss of a quorum",
    ),
  );
}

/**
 * Returns a button that keeps the focus while it cannot be used.
 * @param {string} selector
 * @param {string} text
 * @param {(() => unknown) | false} act
 */
export function button(selector, text, act) {
  return h(selector, { type: "button", "aria-disabled": !act && "true", click: () => void (act && act()) }, text);
}

/** @param {string} character */
function escape(character) {
  if (character === "\n") return "↵\n";
  return `\\u{${character.codePointAt(0)?.toString(16)}}`;
}

/** @param {string} text */
async function copy(text) {
  const worked = await navigator.clipboard.writeText(text).then(
    () => true,
    () => false,
  );
  copied = { text, worked };
  change();
  setTimeout(() => {
    copied = null;
    change();
  }, 2000);
}
