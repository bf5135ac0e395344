// A card for each datacenter: its nodes and, in `beam dev`, the button that takes it away.

import { assign, fill, html, refresh } from "./dom.js";
import { control } from "./gateway.js";
import { problemView } from "./problem.js";
import { setTraffic } from "./traffic.js";

/** @typedef {import("./cluster.js").Datacenter} Datacenter */

/** How long a button waits for the activity to confirm its action. Another user may have undone it meanwhile. */
const CONFIRMATION_MS = 3000;

export class Datacenters {
  /** @type {Card[]} They outlive a redraw, so that their buttons keep the focus. */
  #cards = [];
  #parent;
  #hasControls;

  /**
   * @param {HTMLElement} parent
   * @param {boolean} hasControls
   */
  constructor(parent, hasControls) {
    this.#parent = parent;
    this.#hasControls = hasControls;
  }

  /** @param {Datacenter[]} datacenters */
  draw(datacenters) {
    const names = (list) => list.map(({ name }) => name).join();
    if (names(datacenters) !== names(this.#cards)) {
      this.#cards = datacenters.map(({ name }) => new Card(name, this.#hasControls));
      fill(
        this.#parent,
        this.#cards.map(({ element }) => element),
      );
    }
    datacenters.forEach((datacenter, i) => this.#cards[i].draw(datacenter));
  }

  /** @param {string} name */
  bringBack(name) {
    this.#cards.find((card) => card.name === name).bringBack();
  }
}

class Card {
  #badge = html("span", { class: "badge" });
  #button = html("button", { class: "end", onclick: () => this.#toggle() });
  #rows = html("tbody");
  #problem = html("div");
  #isStopped = false;
  /** @type {{stops: boolean, untilMs: number} | null} */
  #pending = null;

  constructor(name, hasControls) {
    this.name = name;
    const heading = html("div", { class: "heading" }, html("h2", {}, name), this.#badge, hasControls && this.#button);
    const table = html("table", { "aria-label": `Nodes of ${name}` }, this.#rows);
    this.element = html("section", { class: "card datacenter", "data-name": name }, heading, this.#problem, table);
  }

  /** @param {Datacenter} datacenter */
  draw({ state, leads, isStopped, rows }) {
    this.#isStopped = isStopped;
    const { stops, untilMs = Infinity } = this.#pending ?? {};
    if (untilMs < Infinity && (stops === isStopped || Date.now() > untilMs)) this.#pending = null;
    assign(this.element, { "data-state": state, "data-leads": leads });
    const condition = isStopped ? "stopped" : state;
    refresh(this.#badge, leads ? "leads" : condition);
    refresh(this.#rows, rows.map(rowView));
    this.#drawButton();
  }

  bringBack() {
    if (this.#isStopped) this.#toggle();
  }

  #drawButton() {
    let label = this.#isStopped ? "Bring back" : "Take away";
    if (this.#pending) label = this.#pending.stops ? "Stopping…" : "Starting…";
    refresh(this.#button, label);
    assign(this.#button, { "aria-label": `${label} ${this.name}`, "aria-disabled": Boolean(this.#pending) });
    this.#button.classList.toggle("primary", this.#isStopped);
  }

  async #toggle() {
    if (this.#pending) return;
    const stops = !this.#isStopped;
    this.#pending = { stops, untilMs: Infinity };
    this.#drawButton();
    fill(this.#problem);
    if (stops) setTraffic(true);
    try {
      await control(this.name, stops ? "stop" : "start");
      this.#pending.untilMs = Date.now() + CONFIRMATION_MS;
    } catch (error) {
      this.#pending = null;
      this.#drawButton();
      fill(this.#problem, problemView(error));
    }
  }
}

function rowView({ name, state, role, progress, note }) {
  return html(
    "tr",
    { "data-state": state, title: note },
    html("th", { scope: "row" }, name),
    html("td", { class: role === "leader" ? "leader" : "muted" }, role),
    html("td", {}, progress),
  );
}
