// All that one sees and can do, on three nodes of which one leads.

import { cutOffTheLeader } from "./stories/cuts.js";
import { pauseAndCrash, runALoad, slowDownAndDrop } from "./stories/faults.js";
import { changeMapsAndCounters, lookAtRedisKeys, putGetAndDelete, seeTheRing } from "./stories/looking.js";
import { tourWithALeader } from "./stories/tour.js";
import { stage } from "./support/scene.js";

const test = stage("with a leader", { replicas: 3, mode: "Leader", allowFaults: true, reapAfter: "1h" });

test("the ring shows the nodes, the owners of partitions and the place of a key", seeTheRing);
test("the cards follow a key through puts and a delete", putGetAndDelete);
test("maps and counters can be changed and read", changeMapsAndCounters);
test("Redis keys can be read and inspected", lookAtRedisKeys);
test("a cut makes a new leader, and leaves the old one behind", cutOffTheLeader);
test("a link can be slowed down and lose messages, for a limited time", slowDownAndDrop);
test("a node can be paused and crashed", pauseAndCrash);
test("a load shows in the charts, with its share of stale reads", runALoad);
test("the keyboard is enough for the whole tour", tourWithALeader);
