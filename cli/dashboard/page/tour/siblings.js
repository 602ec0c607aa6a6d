// The tour's story without a leader: both sides of a cut take a write, and both writes are kept.
// Follows Dynamo (SOSP 2007) 4.4 to 4.6. Each dot and vector that it quotes was read from the nodes.

import { list } from "../base/format.js";
import { command } from "../base/pieces.js";
import { answerView } from "../panels/answer.js";
import { dot } from "../panels/held.js";
import { Stuck, holds, recordOf } from "./run.js";
import { BREAD, EGGS, MERGED, MILK, comparison, say, term, value } from "./telling.js";

/**
 * @import { Snapshot } from "../api.js"
 * @import { Run } from "./run.js"
 * @import { Step, Story } from "./telling.js"
 */

/** @type {Step} */
const write = {
  title: "Write a value",
  before: ({ key, placement }) => [
    say("We keep a shopping cart under the key ", value(key), ". Its hash gives it a place on the ring, at the pin."),
    say(
      "The coloured tracks at that place belong to its ",
      term("owners"),
      `, ${list(placement.owners)}. Each of them keeps a copy.`,
    ),
  ],
  action: "Put “bread”",
  async act(run) {
    const [node] = run.sides[0];
    const answer = await run.request({ op: "put", node, value: BREAD });
    run.context = answer.written?.context ?? "";
    const record = await run.untilOwnersHold(BREAD);
    return [
      say("All owners hold ", value(BREAD), " now, as the cards on the right show."),
      say(
        "The write got a name, its ",
        term("dot"),
        " ",
        dot(record.writes[0].dot),
        ". It says which node took the write, and how many that node has taken for this key.",
      ),
      say(
        "Each copy also has a ",
        term("version vector"),
        ". It lists the newest dot that the copy has seen of each node.",
      ),
      command(answer.command),
    ];
  },
};

/** @type {Step} */
const cut = {
  title: "Cut the network",
  before: ({ sides }) => [
    say(
      `We cut ${list(sides[0].toSorted())} off from the others, for five minutes at most. The cart then has owners on both sides.`,
    ),
    say(
      "Of a key's N owners, a get waits for R and a put for W. That is its ",
      term("quorum"),
      ". If too few owners are in reach, a ",
      term("fallback"),
      " can stand in for one.",
    ),
  ],
  action: "Cut the network",
  cuts: true,
  async act(run) {
    const applied = await run.cut();
    return [
      say("The nodes have noticed that their messages no longer cross the cut. The ring shows the two sides."),
      say("No node can tell whether the others are dead or only out of reach. So each side goes on alone."),
      command(applied.command),
    ];
  },
};

/** @type {Step} */
const diverge = {
  title: "Write on both sides",
  before: ({ sides: [[left], [right]] }) => [
    say(
      "Two people see ",
      value(BREAD),
      ". One adds milk through ",
      left,
      ", and the other adds eggs through ",
      right,
      ".",
    ),
    say(
      "Each put carries a ",
      term("context"),
      ", which says what its sender has seen. A put replaces only that, so here only the bread.",
    ),
  ],
  action: "Put milk and eggs",
  async act(run, snapshot) {
    if (!run.isCut(snapshot)) throw new Stuck("The cut has ended, so both writes would reach all owners at once.");
    const nodes = run.sides.map(([first]) => first);
    const quorums = run.sides.map((side) => writeQuorum(run, side, snapshot));
    for (const [side, text] of [MILK, EGGS].entries()) {
      await run.request({ op: "put", node: nodes[side], value: text, context: run.context, w: quorums[side] });
    }
    const records = await run.until("the cards show both writes", (_, inspection) => {
      const [left, right] = nodes.map((node) => recordOf(inspection, node));
      return left && right && holds(left, [MILK]) && holds(right, [EGGS]) && [left, right];
    });
    const lowered = quorums.find((w) => w != null);
    return [
      say("Both puts succeeded, and the owners now differ. Compare their version vectors:"),
      comparison(nodes, records),
      say(
        "Each is ahead in one row, so neither write has seen the other. They are ",
        term("concurrent"),
        ", and neither may replace the other.",
      ),
      lowered != null && say(`One side is too small for the usual quorum, so its put asked for W = ${lowered}.`),
      say("Each side also keeps its write as a ", term("hint"), " for the owners that it cannot reach. "),
    ];
  },
};

/** @type {Step} */
const heal = {
  title: "Heal the network",
  before: () => [
    say(
      "We end the cut, and send no request. Watch the cards: the nodes hand over their hints and compare their copies by themselves.",
    ),
  ],
  action: "Heal the network",
  async act(run) {
    const line = await run.heal();
    const { writes } = await run.untilOwnersHold(MILK, EGGS);
    const dotOf = (/** @type {string} */ text) => writes.flatMap((one) => (one.value === text ? [dot(one.dot)] : []));
    return [
      say("The owners agree again, and each holds both values."),
      say(
        "When two copies meet, a value is dropped only if the other side has seen it and replaced it. The vectors tell what each side has seen.",
      ),
      say(
        "The side with the eggs had never seen the milk ",
        dotOf(MILK),
        ", and the side with the milk had never seen the eggs ",
        dotOf(EGGS),
        ". So both stay.",
      ),
      line && command(line),
    ];
  },
};

/** @type {Step} */
const read = {
  title: "See the siblings",
  before: () => [say("The cart has two values now. What does a client get when it reads the key?")],
  action: "Get the cart",
  async act(run) {
    const answer = await run.request({ op: "get", node: run.sides[1][0] });
    if (answer.read?.siblings.length !== 2) throw new Stuck("Someone else has changed the cart.");
    run.context = answer.read.context;
    return [
      ...answerView("get", answer).flat(),
      say("It gets both, as ", term("siblings"), ". They arose because two writes had not seen each other."),
      say(
        "The store could keep the one with the later timestamp. But then the milk or the eggs would vanish, although both puts were acknowledged.",
      ),
      command(answer.command),
    ];
  },
};

/** @type {Step} */
const resolve = {
  title: "Resolve them",
  before: () => [
    say("Only the application knows what a cart means. We merge the two into ", value(MERGED), "."),
    say("We put that with the context of our read, which has seen both dots."),
  ],
  action: "Put the merged cart",
  async act(run) {
    const answer = await run.request({ op: "put", node: run.sides[0][0], value: MERGED, context: run.context });
    const { writes } = await run.untilOwnersHold(MERGED);
    return [
      say(
        "The new write ",
        dot(writes[0].dot),
        " had seen both siblings, so it replaced them. One value is left, and nothing was lost.",
      ),
      say("That is the whole rule. A write replaces what it has seen, and becomes a sibling of what it has not."),
      say("So siblings need no cut. Two writes after the same read are enough, and a cut only makes that likely."),
      say("Now try it yourself. A map or a counter merges without your help."),
      command(answer.command),
    ];
  },
};

/** @type {Story} */
export const siblingsStory = {
  // The first owner and some fallbacks make the smaller side. The other owners are on the larger one.
  sides(_, { owners: [first, ...others], fallbacks }) {
    const taken = Math.max(0, Math.floor((1 + others.length + fallbacks.length) / 2) - 1);
    return [
      [first, ...fallbacks.slice(0, taken)],
      [...others, ...fallbacks.slice(taken)],
    ];
  },
  steps: [write, cut, diverge, heal, read, resolve],
};

/**
 * Returns the W that a side can reach, or null if the cluster's own one will do.
 * @param {Run} run
 * @param {string[]} side
 * @param {Snapshot} snapshot
 */
function writeQuorum({ placement }, side, { cluster }) {
  const able = cluster.isSloppy ? side.length : side.filter((name) => placement.owners.includes(name)).length;
  return able < (cluster.w ?? Infinity) ? Math.min(able, placement.owners.length) : null;
}
