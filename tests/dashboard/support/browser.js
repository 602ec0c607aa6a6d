// Drives the Chromium of this machine, and notes all that a page must never do: log an error, throw one, open a dialog,
// or ask anyone but its own server. CHROMIUM names the browser's program, if it is not on the PATH.

import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";

import axe from "axe-core";
import { chromium } from "playwright-core";

import { eventually, PATIENCE_MS } from "./wait.js";

/** @import { Browser, BrowserContextOptions, Page } from "playwright-core" */

export const THEMES = /** @type {const} */ (["light", "dark"]);
const BLANK = "about:blank";
const WINDOW = { width: 1440, height: 900 };
const PICTURES = resolve(process.env.CARGO_TARGET_DIR ?? "target", "pictures");

export function launch() {
  const folders = (process.env.PATH ?? "").split(delimiter);
  const places = ["chromium", "google-chrome"].flatMap((name) => folders.map((folder) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? places.find(existsSync);
  assert(executablePath, "Install chromium, or name a browser of its kind with CHROMIUM=PROGRAM.");
  return chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"], timeout: 3 * PATIENCE_MS });
}

export class Tab {
  /** @type {string[]} */
  problems = [];
  #origin = "";

  /**
   * @param {Browser} browser
   * @param {BrowserContextOptions} options
   */
  static async open(browser, options = {}) {
    const context = await browser.newContext({ viewport: WINDOW, locale: "en-GB", ...options });
    context.setDefaultTimeout(PATIENCE_MS);
    return new Tab(await context.newPage());
  }

  /** @param {Page} page */
  constructor(page) {
    this.page = page;
    page.on("pageerror", (error) => this.problems.push(`thrown: ${error.stack}`));
    page.on("console", (message) => {
      if (["error", "warning"].includes(message.type())) this.problems.push(`console: ${message.text()}`);
    });
    page.on("dialog", (dialog) => {
      this.problems.push(`dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on("request", (request) => {
      const url = new URL(request.url());
      if (url.origin !== this.#origin) this.problems.push(`request: ${url}`);
    });
  }

  /**
   * Loads a page anew, also if only the fragment of its address differs.
   * @param {string} address
   */
  async visit(address) {
    if (this.page.url() !== BLANK) await this.page.goto(BLANK);
    this.#origin = new URL(address).origin;
    await this.page.goto(address);
  }

  /**
   * Forgets the problems that a test has caused on purpose. The browser itself logs each request that fails.
   * @param {RegExp} pattern
   */
  forgive(pattern) {
    this.problems = this.problems.filter((problem) => !pattern.test(problem));
  }

  /** Fails if the page has done something wrong since the last call. */
  assertNoProblems() {
    assert.deepEqual(this.problems.splice(0), []);
  }

  /**
   * Switches between light and dark, and waits until the colours have arrived.
   * @param {typeof THEMES[number]} colorScheme
   */
  async setTheme(colorScheme) {
    await this.page.emulateMedia({ colorScheme });
    await this.page.evaluate(async () => {
      await new Promise(requestAnimationFrame);
      const transitions = document.getAnimations().filter((animation) => animation instanceof CSSTransition);
      await Promise.allSettled(transitions.map((transition) => transition.finished));
    });
  }

  /** Fails if axe-core finds a violation in what the page shows now, in light or in dark. */
  async assertAccessible() {
    // The page's policy forbids other scripts, but not what the debugger evaluates.
    if (!(await this.page.evaluate(() => "axe" in window))) await this.page.evaluate(axe.source);
    for (const theme of THEMES.toReversed()) {
      await this.setTheme(theme);
      // A theme changes only colours, so the other rules run once.
      const rules = theme === "dark" ? { runOnly: ["color-contrast", "link-in-text-block"] } : {};
      const violations = await this.page.evaluate(async (rules) => {
        const found = await /** @type {typeof axe} */ (Reflect.get(window, "axe")).run({
          ...rules,
          resultTypes: ["violations"],
        });
        return found.violations.flatMap(({ id, nodes }) => nodes.map((n) => `${id}: ${n.html} ${n.failureSummary}`));
      }, rules);
      assert.deepEqual(violations, [], `axe-core finds violations in ${theme}:\n${violations.join("\n")}`);
    }
  }

  /**
   * Fails if the page, or a panel of it, must be scrolled sideways in a window of this width.
   * @param {number} width
   */
  async assertFits(width) {
    await this.page.setViewportSize({ width, height: 768 });
    await eventually(`the page fits into ${width} pixels`, async () => {
      const tooWide = await this.page.evaluate(() =>
        [...document.querySelectorAll("html, header, main > *, section, [role=tabpanel]")]
          .filter((part) => part.scrollWidth > part.clientWidth + 1)
          .map((part) => `${part.id || part.ariaLabel || part.tagName} has ${part.scrollWidth} of ${part.clientWidth}`),
      );
      assert.deepEqual(tooWide, []);
    });
    await this.page.setViewportSize(WINDOW);
  }

  /**
   * Saves a picture of the whole page, and returns its path.
   * @param {string} name
   */
  async photograph(name) {
    mkdirSync(PICTURES, { recursive: true });
    const path = join(PICTURES, `${name.replace(/[^\w-]+/g, "-").slice(0, 120)}.png`);
    await this.page.screenshot({ path, fullPage: true });
    return path;
  }

  /** Leaves the page, and undoes what a test has changed. This costs much less than a new tab. */
  async reset() {
    await this.page.goto(BLANK);
    await this.page.emulateMedia({ colorScheme: "light", reducedMotion: "no-preference" });
    await this.page.setViewportSize(WINDOW);
    this.problems = [];
  }

  close() {
    return this.page.context().close();
  }
}
