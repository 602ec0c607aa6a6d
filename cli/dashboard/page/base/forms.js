// Helps with the forms of index.html. Their fields belong to the person, so drawing never sets a value.

import { find, h, render } from "./dom.js";

/** @param {string} id */
export function input(id) {
  return find(id, HTMLInputElement);
}

/** @param {string} id */
export function select(id) {
  return find(id, HTMLSelectElement);
}

/** Makes a double click on a button count once, because a second put would be a sibling. Only Add may be repeated. */
export function ignoreDoubleClicks() {
  const ignore = (/** @type {MouseEvent} */ event) => {
    if (event.detail < 2 || !(event.target instanceof Element)) return;
    if (!event.target.closest("button.button:not([value=add], #theme)")) return;
    event.preventDefault();
    event.stopPropagation();
  };
  document.addEventListener("click", ignore, { capture: true });
}

/**
 * Returns the radio buttons of this name.
 * @param {HTMLFormElement} form
 * @param {string} name
 */
export function radios(form, name) {
  const group = form.elements.namedItem(name);
  if (!(group instanceof RadioNodeList)) throw new Error(`the form has no radio buttons named ${name}`);
  return group;
}

/**
 * Shows the parts whose `data-when` has one of these words. The others are hidden, and are not validated.
 * @param {HTMLFormElement} form
 * @param {string[]} words
 */
export function showWhen(form, ...words) {
  for (const element of form.querySelectorAll("[data-when]")) {
    const wanted = element.getAttribute("data-when")?.split(" ") ?? [];
    element.toggleAttribute("hidden", !wanted.some((word) => words.includes(word)));
  }
  for (const field of form.querySelectorAll("input"))
    field.toggleAttribute("disabled", !!field.closest("[data-when][hidden]"));
}

/**
 * Sets the options of a list. What is chosen stays chosen.
 * @param {HTMLSelectElement | HTMLDataListElement} list
 * @param {string[][]} options The value of each option, and its text if that differs.
 */
export function offer(list, options) {
  render(
    list,
    options.map(([value, text]) => h("option", { key: value, value }, text ?? value)),
  );
}

/**
 * Offers R or W from 1 to N. The usual number is chosen at first, and leaves the choice to the cluster.
 * @param {HTMLSelectElement} list
 * @param {number | null} n
 * @param {number | null} usual
 */
export function offerQuorums(list, n, usual) {
  const all = Array.from({ length: n ?? 0 }, (_, index) => index + 1);
  const options = (usual == null ? [null, ...all] : all).map((one) =>
    h(
      "option",
      { key: `${one} of ${usual}`, value: one === usual ? "" : one, selected: one === usual },
      String(one ?? "–"),
    ),
  );
  render(list, options);
}

/** @param {HTMLSelectElement} list */
export function quorum(list) {
  return list.value === "" ? null : Number(list.value);
}
