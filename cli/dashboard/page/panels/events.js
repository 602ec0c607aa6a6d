// The list of what happened, with the newest event first.

import { byId, h, render } from "../base/dom.js";
import { clock } from "../base/format.js";
import { icon } from "../base/icons.js";
import { LEVEL_ICONS, prose } from "../base/pieces.js";

/** @type {number | undefined | null} The newest event that is drawn. Events never change, so only a new one matters. */
let drawn = null;

/** @param {import("../api.js").Snapshot} snapshot */
export function drawEvents({ events }) {
  if (drawn === events.at(-1)?.id) return;
  drawn = events.at(-1)?.id;
  const items = events.map(({ id, atMs, level, text }) =>
    h(
      `li.${level}`,
      { key: String(id) },
      h("time", {}, clock(atMs)),
      icon(LEVEL_ICONS[level]),
      h("span", {}, prose(text)),
    ),
  );
  render(byId("events"), items.length > 0 ? items.reverse() : h("li.none", {}, "Nothing has happened yet."));
}
