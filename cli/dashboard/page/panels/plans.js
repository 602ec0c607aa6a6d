// The fault plans that are active, and their end.

import { byId, h, render } from "../base/dom.js";
import { countdown, sentence } from "../base/format.js";
import { button, command, problemNotice } from "../base/pieces.js";
import { call } from "../base/server.js";
import { change, snapshotAge } from "../base/state.js";
import { refresh } from "../base/watch.js";
import { actionTabs } from "./tabs.js";

/** @type {import("../api.js").Problem | null} Why the last attempt to heal failed. */
let failure = null;

/** @param {string | null} id The plan to end, or null for all. */
export async function heal(id) {
  const outcome = await call("heal", { id });
  failure = "problem" in outcome ? outcome.problem : null;
  if (failure) actionTabs.show("faults");
  change();
  refresh();
}

/** @param {import("../api.js").Snapshot} snapshot */
export function drawPlans({ plans, cluster }) {
  const cards = plans.map((plan) =>
    h(
      "article.card.plan",
      { key: plan.id, "aria-label": plan.id },
      h("p", {}, sentence(plan.text)),
      h(
        "div.card-head",
        {},
        h("span.note", {}, `Ends in ${countdown(plan.remainingMs - snapshotAge())}`),
        button("button.button.small", "End now", () => heal(plan.id)),
      ),
      command(plan.command),
    ),
  );
  render(
    byId("plans"),
    failure && problemNotice(failure),
    plans.length > 0 && [
      h("h2", {}, "Active"),
      ...cards,
      h("p.note", {}, "This heals everything:"),
      command(cluster.healCommand),
    ],
  );
}
