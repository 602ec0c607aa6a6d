// The dashboard as a person uses it. Only this file and drawing.js know the words and the structure of the page.
// Its parts are found by role and name. Reading never waits, so that a comparison can be repeated as a whole.

import assert from "node:assert/strict";

import { eventually } from "./wait.js";

/** @import { Locator, Page } from "playwright-core" */

/** @typedef {Record<string, string | number>} Fields What to type or choose, by the labels of the fields. */

export class Board {
  /** @param {Page} page */
  constructor(page) {
    this.page = page;
    this.sentence = this.region("Health").getByRole("status");
    this.picture = this.region("Ring").getByRole("img").first();
    this.legend = page.getByRole("list", { name: "Legend" });
    this.events = page.getByRole("list", { name: /^Events/ });
    this.answer = this.region("Answer");
    this.plans = this.region("Active faults").getByRole("article");
    this.consent = page.getByRole("checkbox", { name: "Allow the loss of a quorum" });
  }

  /** @param {string} name */
  region(name) {
    return this.page.getByRole("region", { name, exact: true });
  }

  /** @param {string} name */
  button(name) {
    return this.page.getByRole("button", { name, exact: true });
  }

  /** @param {string} title */
  chart(title) {
    return this.page.getByRole("figure", { name: title, exact: true });
  }

  /** The button of a node in the ring, or those of all nodes. */
  node(name = "") {
    const ring = this.page.getByRole("toolbar", { name: "Nodes in the ring" });
    return ring.getByRole("button", name ? { name: new RegExp(`^${name},`) } : {});
  }

  /** The card of a replica, or those of all replicas. */
  card(name = "") {
    return this.panel("Replicas").getByRole("article", name ? { name: new RegExp(`^${name},`) } : {});
  }

  /** @param {string} name */
  panel(name) {
    return this.page.getByRole("tabpanel", { name, exact: true });
  }

  /**
   * Opens a panel by its tab, and returns it.
   * @param {string} name
   */
  async open(name) {
    if (!(await this.panel(name).isVisible())) await this.page.getByRole("tab", { name, exact: true }).click();
    return this.panel(name);
  }

  /**
   * Fills in the form of a panel. The field `radio` names the radio button to choose.
   * @param {string} name
   * @param {Fields} fields
   */
  async fill(name, { radio, ...fields }) {
    const panel = await this.open(name);
    if (radio) await panel.getByRole("radio", { name: `${radio}`, exact: true }).check();
    for (const [label, value] of Object.entries(fields)) {
      const as = (/** @type {"textbox" | "spinbutton" | "combobox"} */ role) =>
        panel.getByRole(role, { name: label, exact: true });
      const field = await as("textbox").or(as("spinbutton")).or(as("combobox")).elementHandle();
      assert(field);
      if (await field.evaluate((element) => element instanceof HTMLSelectElement)) await field.selectOption(`${value}`);
      else await field.fill(`${value}`);
    }
    return panel;
  }

  /**
   * Sends a request, and returns the text of its answer.
   * @param {string} action The words on the button.
   * @param {Fields} fields
   */
  async request(action, fields = {}) {
    const panel = await this.fill("Requests", fields);
    await panel.getByRole("button", { name: action, exact: true }).click();
    return this.answered();
  }

  /** Waits for the answer to the request that has just been sent, and returns its text. */
  async answered() {
    await this.answer.and(this.page.locator("[aria-busy=false]")).getByRole("code").waitFor();
    return this.answer.innerText();
  }

  /** The values that the last answer shows, sorted. */
  async values() {
    const list = this.answer.getByRole("list", { name: /^(Siblings|Value read)$/ });
    return (await list.locator("bdi").allTextContents()).sort();
  }

  /** The nodes that the last answer names, such as `demo-1` or `demo-2 fallback`. */
  participants() {
    return this.answer.getByRole("list", { name: "Nodes that took part" }).getByRole("listitem").allTextContents();
  }

  /**
   * Applies the fault of the form, and waits until the page shows it as active.
   * @param {string} action The words on the button.
   */
  async apply(action) {
    await this.panel("Faults").getByRole("button", { name: action, exact: true }).click();
    await this.plans.first().waitFor();
  }

  /** Ends all faults, and waits until the page shows none. */
  async heal() {
    await this.button("Heal everything").click();
    await this.button("Heal everything").waitFor({ state: "hidden" });
  }

  /** All that the ring tells a screen reader of each node, by the node's name. */
  async nodes() {
    const labels = await this.node().locator(":scope > .unseen").allTextContents();
    return Object.fromEntries(labels.map((label) => [label.split(",")[0], readNode(label)]));
  }

  /** All that the cards of the replicas show. */
  cards() {
    return this.card().evaluateAll((cards) => {
      const texts = (/** @type {Element} */ within, /** @type {string} */ selector) =>
        [...within.querySelectorAll(selector)].map((element) => element.textContent);
      const state = (/** @type {Element | null} */ held) =>
        held && {
          writes: [...held.querySelectorAll("[aria-label=Writes] > li")].map((write) => ({
            dot: texts(write, ".dot")[0],
            data: texts(write, "bdi"),
            isTombstone: texts(write, ".remark").join().includes("tombstone"),
          })),
          vector: texts(held, "[aria-label='Version vector'] > li"),
          entries: texts(held, "[aria-label=Entries] td"),
        };
      return cards.map((card) => ({
        name: card.ariaLabel,
        differs: texts(card, ".tag").includes("differs"),
        isSilent: texts(card, ".tag").includes("no answer"),
        record: state(card.querySelector(":scope > .held")),
        lacks: texts(card, "[aria-label='Writes that it lacks'] > li"),
        hints: Object.fromEntries(
          [...card.querySelectorAll("[role=group]")].flatMap((hint) =>
            (hint.ariaLabel?.match(/demo-\d+/g) ?? []).map((target) => [target, state(hint)]),
          ),
        ),
      }));
    });
  }

  async isWell() {
    await shows(this.sentence, /^All is well/);
  }
}

/**
 * The text of a part of the page, on one line. It is empty if there is no such part.
 * @param {Locator} part
 */
export async function textOf(part) {
  return (await part.allInnerTexts()).join(" ").replace(/\s+/g, " ").trim();
}

/**
 * Waits until the text of a part matches, and returns the match.
 * @param {Locator} part
 * @param {RegExp} pattern
 */
export function shows(part, pattern) {
  return eventually(`the page shows ${pattern}`, async () => {
    const text = await textOf(part);
    return text.match(pattern) ?? assert.fail(`${part} shows: ${text}`);
  });
}

/**
 * Waits until a part shows a command that matches, and returns the whole command.
 * @param {Locator} part
 */
export function commandIn(part, pattern = /driftkv /) {
  return eventually(`the page shows a command with ${pattern}`, async () => {
    const commands = await part.getByRole("code").allTextContents();
    return commands.find((command) => pattern.test(command)) ?? assert.fail(`it shows: ${commands}`);
  });
}

/**
 * The number that the first group of `pattern` finds in `text`, or 0.
 * @param {string} text
 * @param {RegExp} pattern
 */
export function numberIn(text, pattern) {
  return Number(text.match(pattern)?.[1].replaceAll(",", "") ?? 0);
}

/**
 * The size that a text such as `1.5 KiB` begins or ends with.
 * @param {string} text
 */
export function bytesIn(text) {
  const [, amount, unit] = text.match(/([\d.]+) (B|[KMGT]iB)/) ?? [];
  return Number(amount) * 1024 ** ["B", "KiB", "MiB", "GiB", "TiB"].indexOf(unit);
}

/** @param {string} label */
function readNode(label) {
  const condition = label.split(", ")[1];
  // Only a follower that serves is said to be behind.
  const isBehind = condition.endsWith(" behind");
  return {
    state: isBehind ? "serving" : condition,
    zone: label.match(/, zone ([^,]+)/)?.[1] ?? "",
    keys: numberIn(label, /, ([\d,]+) keys?\b/),
    bytes: bytesIn(label),
    hints: numberIn(label, /, ([\d,]+) hints?\b/),
    leads: label.includes(", leader"),
    role: label.match(/, (\w+) of the key/)?.[1],
    unreached: label.match(/cannot reach (.*)/)?.[1].split(/, | and /) ?? [],
  };
}
