// All that one sees and can do, on five nodes like those of the tutorial.

import { makeAndResolveSiblings } from "./stories/cuts.js";
import { pauseAndCrash, runALoad, slowDownAndDrop } from "./stories/faults.js";
import { changeMapsAndCounters, lookAtRedisKeys, putGetAndDelete, seeTheRing } from "./stories/looking.js";
import { tourWithoutALeader } from "./stories/tour.js";
import { stage } from "./support/scene.js";

const test = stage("without a leader", { replicas: 5, allowFaults: true, reapAfter: "1h" });

test("the ring shows the nodes, the owners of partitions and the place of a key", seeTheRing);
test("the cards follow a key through puts and a delete", putGetAndDelete);
test("maps and counters can be changed and read", changeMapsAndCounters);
test("Redis keys can be read and inspected", lookAtRedisKeys);
test("a cut needs consent, and makes siblings that can be resolved", makeAndResolveSiblings);
test("a link can be slowed down and lose messages, for a limited time", slowDownAndDrop);
test("a node can be paused and crashed", pauseAndCrash);
test("a load shows in the charts, with its share of stale reads", runALoad);
test("the keyboard is enough for the whole tour", tourWithoutALeader);
