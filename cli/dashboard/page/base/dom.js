// Describes elements as plain objects, and brings the document in line with such a description.
// Elements and texts that have not changed stay untouched, so polling never takes away the focus,
// a selection or a scroll position. A string always becomes a text node, and never markup.

/**
 * @typedef {object} Special
 * @property {string} [key] Tells an element from its siblings when they change places.
 * @property {Record<string, string>} [vars] Custom properties for the style sheets.
 * @property {() => void} [click]
 * @typedef {Special & Record<string, unknown>} Attributes
 * @typedef {{ tag: string, attributes: Attributes, children: Child[] }} Described
 * @typedef {Described | string | false | null | undefined} Child
 */

const SVG = "http://www.w3.org/2000/svg";

/** @type {WeakMap<Node, Described>} */
const descriptions = new WeakMap();

/**
 * Describes an element. The tag may name classes, as in `p.note.quiet`.
 * An attribute that is `false` or missing is left out.
 * @param {string} selector
 * @param {Attributes} [attributes]
 * @param {...(Child | Child[])} children
 * @returns {Described}
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const all = classes.length > 0 ? { ...attributes, class: classes.join(" ") } : attributes;
  return { tag, attributes: all, children: children.flat() };
}

/**
 * Makes these the children of `parent`.
 * @param {Element} parent
 * @param {...(Child | Child[])} children
 */
export function render(parent, ...children) {
  const wanted = children.flat().flatMap((child) => (child ? [child] : []));
  /** @type {Map<string, ChildNode[]>} */
  const spare = new Map();
  for (const node of parent.childNodes) {
    const name = identity(descriptions.get(node) ?? (node instanceof Text ? "" : h("foreign")));
    spare.set(name, [...(spare.get(name) ?? []), node]);
  }
  const nodes = wanted.map((child) => update(spare.get(identity(child))?.shift() ?? create(parent, child), child));
  // Order: what is gone leaves first. Otherwise the others would be moved past it, and lose the focus.
  for (const node of [...spare.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * Returns an element of index.html.
 * @template {Element} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function find(id, type) {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`the page has no ${type.name} with the id ${id}`);
  return element;
}

/**
 * Returns an element of index.html whose kind does not matter.
 * @param {string} id
 */
export function byId(id) {
  return find(id, HTMLElement);
}

/** @param {Described | string} child */
function identity(child) {
  return typeof child === "string" ? "" : `${child.tag} ${child.attributes.class ?? ""} ${child.attributes.key ?? ""}`;
}

/**
 * @param {Element} parent
 * @param {Described | string} child
 * @returns {ChildNode}
 */
function create(parent, child) {
  if (typeof child === "string") return document.createTextNode(child);
  const isDrawn = child.tag === "svg" || parent.namespaceURI === SVG;
  const element = isDrawn ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
  if ("click" in child.attributes) {
    element.addEventListener("click", () => descriptions.get(element)?.attributes.click?.());
  }
  return element;
}

/**
 * @param {ChildNode} node
 * @param {Described | string} child
 */
function update(node, child) {
  if (typeof child === "string") {
    if (node.nodeValue !== child) node.nodeValue = child;
  } else if ((node instanceof HTMLElement || node instanceof SVGElement) && descriptions.get(node) !== child) {
    setAttributes(node, descriptions.get(node)?.attributes ?? {}, child.attributes);
    descriptions.set(node, child);
    render(node, child.children);
  }
  return node;
}

/**
 * @param {HTMLElement | SVGElement} element
 * @param {Attributes} before
 * @param {Attributes} after
 */
function setAttributes(element, before, after) {
  for (const name of Object.keys({ ...before, ...after })) {
    const value = after[name];
    if (name === "key" || name === "vars" || name === "click" || value === before[name]) continue;
    if (name === "checked" && element instanceof HTMLInputElement) element.checked = value === true;
    else if (value === false || value == null) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const name of Object.keys({ ...before.vars, ...after.vars })) {
    const value = after.vars?.[name] ?? "";
    if (value !== before.vars?.[name]) element.style.setProperty(`--${name}`, value);
  }
}
