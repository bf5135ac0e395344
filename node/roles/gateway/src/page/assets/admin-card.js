// What the cards of the admin page have in common.

import { fill, html } from "./dom.js";
import { number } from "./format.js";
import { problemView } from "./problem.js";
import { folded } from "./syntax.js";

const FIRST_ROWS = 10;
const MORE_ROWS = 50;

export class AdminCard {
  #problem = html("div");
  #body = html("div", {}, html("p", { class: "empty" }, "Loading…"));
  #filter;
  #rowsMax = FIRST_ROWS;
  #drawRows = () => {};

  /** @type {(id: string, title: string, buttons?: any) => void} */
  constructor(id, title, buttons = []) {
    const filter = { type: "search", placeholder: "Filter", "aria-label": `Filter ${title}`, hidden: true };
    this.#filter = html("input", { ...filter, oninput: () => this.#drawRows() });
    const controls = html("div", { class: "buttons end" }, this.#filter, buttons);
    const heading = html("div", { class: "bar" }, html("h2", { tabindex: -1 }, title), controls);
    this.element = html("section", { id, class: "card census" }, heading, this.#problem, this.#body);
  }

  /** @type {(draw: () => Promise<unknown>, signal: AbortSignal) => Promise<void>} Shows why it has failed. */
  async attempt(draw, signal) {
    try {
      await draw();
      fill(this.#problem);
    } catch (error) {
      if (signal.aborted) return;
      fill(this.#problem, problemView(error));
      this.#body.querySelector(":scope > .empty")?.remove();
    }
  }

  /** The focus stays at the control of the same name, or else in the card. */
  show(...content) {
    // A button that is replaced while it is pressed would lose its click.
    const fresh = html("div", {}, content);
    if (fresh.isEqualNode(this.#body)) return;

    const focused = this.#body.contains(document.activeElement) && document.activeElement;
    fill(this.#body, [...fresh.childNodes]);
    if (!focused || focused.isConnected) return;
    const same = [...this.#body.querySelectorAll("button")].find(({ ariaLabel }) => ariaLabel && ariaLabel === focused.ariaLabel);
    (same ?? this.element.querySelector("h2")).focus({ preventScroll: true });
  }

  /**
   * A table that shows its first rows, and has a filter if there are more.
   * @template T
   * @param {{columns: string[], items: T[], textOf: (item: T) => string, cellsOf: (item: T) => any[], none: string}} table
   */
  showTable({ columns, items, textOf, cellsOf, none }, ...below) {
    const showMore = () => {
      this.#rowsMax += MORE_ROWS;
      this.#drawRows();
    };
    this.#drawRows = () => {
      const found = items.filter((item) => folded(textOf(item)).includes(folded(this.#filter.value.trim())));
      const head = html("tr", {}, columns.map((name) => html("th", { scope: "col" }, name)));
      const rows = found.slice(0, this.#rowsMax).map((item) => html("tr", {}, cellsOf(item)));
      const table = html("table", {}, html("thead", {}, head), html("tbody", {}, rows));
      const left = found.length - rows.length;
      const more = html("button", { class: "small", "aria-label": "Show more", onclick: showMore }, `Show more (${number(left)} left)`);
      const empty = html("p", { class: "empty" }, items.length > 0 ? "Nothing matches." : none);
      this.show(rows.length > 0 ? table : empty, left > 0 && html("div", { class: "bar" }, more), below);
    };
    this.#filter.hidden = items.length <= FIRST_ROWS && !this.#filter.value;
    this.#drawRows();
  }
}

/** @type {(name: string, actions: Record<string, (() => unknown) | false>) => HTMLElement} The buttons of the row with a name. */
export function actionsCell(name, actions) {
  const button = ([verb, onclick]) => onclick && html("button", { class: "small", "aria-label": `${verb} ${name}`, onclick }, verb);
  return html("td", { class: "action" }, html("div", { class: "buttons" }, Object.entries(actions).map(button)));
}

/** @type {(name: string, attributes?: object) => HTMLInputElement} A field for a name, an IRI or a size. */
export function textInput(name, attributes = {}) {
  return html("input", { name, spellcheck: "false", autocapitalize: "off", autocomplete: "off", ...attributes });
}
