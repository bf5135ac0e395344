// The recent queries and updates, kept in this browser for each database. The database's own history is in
// `history-page.js`.

import { ofDatabase } from "./address.js";
import { byId, fill, html } from "./dom.js";
import { clip, moment } from "./format.js";
import { operation } from "./lexer.js";
import { queryLink } from "./routes.js";
import { stored } from "./storage.js";

/** Together well within the 5 MB that browsers store for a site. */
const ENTRIES_MAX = 50;
const CHARACTERS_MAX = 30_000;

/** @typedef {{text: string, at: string, timeMs: number}} Entry */

const entries = stored("localStorage", ofDatabase("history"), /** @type {Entry[]} */ ([]));

export function startHistory() {
  byId("clear-recent").addEventListener("click", () => {
    entries.set([]);
    draw();
  });
  addEventListener("storage", draw);
  draw();
}

/** @type {(text: string, at?: string, union?: boolean) => void} */
export function remember(text, at = "latest", union = undefined) {
  if (!text.trim() || text.length > CHARACTERS_MAX) return;
  const others = entries.get().filter((entry) => entry.text !== text);
  entries.set([{ text, at, union, timeMs: Date.now() }, ...others].slice(0, ENTRIES_MAX));
  draw();
}

function draw() {
  const items = entries.get().map(({ text, at, union, timeMs }) => {
    const gist = html("code", {}, clip(text.slice(operation(text)?.start).replace(/\s+/g, " "), 120));
    return html("li", {}, html("a", { href: queryLink(text, at, union) }, gist, html("small", {}, moment(timeMs))));
  });
  fill(byId("recent-queries"), items.length > 0 ? items : html("li", { class: "muted" }, "Nothing has run yet."));
  byId("clear-recent").hidden = items.length === 0;
}
