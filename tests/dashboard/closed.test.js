// All that one sees and can do, where the nodes demand TLS and a token. Its nodes also have zones.

import { makeAndResolveSiblings } from "./stories/cuts.js";
import { pauseAndCrash, runALoad, slowDownAndDrop } from "./stories/faults.js";
import { changeMapsAndCounters, putGetAndDelete, seeTheRing } from "./stories/looking.js";
import { tourWithoutALeader } from "./stories/tour.js";
import { stage } from "./support/scene.js";

const test = stage("on a secured cluster", {
  replicas: 4,
  zones: ["a", "b", "c", "d"],
  security: { mode: "Required" },
  allowFaults: true,
  reapAfter: "1h",
});

test("the ring shows the nodes, the owners of partitions and the place of a key", seeTheRing);
test("the cards follow a key through puts and a delete", putGetAndDelete);
test("maps and counters can be changed and read", changeMapsAndCounters);
test("a cut needs consent, and makes siblings that can be resolved", makeAndResolveSiblings);
test("a link can be slowed down and lose messages, for a limited time", slowDownAndDrop);
test("a node can be paused and crashed", pauseAndCrash);
test("a load shows in the charts, with its share of stale reads", runALoad);
test("the keyboard is enough for the whole tour", tourWithoutALeader);
