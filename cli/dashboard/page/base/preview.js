// Keeps the server's preview of what a form would do. It asks again whenever the form means something else.

import { change } from "./state.js";

/**
 * @template Order, Shown
 * @param {(order: Order) => Promise<import("../api.js").Outcome<Shown>>} ask
 */
export function previewer(ask) {
  let wanted = "";
  /** @type {{ of: string, outcome: import("../api.js").Outcome<Shown> } | null} */
  let last = null;

  /**
   * Returns the newest preview. Until that of this order arrives, it is an earlier one, so that nothing flickers.
   * @param {Order | null} order
   * @param {unknown} [circumstances] Anything else on which the preview depends.
   */
  return function preview(order, circumstances) {
    const of = JSON.stringify([order, circumstances]);
    if (of !== wanted) {
      wanted = of;
      if (order == null) last = null;
      else {
        void ask(order).then((outcome) => {
          if (of !== wanted) return;
          last = { of, outcome };
          change();
        });
      }
    }
    return last && { outcome: last.outcome, isCurrent: last.of === of };
  };
}
