// The commands that applications were refused, and the keys that are near a limit.

import { byId, h, render } from "../base/dom.js";
import { sentence } from "../base/format.js";
import { notice, unbroken } from "../base/pieces.js";

/** @param {import("../api.js").Snapshot} snapshot */
export function drawLimits({ notices, nodes }) {
  const none = nodes.some((node) => node.isAnswering)
    ? "No node reports a refused Redis command, or a key that is near a limit."
    : "No node answers.";
  render(
    byId("limits"),
    notices.map(({ text, isUrgent }) => notice(isUrgent ? "warning" : "plain", h("p", {}, unbroken(sentence(text))))),
    h("p.note", {}, notices.length > 0 ? "Each node counts from its start." : none),
  );
}
