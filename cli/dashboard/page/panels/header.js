// The bar at the top: the cluster's name and settings, the age of what is shown, and the switch of the theme.

import { hasLeader } from "../base/cluster.js";
import { byId, h, render } from "../base/dom.js";
import { age, count } from "../base/format.js";
import { icon } from "../base/icons.js";
import { change, isLive, snapshotAge, state } from "../base/state.js";

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");
const root = document.documentElement;

/** The theme follows the system until the switch chooses the other one. That choice lasts for this tab. */
export function startTheme() {
  root.dataset.theme = history.state?.theme ?? "";
  systemIsDark.addEventListener("change", () => change());
  byId("theme").addEventListener("click", () => {
    const other = isDark() ? "light" : "dark";
    root.dataset.theme = isDark() === systemIsDark.matches ? other : "";
    history.replaceState({ theme: root.dataset.theme }, "");
    change();
  });
}

export function drawHeader() {
  const { snapshot } = state;
  byId("theme").setAttribute("aria-pressed", String(isDark()));
  render(byId("theme"), icon(isDark() ? "sun" : "moon"));
  if (!snapshot) return;
  const title = `${snapshot.cluster.name} · driftkv`;
  if (document.title !== title) document.title = title;
  render(byId("cluster-name"), snapshot.cluster.name);
  render(
    byId("facts"),
    facts(snapshot).map((fact) => fact && h("li", {}, fact)),
  );

  render(
    byId("freshness"),
    isLive()
      ? h("span.live", { "data-heard": snapshot.nodes.some((node) => node.isAnswering) }, "Watching")
      : h("span.tag.critical", {}, icon("clock"), `${age(snapshotAge())} old`),
  );
}

/** @param {import("../api.js").Snapshot} snapshot */
function facts(snapshot) {
  const { mode, n, r, w, isSloppy, isClosed, region } = snapshot.cluster;
  const quorums = Object.entries({ N: n, R: r, W: w }).filter(([, value]) => value != null);
  return [
    region && `region ${region}`,
    count(snapshot.nodes.length, "node"),
    quorums.map((pair) => pair.join(" = ")).join(", "),
    mode === "leader" && "with a leader",
    mode === "unsafe-leader" && "with an unsafe leader",
    !hasLeader(snapshot) && isSloppy != null && `${isSloppy ? "sloppy" : "strict"} quorums`,
    isClosed && "closed",
  ];
}

function isDark() {
  return root.dataset.theme ? root.dataset.theme === "dark" : systemIsDark.matches;
}
