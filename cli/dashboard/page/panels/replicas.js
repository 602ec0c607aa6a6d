// One card for each node that has to do with the watched key, with what that node holds now.

import { byId, h, render } from "../base/dom.js";
import { age, count, list, sentence } from "../base/format.js";
import { icon } from "../base/icons.js";
import { button, command, data, nodeName, notice, problemNotice, prose } from "../base/pieces.js";
import { state } from "../base/state.js";
import { refreshKey } from "../base/watch.js";
import { held, lacking } from "./held.js";

/**
 * @import { Hint, Inspection, Placement, Replica, Snapshot } from "../api.js"
 * @import { IconName } from "../base/icons.js"
 */

/** Cards that are older than this say so. */
const FRESH_MS = 5000;

const ROLES = { primary: "owner", joining: "new owner", leaving: "former owner", fallback: "fallback", other: "other" };
const FAILURES = { silent: "no answer", old: "old release", forbidden: "not allowed", refused: "refused" };
const PAUSES = {
  large: "This key is large, so it is not polled.",
  slow: "No owner answered in time, so this key is not polled.",
};

/** @type {Record<Inspection["agreement"], [tone: string, icon: IconName, text: string]>} */
const AGREEMENTS = {
  agree: ["ok", "check", "Owners agree"],
  differ: ["warning", "differs", "Owners differ"],
  unknown: ["plain", "info", "Not all answered"],
};

/** @param {Snapshot} snapshot */
export function drawReplicas({ cluster }) {
  const { subject, placement, inspected, keyProblem, keyPause, isKeyWanted } = state;
  if (!subject) {
    const text =
      "Type a key under Requests. The ring then marks its place, and you see here what each node holds of it.";
    return render(byId("replicas"), h("div.vacant", {}, icon("key"), h("p", {}, text)));
  }
  const inspection = inspected?.inspection;
  const old = performance.now() - state.inspectedAt;
  const isOld = old > FRESH_MS || keyProblem != null;
  /** @type {(typeof AGREEMENTS)["agree"] | undefined} */
  const verdict = inspection && (isOld ? ["plain", "clock", `${age(old)} old`] : AGREEMENTS[inspection.agreement]);
  const where = [subject.bucket && `bucket ${subject.bucket}`, placement && `partition ${placement.partition}`];
  render(
    byId("replicas"),
    h(
      "div.subject",
      {},
      h(
        "div",
        {},
        h("h2", {}, data(subject.key)),
        h("p.note", {}, [subject.isMap && "map", subject.isRedis && "Redis key", ...where].filter(Boolean).join(" · ")),
      ),
      verdict && h(`span.tag.${verdict[0]}`, {}, icon(verdict[1]), verdict[2]),
    ),
    keyPause &&
      h(
        "div.paused",
        {},
        h("p.note", {}, PAUSES[keyPause]),
        button("button.button.small", "Refresh", !isKeyWanted && refreshKey),
      ),
    keyProblem && !state.lost && problemNotice(keyProblem),
    inspection &&
      h(
        "div.cards",
        { "data-old": isOld },
        inspection.replicas.map((one) => card(one, inspection)),
      ),
    !!inspection?.unheard.length && h("p.note", {}, `${list(inspection.unheard)} did not answer, and may hold hints.`),
    inspected && command(inspected.command),
    !cluster.allowsFaults && placement && !inspection && placeOnly(placement),
    !cluster.allowsFaults && notice("plain", h("p", {}, prose(cluster.whyNoFaults))),
  );
}

/**
 * @param {Replica} replica
 * @param {Inspection} inspection
 */
function card(replica, inspection) {
  const { node, role, outcome, record, hints, differs, lacks } = replica;
  const isIdle = outcome === "answered" && role !== "primary" && !record && hints.length === 0;
  const siblings = inspection.isMap ? 0 : (record?.writes.filter(isLive).length ?? 0);
  return h(
    "article.card.replica",
    {
      key: node,
      "aria-label": `${node}, ${ROLES[role]}`,
      "data-differs": differs,
      "data-role": role,
      "data-outcome": outcome,
      "data-idle": isIdle,
    },
    h(
      "div.card-head",
      {},
      h("h3", {}, nodeName(node)),
      h("span.role", {}, ROLES[role]),
      isIdle && h("span.aside", {}, "holds nothing"),
      differs && h("span.tag.warning", {}, icon("differs"), "differs"),
      !differs && siblings > 1 && h("span.tag.busy", {}, count(siblings, "sibling")),
      outcome !== "answered" && h("span.tag.critical", {}, icon("cross"), FAILURES[outcome]),
    ),
    outcome !== "answered" && outcome !== "silent" && replica.problem && h("p.note", {}, sentence(replica.problem)),
    record && held(record, inspection, lacks),
    !record && outcome === "answered" && role === "primary" && h("p.note", {}, "It has no record of this key."),
    !record && lacking(lacks),
    grouped(hints).map(({ targets, state }) =>
      h(
        "div.hint",
        { role: "group", "aria-label": `Hint for ${list(targets)}` },
        h("p", {}, icon("hint"), `Hint for ${list(targets)}`),
        held(state, inspection),
      ),
    ),
  );
}

/** @param {import("../api.js").Write} write */
function isLive({ kind, isExpired, isHidden }) {
  return kind === "value" && !isExpired && !isHidden;
}

/**
 * Joins the hints that hold the same state.
 * @param {Hint[]} hints
 */
function grouped(hints) {
  const states = new Map(hints.map(({ state }) => [state.hash, state]));
  return [...states.values()].map((state) => ({
    state,
    targets: hints.filter((hint) => hint.state.hash === state.hash).map((hint) => hint.target),
  }));
}

/** @param {Placement} placement */
function placeOnly({ owners, fallbacks }) {
  const line = (/** @type {string} */ node, /** @type {string} */ role) =>
    h(
      "article.card.replica",
      { "aria-label": `${node}, ${role}`, "data-idle": role === "fallback" },
      h("div.card-head", {}, h("h3", {}, nodeName(node)), h("span.role", {}, role)),
    );
  return h(
    "div.cards",
    {},
    owners.map((node) => line(node, "owner")),
    fallbacks.slice(0, owners.length).map((node) => line(node, "fallback")),
  );
}
