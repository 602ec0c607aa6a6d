// Starts the page: it connects the parts, begins to poll, and draws everything after each change.
//   base/    the state, the calls of the server, and the pieces that all parts use
//   ring/    the picture in the middle
//   panels/  everything around it
//   tour/    the guided tour

import { byId } from "./base/dom.js";
import { ignoreDoubleClicks } from "./base/forms.js";
import { change, isLive, listen, state } from "./base/state.js";
import { startWatching } from "./base/watch.js";
import { drawBuckets } from "./panels/buckets.js";
import { drawCharts, startCharts } from "./panels/charts.js";
import { drawEvents } from "./panels/events.js";
import { drawFaults, startFaults, takeNode } from "./panels/faults.js";
import { drawHeader, startTheme } from "./panels/header.js";
import { drawLimits } from "./panels/limits.js";
import { drawLoad, startLoad } from "./panels/load.js";
import { drawNodes } from "./panels/nodes.js";
import { drawRegions } from "./panels/regions.js";
import { drawReplicas } from "./panels/replicas.js";
import { drawRequests, startRequests } from "./panels/requests.js";
import { detailTabs, markOverflows } from "./panels/tabs.js";
import { drawVerdict } from "./panels/verdict.js";
import { drawRing, startRing } from "./ring/ring.js";
import { drawTour, startTour } from "./tour/tour.js";

/** @param {string} name */
function chooseNode(name) {
  if (takeNode(name)) return;
  change({ selected: state.selected === name ? null : name });
  if (state.selected) detailTabs.show("nodes");
}

function draw() {
  const { snapshot } = state;
  byId("board").toggleAttribute("data-empty", !snapshot);
  byId("board").toggleAttribute("data-old", !isLive());
  drawHeader();
  drawVerdict();
  if (!snapshot) return;
  // Order: the faults come before the ring, which shows the sides that are chosen there.
  // The regions do too, because they take some of its room.
  const parts = [
    drawTour,
    drawRequests,
    drawFaults,
    drawLoad,
    drawRegions,
    drawRing,
    drawNodes,
    drawReplicas,
    drawBuckets,
    drawLimits,
    drawCharts,
    drawEvents,
  ];
  for (const drawPart of parts) drawPart(snapshot);
  markOverflows();
}

listen(draw);
document.addEventListener("scroll", markOverflows, { capture: true });
ignoreDoubleClicks();
startTheme();
startRing(chooseNode);
startRequests();
startFaults();
startLoad();
startCharts();
startTour();
startWatching();
change();
