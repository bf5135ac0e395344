// Makes elements. Strings become text nodes, never markup.

/**
 * Children may be nested arrays; null, undefined and false are skipped. Attributes that are functions are listeners.
 * @typedef {(tag: string, attributes?: Record<string, unknown>, ...children: any[]) => any} Make
 */

/** @type {Make} */
export const html = (tag, attributes = {}, ...children) =>
  fill(assign(document.createElement(tag), attributes), children);

/** @type {Make} */
export const svg = (tag, attributes = {}, ...children) =>
  fill(assign(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes), children);

/** @type {(id: string) => any} */
export const byId = (id) => document.getElementById(id);

/** @type {(element: Element, attributes: Record<string, any>) => Element} */
export function assign(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.replace(/^on/, ""), value);
    else if (isPresent(value)) element.setAttribute(name, value);
    else element.removeAttribute(name);
  }
  return element;
}

/** @type {(element: Element, ...children: any[]) => Element} */
export function fill(element, ...children) {
  element.replaceChildren(...children.flat(Infinity).filter(isPresent));
  return element;
}

/**
 * Like `fill`, but keeps the children that have not changed, and with them focus and selected text.
 * @type {(element: Element, ...children: any[]) => void}
 */
export function refresh(element, ...children) {
  const fresh = [...html("div", {}, children).childNodes];
  const old = [...element.childNodes];
  fresh.forEach((child, i) => {
    if (!old[i]) element.append(child);
    else if (!old[i].isEqualNode(child)) old[i].replaceWith(child);
  });
  for (const child of old.slice(fresh.length)) child.remove();
}

/**
 * A `select` whose options are pairs of value and text.
 * @type {(name: string, options: string[][], value: string, onchange?: () => void) => HTMLSelectElement}
 */
export function choice(name, options, value, onchange) {
  const option = ([key, text]) => html("option", { value: key, selected: key === value }, text);
  return html("select", { name, onchange }, options.map(option));
}

/**
 * Calls `draw` when an element is first laid out, and whenever its width changes.
 * @type {(element: Element, draw: () => void) => void}
 */
export function onWidth(element, draw) {
  let width = 0;
  new ResizeObserver(() => {
    if (element.clientWidth === width || element.clientWidth === 0) return;
    width = element.clientWidth;
    requestAnimationFrame(draw);
  }).observe(element);
}

function isPresent(value) {
  return value !== null && value !== undefined && value !== false;
}
