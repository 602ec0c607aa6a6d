// The last five minutes as four small charts, with the faults as bands behind the lines. A cluster with
// other regions has a fifth one beside them.
// A second that nobody observed is a gap in the line. The figures above a chart are the newest ones,
// or those of the second under the pointer.

import { byId, h, render } from "../base/dom.js";
import { clock, latency, short } from "../base/format.js";
import { change } from "../base/state.js";

/**
 * @import { Band, Point, Snapshot } from "../api.js"
 * @typedef {{ field: Exclude<keyof Point, "atMs">, name: string, style: string }} Series
 * @typedef {{ title: string, series: Series[], write: (value: number) => string, least: number }} Chart
 */

/** The charts span only as many minutes as were observed, so that the first seconds can be read too. */
const SPANS = ["minute", "two minutes", "three minutes", "four minutes", "five minutes"];
const MINUTE_MS = 60_000;
/** Points that lie further apart are not joined. */
const GAP_MS = 3500;
const [WIDTH, HEIGHT] = [300, 60];

/** @type {Chart[]} */
const CHARTS = [
  {
    title: "Requests a second",
    series: [
      { field: "requests", name: "in all", style: "main" },
      { field: "errors", name: "failed", style: "failed" },
    ],
    write: short,
    least: 10,
  },
  {
    title: "Latency",
    series: [
      { field: "p50Ms", name: "p50", style: "main" },
      { field: "p99Ms", name: "p99", style: "tail" },
    ],
    write: latency,
    least: 10,
  },
  { title: "Hints", series: [{ field: "hints", name: "", style: "main" }], write: short, least: 5 },
  { title: "Differing partitions", series: [{ field: "differing", name: "", style: "main" }], write: short, least: 5 },
];

/** @type {Chart} */
const LAG = {
  title: "Lag between regions",
  series: [
    { field: "lagOutMs", name: "outgoing", style: "main" },
    { field: "lagInMs", name: "incoming", style: "tail" },
  ],
  write: latency,
  least: 500,
};

/** @type {number | null} Where the pointer is in a chart, from 0 to 1. */
let pointed = null;

export function startCharts() {
  for (const id of ["charts", "lag-chart"]) followPointer(byId(id));
}

/** @param {HTMLElement} charts */
function followPointer(charts) {
  charts.addEventListener("pointermove", ({ target, clientX }) => {
    const box = target instanceof Element ? target.closest(".plot")?.getBoundingClientRect() : null;
    pointed = box ? (clientX - box.left) / box.width : null;
    change();
  });
  charts.addEventListener("pointerleave", () => {
    pointed = null;
    change();
  });
}

/** @param {Snapshot} snapshot */
export function drawCharts({ history, bands, nowMs, nodes, regions }) {
  const minutes = Math.max(1, Math.min(SPANS.length, Math.ceil((nowMs - (history[0]?.atMs ?? nowMs)) / MINUTE_MS)));
  const windowMs = minutes * MINUTE_MS;
  render(byId("history-title"), `The last ${SPANS[minutes - 1]}`);
  const start = nowMs - windowMs;
  const points = history.filter((point) => point.atMs >= start);
  const shownMs = start + (pointed ?? 1) * windowMs;
  const shown = points.findLast((point) => point.atMs <= shownMs && point.atMs > shownMs - GAP_MS);
  const visible = bands.filter((band) => (band.toMs ?? nowMs) > start);
  const band = pointed != null && visible.find(({ fromMs, toMs }) => fromMs <= shownMs && shownMs <= (toMs ?? nowMs));
  const recent = points.slice(-5);
  const areOld = recent.length === 5 && recent.every((p) => p.requests == null) && nodes.every((n) => n.isAnswering);
  render(
    byId("charts"),
    CHARTS.map((chart) => figure(chart, points, shown, visible, start, windowMs)),
  );
  render(byId("lag-chart"), regions.length > 0 && figure(LAG, points, shown, visible, start, windowMs));
  render(
    byId("charts-note"),
    pointed != null && h("span", {}, `${clock(shownMs)}${band ? ` · ${band.text}` : ""}`),
    pointed == null && areOld && h("span", {}, "These nodes run a release that does not report its requests."),
    pointed == null && visible.length > 0 && h("span.band-key", {}, "fault"),
    pointed == null && h("span", {}, `${clock(start)} to ${clock(nowMs)}`),
  );
}

/**
 * @param {Chart} chart
 * @param {Point[]} points
 * @param {Point | undefined} shown
 * @param {Band[]} bands
 * @param {number} start
 * @param {number} windowMs
 */
function figure({ title, series, write, least }, points, shown, bands, start, windowMs) {
  const highest = Math.max(0, ...series.flatMap(({ field }) => points.map((point) => point[field] ?? 0)));
  const top = roundUp(Math.max(highest, least));
  const x = (/** @type {number} */ ms) => Math.max(0, Math.min(1, (ms - start) / windowMs)) * WIDTH;
  const minutes = [0, 1, 2, 3, 4, 5].map((minute) => minute * MINUTE_MS).filter((ago) => ago <= windowMs);
  const figures = series.map(({ field, name, style }) => {
    const value = shown?.[field];
    if (style === "failed" && !points.some((point) => point[field])) return null;
    const isIdle = field !== "lagOutMs" && shown?.requests === 0;
    if (value == null) return style === "main" && h("span.series", {}, isIdle ? "no requests" : "not observed");
    return h(`span.figure.${style}`, {}, h("b", {}, write(value)), name && h("span.series", {}, ` ${name}`));
  });
  const lines = series.map(({ field, style }) => {
    const all = stretches(points, field).map((stretch) =>
      stretch.map((point) => [x(point.atMs).toFixed(1), (HEIGHT * (1 - (point[field] ?? 0) / top)).toFixed(1)]),
    );
    if (style === "failed") {
      const bars = all
        .flat()
        .flatMap(([left, y]) => (Number(y) < HEIGHT ? [`M${left} ${HEIGHT}V${Math.min(Number(y), HEIGHT - 3)}`] : []));
      return h("g.failed", {}, h("path.line", { d: bars.join("") }));
    }
    const line = all.map((stretch) => `M${stretch.join("L")}h0`).join("");
    const area = all.map((stretch) => `M${stretch[0][0]} ${HEIGHT}L${stretch.join("L")}V${HEIGHT}Z`).join("");
    const lone = all.map((stretch) => (stretch.length === 1 ? `M${stretch[0]}h0` : "")).join("");
    return h(
      `g.${style}`,
      {},
      h("path.area", { d: area }),
      h("path.line", { d: line }),
      h("path.line.lone", { d: lone }),
    );
  });
  return h(
    "figure.chart",
    { "aria-label": title },
    h(
      "figcaption",
      {},
      h("span.chart-title", {}, title),
      h("span.scale", { "aria-hidden": "true" }, `0–${write(top)}`),
    ),
    h("div.figures", {}, figures),
    h(
      "svg.plot",
      {
        viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `The highest value was ${write(highest)}.`,
      },
      bands.map(({ id, fromMs, toMs, text }) =>
        h(
          "rect.band",
          { key: id, x: x(fromMs), width: Math.max(1, x(toMs ?? Infinity) - x(fromMs)), height: HEIGHT },
          h("title", {}, text),
        ),
      ),
      h("path.grid", { d: minutes.map((ago) => `M${x(start + windowMs - ago)} ${HEIGHT}v4`).join("") }),
      h("path.grid", { d: `M0 ${HEIGHT}H${WIDTH}` }),
      series[1]?.style === "tail" ? lines.toReversed() : lines,
      pointed != null && h("path.cursor", { d: `M${pointed * WIDTH} 0V${HEIGHT}` }),
    ),
  );
}

/**
 * Splits the points where one is missing or has no value.
 * @param {Point[]} points
 * @param {Series["field"]} field
 */
function stretches(points, field) {
  /** @type {Point[][]} */
  const found = [];
  for (const [index, point] of points.entries()) {
    if (point[field] == null) continue;
    const before = points[index - 1];
    if (before?.[field] != null && point.atMs - before.atMs < GAP_MS) found.at(-1)?.push(point);
    else found.push([point]);
  }
  return found;
}

/**
 * Returns the next round number, so that the scale changes seldom.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 3, 5, 8].find((factor) => factor * power >= value) ?? 10);
}
