// The tabs of the two side panels. The arrow keys go from one tab to the next.

import { byId } from "../base/dom.js";
import { change } from "../base/state.js";

export const actionTabs = tabs("action-tabs");
export const detailTabs = tabs("detail-tabs");

/** Marks the panels that have more below their edge, because many browsers hide their scroll bars. */
export function markOverflows() {
  for (const panel of document.querySelectorAll(".actions, .details")) {
    const sheet = panel.querySelector(".sheet:not([hidden])");
    panel.toggleAttribute("data-more", !!sheet && sheet.scrollHeight - sheet.scrollTop - sheet.clientHeight > 16);
  }
}

/** @param {string} id */
function tabs(id) {
  const list = byId(id);
  const buttons = [...list.querySelectorAll("button")];
  const sheets = buttons.map((button) => button.getAttribute("aria-controls") ?? "");
  let open = sheets[0];

  function draw() {
    for (const [index, button] of buttons.entries()) {
      const isOpen = sheets[index] === open;
      button.setAttribute("aria-selected", String(isOpen));
      button.tabIndex = isOpen ? 0 : -1;
      byId(sheets[index]).hidden = !isOpen || list.hidden;
    }
    change();
  }

  /** @param {string} sheet */
  function show(sheet) {
    open = sheet;
    draw();
  }

  for (const [index, button] of buttons.entries()) {
    button.addEventListener("click", () => show(sheets[index]));
    button.addEventListener("keydown", ({ key }) => {
      if (key !== "ArrowLeft" && key !== "ArrowRight") return;
      const next = buttons.at((index + (key === "ArrowLeft" ? -1 : 1)) % buttons.length);
      next?.focus();
      next?.click();
    });
  }
  draw();

  return {
    show,
    /** @param {string} sheet */
    shows: (sheet) => open === sheet && !list.hidden,
    /**
     * Makes room for something else, or returns.
     * @param {boolean} isHidden
     */
    hide(isHidden) {
      list.hidden = isHidden;
      draw();
    },
  };
}
