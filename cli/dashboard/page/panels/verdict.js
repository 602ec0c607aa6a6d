// The one sentence that says whether all is well, and the button that ends all faults.
// If the page has lost its command, the sentence says that instead, because it then knows nothing of the cluster.

import { byId, h, render } from "../base/dom.js";
import { count, countdown } from "../base/format.js";
import { icon } from "../base/icons.js";
import { LEVEL_ICONS, button, prose } from "../base/pieces.js";
import { NOT_ADMITTED } from "../base/server.js";
import { snapshotAge, state } from "../base/state.js";
import { heal } from "./plans.js";

export function drawVerdict() {
  const { level, text, advice, command } = currentSentence();
  byId("verdict").dataset.level = level;
  render(
    byId("sentence"),
    h("span.sign", {}, icon(LEVEL_ICONS[level])),
    h(
      "div",
      {},
      h("p.headline", {}, prose(text)),
      (advice || command) && h("p.advice", {}, prose(advice), command && " ", command && h("code", {}, command)),
    ),
  );
  const { snapshot, lost } = state;
  const plans = snapshot && !lost ? snapshot.plans : [];
  const left = Math.max(...plans.map((plan) => plan.remainingMs)) - snapshotAge();
  render(
    byId("disturbed"),
    plans.length > 0 &&
      h("p", {}, icon("bolt"), `${count(plans.length, "fault ends", "faults end")} in ${countdown(left)}`),
    plans.length > 0 && button("button.button.primary", "Heal everything", () => heal(null)),
  );
}

/** @returns {import("../api.js").Sentence} */
function currentSentence() {
  const { snapshot, lost } = state;
  if (lost?.code === NOT_ADMITTED) {
    const advice =
      "Open the whole address that the command printed, with the part after the #. Each start has a new one.";
    return { level: "critical", text: lost.text, advice, command: null };
  }
  if (lost) {
    const old = snapshot ? "What you see is old, and the cluster may be well. " : "";
    const advice = `${old}If the command has ended, start it again and open the address that it prints.`;
    return { level: "critical", text: lost.text, advice, command: null };
  }
  return snapshot?.sentence ?? { level: "busy", text: "Looking at the cluster…", advice: null, command: null };
}
