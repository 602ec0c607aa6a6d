// The page's icons, each one stroked path on a grid of 16 by 16.
// An icon stands next to words that say the same, so screen readers skip it.

import { h } from "./dom.js";

const CIRCLE = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5Z";

const PATHS = {
  well: `${CIRCLE}M5.4 8.2l1.8 1.8l3.4-3.8`,
  info: `${CIRCLE}M8 7.5V11M8 5v.1`,
  warning: "M8 2l6.4 11.4H1.6ZM8 6.6v3M8 11.5v.1",
  trouble: "M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4ZM8 4.9v3.6M8 11v.1",
  clock: `${CIRCLE}M8 4.6V8l2.3 1.5`,
  check: "M3.2 8.6l3.2 3.2l6.4-7.4",
  cross: "M4 4l8 8M12 4l-8 8",
  differs: "M3 6h10M3 10h10M10.6 2.6L5.4 13.4",
  key: "M5.2 8a2.9 2.9 0 1 0 0 5.8a2.9 2.9 0 0 0 0-5.8ZM7.3 8.8l6-6M11.4 4.8l2 2",
  leader: "M2.2 4.8l3 2.8L8 3l2.8 4.6l3-2.8l-1.1 7.7H3.3Z",
  hint: "M2.2 3.8h11.6v8.4H2.2ZM2.4 4.4L8 8.8l5.6-4.4",
  move: "M2.5 8h11M9.3 3.8L13.5 8l-4.2 4.2",
  pause: "M5.6 3.5v9M10.4 3.5v9",
  cut: "M4 2.4a2 2 0 1 0 0 4a2 2 0 0 0 0-4ZM4 9.6a2 2 0 1 0 0 4a2 2 0 0 0 0-4ZM5.6 5.7L14 12.6M5.6 10.3L14 3.4",
  bolt: "M9 1.8L3.2 9.2h4.4L7 14.2l5.8-7.4H8.4Z",
  copy: "M5.8 5.8h7.7v7.7H5.8ZM10.2 3.6V2.5H2.5v7.7h1.1",
  sun: "M8 5.3a2.7 2.7 0 1 0 0 5.4a2.7 2.7 0 0 0 0-5.4ZM8 1.4v1.2M8 13.4v1.2M1.4 8h1.2M13.4 8h1.2M3.3 3.3l.9.9M11.8 11.8l.9.9M3.3 12.7l.9-.9M11.8 4.2l.9-.9",
  moon: "M13.6 9.6A5.9 5.9 0 1 1 6.4 2.4a5 5 0 0 0 7.2 7.2Z",
};

/** @typedef {keyof typeof PATHS} IconName */

/**
 * @param {IconName} name
 * @param {import("./dom.js").Attributes} [attributes]
 */
export function icon(name, attributes = {}) {
  return h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": "true", ...attributes }, h("path", { d: PATHS[name] }));
}
