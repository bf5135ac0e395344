// The box at the top of every page. It finds resources by label while the user types, and opens IRIs and prefixed names.

import { assign, byId, fill, html } from "./dom.js";
import { labelOf, loadLabels } from "./labels.js";
import { sleep } from "./poll.js";
import { iriOf, knownPrefixes } from "./prefixes.js";
import { resourceLink, searchLink } from "./routes.js";
import { search } from "./search.js";
import { termView } from "./terms.js";

const SHOWN_MAX = 8;
const DELAY_MS = 200;

let searching = new AbortController();
/** @type {string[]} The IRIs in the list. */
let listed = [];
let selected = -1;

export function startSearchBox() {
  const input = byId("search");
  input.addEventListener("input", () => suggest(input.value.trim()));
  input.addEventListener("keydown", move);
  input.addEventListener("blur", close);
  // The focus stays in the box.
  byId("hits").addEventListener("mousedown", (event) => event.preventDefault());
  byId("look-up").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = input.value.trim();
    const iri = listed[selected] ?? iriOf(text);
    if (text) open(iri ? resourceLink(iri) : searchLink(text));
  });
  addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.target.matches("input, textarea, select, [contenteditable]")) return;
    event.preventDefault();
    input.select();
  });
}

/** @type {(hit: import("./search.js").Hit) => HTMLElement[]} A resource, and the label that matched if it is another. */
export function hitView({ iri, match }) {
  const prefixes = knownPrefixes();
  const isOther = match && match.value !== labelOf(iri)?.value;
  return [
    termView({ type: "uri", value: iri }, prefixes),
    isOther && html("span", { class: "muted match" }, termView(match, prefixes)),
  ];
}

async function suggest(text) {
  searching.abort();
  searching = new AbortController();
  const { signal } = searching;
  select(-1);
  if (!text || iriOf(text)) return close();
  await sleep(DELAY_MS);
  try {
    signal.throwIfAborted();
    if (listed.length === 0) show([], "Searching…");
    for await (const { hits } of search(text, signal)) {
      const best = hits.slice(0, SHOWN_MAX);
      await loadLabels(best.map(({ iri }) => iri));
      signal.throwIfAborted();
      if (hits.length === 0) show([], "No label has these words.");
      else show(best, hits.length > SHOWN_MAX && "Enter lists more.");
    }
  } catch (error) {
    if (!signal.aborted) show([], error.message);
  }
}

function show(hits, note) {
  const option = (hit, i) =>
    html("li", { id: `hit-${i}`, role: "option", onclick: () => open(resourceLink(hit.iri)) }, hitView(hit));
  const chosen = listed[selected];
  listed = hits.map(({ iri }) => iri);
  fill(byId("hits"), hits.map(option), note && html("li", { class: "muted", role: "status" }, note));
  byId("hits").hidden = false;
  byId("search").ariaExpanded = "true";
  select(listed.indexOf(chosen));
}

function move(event) {
  if (event.key === "Escape") close();
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step || listed.length === 0) return;
  event.preventDefault();
  select(Math.max(-1, Math.min(listed.length - 1, selected + step)));
}

function select(index) {
  selected = index;
  listed.forEach((_, i) => assign(byId(`hit-${i}`), { "aria-selected": String(i === index) }));
  assign(byId("search"), { "aria-activedescendant": index >= 0 && `hit-${index}` });
}

function open(link) {
  close();
  location.hash = link;
}

function close() {
  searching.abort();
  listed = [];
  select(-1);
  byId("hits").hidden = true;
  byId("search").ariaExpanded = "false";
}
