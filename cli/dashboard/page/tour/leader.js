// The tour's story with a leader: the same cut makes no siblings, because only the majority takes writes.

import { command, problemNotice } from "../base/pieces.js";

import { answerView } from "../panels/answer.js";
import { Stuck, holds, recordOf } from "./run.js";
import { BREAD, EGGS, MERGED, MILK, say, term, value } from "./telling.js";

/** @import { Step, Story } from "./telling.js" */

/** @type {Step} */
const write = {
  title: "Write a value",
  before: ({ key, sides: [[leader]] }) => [
    say(
      "This cluster has a ",
      term("leader"),
      `, ${leader}, which puts all writes in one order. So it never has siblings. Let us see what that costs.`,
    ),
    say("We keep a shopping cart under the key ", value(key), "."),
  ],
  action: "Put “bread”",
  async act(run) {
    const answer = await run.request({ op: "put", node: run.sides[0][0], value: BREAD });
    run.context = answer.written?.context ?? "";
    await run.untilOwnersHold(BREAD);
    return [
      say(
        "The leader answered when a majority had the write on disk. Now every node holds ",
        value(BREAD),
        ", as the cards on the right show.",
      ),
      command(answer.command),
    ];
  },
};

/** @type {Step} */
const cut = {
  title: "Cut the network",
  before: ({ sides: [[leader]] }) => [say(`We cut ${leader} off from the others, for five minutes at most.`)],
  action: "Cut the network",
  cuts: true,
  async act(run) {
    const applied = await run.cut();
    const leader = await run.until("the majority has a leader", ({ nodes }) =>
      nodes.find((node) => node.leads && run.sides[1].includes(node.name)),
    );
    return [
      say(
        `The others are a majority, and ${leader.name} leads them. Its `,
        term("term"),
        ` is ${leader.term}, and each leader has a greater one.`,
      ),
      say(`${run.sides[0][0]} cannot reach a majority, so it does not lead.`),
      command(applied.command),
    ];
  },
};

/** @type {Step} */
const diverge = {
  title: "Write on both sides",
  before: ({ sides: [[left], [right]] }) => [
    say("Two people see ", value(BREAD), `. One adds milk through ${left}, and the other adds eggs through ${right}.`),
  ],
  action: "Put milk and eggs",
  async act(run, snapshot) {
    const [[left], [right]] = run.sides;
    const refused =
      run.isCut(snapshot) && (await run.attempt({ op: "put", node: left, value: MILK, context: run.context }));
    if (!refused || "ok" in refused) throw new Stuck("The cut has ended, so there is only one side.");
    await run.request({ op: "put", node: right, value: EGGS, context: run.context });
    await run.until("the cards show the write", (_, inspection) => holds(recordOf(inspection, right), [EGGS]));
    return [
      say(`The majority took the eggs. The put of the milk failed, because ${left} is alone:`),
      problemNotice(refused.problem),
      say(
        "That is the price of one order. Without a leader both puts could succeed, and would become ",
        term("siblings"),
        ", since neither has seen the other.",
      ),
    ];
  },
};

/** @type {Step} */
const heal = {
  title: "Heal the network",
  before: ({ sides: [[left]] }) => [say(`We end the cut. Watch the card of ${left}, which has missed the eggs.`)],
  action: "Heal the network",
  async act(run) {
    const line = await run.heal();
    await run.untilOwnersHold(EGGS);
    return [
      say(`${run.sides[0][0]} has caught up. There was nothing to merge, and every node holds `, value(EGGS), "."),
      line && command(line),
    ];
  },
};

/** @type {Step} */
const conflict = {
  title: "Meet a conflict",
  before: () => [
    say(
      "The first person tries the milk again. The put carries the  ",
      term("context"),
      " of that person, who has seen only ",
      value(BREAD),
      ".",
    ),
  ],
  action: "Put the milk again",
  async act(run) {
    const outcome = await run.attempt({ op: "put", node: run.sides[1][0], value: MILK, context: run.context });
    if ("ok" in outcome) throw new Stuck("The put was taken, so someone else has changed the cart.");
    if (outcome.problem.code !== "CONFLICT") throw new Stuck(outcome.problem);
    return [
      say("The leader refuses it as a ", term("conflict"), ", because the cart has changed since then."),
      say("Here a write that has not seen the newest value fails. Without a leader it would be kept as a sibling."),
      outcome.problem.command && command(outcome.problem.command),
    ];
  },
};

/** @type {Step} */
const resolve = {
  title: "Read and try again",
  before: () => [say("So the client reads the cart again, adds its milk, and puts that with the new context.")],
  action: "Get, then put",
  async act(run) {
    const [node] = run.sides[1];
    const { read } = await run.request({ op: "get", node, mode: "linearizable" });
    const answer = await run.request({ op: "put", node, value: MERGED, context: read?.context });
    await run.untilOwnersHold(MERGED);
    return [
      ...answerView("put", answer).flat(),
      say(
        "Every node holds ",
        value(MERGED),
        ". With a leader, clients repeat refused writes. Without one, they merge siblings.",
      ),
      say("To see siblings arise, take this tour on a cluster without a leader."),
    ];
  },
};

/** @type {Story} */
export const leaderStory = {
  sides({ nodes }, { owners }) {
    const leader = nodes.find((node) => node.leads)?.name ?? owners[0];
    return [[leader], owners.filter((name) => name !== leader)];
  },
  steps: [write, cut, diverge, heal, conflict, resolve],
};
