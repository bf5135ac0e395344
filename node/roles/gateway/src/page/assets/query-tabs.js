// The tabs of the editor. Their texts last as long as the browser's tab does, and their results until a reload.

import { ofDatabase } from "./address.js";
import { byId, fill, html } from "./dom.js";
import { clip } from "./format.js";
import { stored } from "./storage.js";

/**
 * @typedef {object} Tab
 * @property {number} number names a tab that has no title
 * @property {string} text
 * @property {import("./saved.js").Saved} [saved] the query of the database that it has opened or saved
 * @property {unknown} [state] that of the editor, while another tab is open
 */

const TITLE_CHARACTERS_MAX = 32;

export class QueryTabs {
  /** @type {Tab[]} */
  all;
  /** @type {Tab} */
  current;
  #kept;
  #editor;
  #listeners;

  /**
   * @param {import("./editor.js").Editor} editor
   * @param {string} firstText
   * @param {{onSelect: () => void, onClose: (tab: Tab) => void}} listeners
   */
  constructor(editor, firstText, listeners) {
    this.#editor = editor;
    this.#listeners = listeners;
    this.#kept = stored("sessionStorage", ofDatabase("tabs"), { all: [{ number: 1, text: firstText }], selected: 0 });
    const { all, selected } = this.#kept.get();
    this.all = all;
    this.current = all[selected];

    byId("query-tabs").addEventListener("keydown", (event) => this.#key(event));
    byId("new-tab").addEventListener("click", () => {
      this.add("");
      editor.focus();
    });
  }

  /** @type {(text: string, saved?: import("./saved.js").Saved) => void} */
  add(text, saved = undefined) {
    const number = Math.max(0, ...this.all.map((tab) => tab.number)) + 1;
    this.all.push({ number, text, saved });
    this.select(this.all.at(-1));
  }

  /** @param {Tab} tab */
  select(tab) {
    if (tab !== this.current) this.current.state = this.#editor.state;
    this.current = tab;
    this.#editor.open(tab.state ?? tab.text);
    this.#listeners.onSelect();
  }

  /** @param {Partial<Tab>} change of the current tab */
  update(change) {
    Object.assign(this.current, change);
    const all = this.all.map(({ number, text, saved }) => ({ number, text, saved }));
    this.#kept.set({ all, selected: this.all.indexOf(this.current) });
    this.#draw();
  }

  #close(tab) {
    const index = this.all.indexOf(tab);
    this.all.splice(index, 1);
    this.#listeners.onClose(tab);
    if (this.all.length === 0) this.add("");
    else if (tab === this.current) this.select(this.all[Math.min(index, this.all.length - 1)]);
    else this.update({});
  }

  #key(event) {
    const index = this.all.indexOf(this.current);
    const next = { ArrowLeft: index - 1, ArrowRight: (index + 1) % this.all.length, Home: 0, End: -1 }[event.key];
    if (event.altKey || (next === undefined && event.key !== "Delete")) return;
    event.preventDefault();
    if (next === undefined) this.#close(this.current);
    else if (this.all.at(next) !== this.current) this.select(this.all.at(next));
    byId("query-tabs").querySelector('[aria-selected="true"]').focus();
  }

  #draw() {
    const list = byId("query-tabs");
    fill(list, this.all.map((tab) => this.#tabView(tab)));
    const { offsetLeft, offsetWidth } = list.children[this.all.indexOf(this.current)];
    list.scrollLeft = Math.min(offsetLeft, Math.max(list.scrollLeft, offsetLeft + offsetWidth - list.clientWidth));
  }

  #tabView(tab) {
    const isCurrent = tab === this.current;
    const title = titleOf(tab);
    const onclick = () => {
      if (!isCurrent) this.select(tab);
      this.#editor.focus();
    };
    const state = { role: "tab", "aria-selected": String(isCurrent), "aria-controls": "editor", tabindex: isCurrent ? 0 : -1 };
    const isChanged = tab.saved && tab.saved.text !== tab.text;
    const name = [html("bdi", {}, clip(title, TITLE_CHARACTERS_MAX)), isChanged && html("span", { title: "Not saved" }, " •")];
    // The key Delete closes a tab, so the keyboard needs no second button.
    const close = () => {
      this.#close(tab);
      this.#editor.focus();
    };
    const closing = { class: "close", tabindex: -1, "aria-hidden": "true", title: "Close", onclick: close };
    return html(
      "div",
      { role: "presentation" },
      html("button", { ...state, title, "aria-keyshortcuts": "Delete", onclick }, name),
      html("button", closing, "×"),
    );
  }
}

/** @type {(text: string) => string | undefined} The comment in the first line. */
export function firstComment(text) {
  return /^\s*#+\s*(\S.*)/.exec(text.replace(/^(\s*PREFIX\s+\S*\s*<[^>]*>)+/i, ""))?.[1].trim();
}

function titleOf({ saved, text, number }) {
  return saved?.title ?? firstComment(text) ?? `Query ${number}`;
}
