// Blank nodes in the place where they occur: a list as its items, an expression of OWL as a phrase, any other as its facts.
//
// A node beyond a limit, or within itself, stays a link to its own page.

import { DEPTH_MAX, ITEMS_MAX, RDF, describe, findUse, isBlank, listCell } from "./blank-nodes.js";
import { fill, html } from "./dom.js";
import { factsView } from "./facts.js";
import { loadLabelsOf } from "./labels.js";
import { phraseOf } from "./owl.js";
import { nameView, termView } from "./terms.js";

/**
 * @typedef {import("./terms.js").Term} Term
 * @typedef {import("./prefixes.js").Prefixes} Prefixes
 * @typedef {object} Place Where a node is drawn.
 * @property {import("./blank-nodes.js").Descriptions} descriptions
 * @property {Prefixes} prefixes
 * @property {string[]} around the labels of the blank nodes that it is in
 * @property {{nodes: number}} room how many more may be drawn. Nodes that share their parts could otherwise fill any page.
 */

const NODES_MAX = 200;

/**
 * As `nameView`, but a blank node turns into its facts once they are read.
 * @type {(term: Term, prefixes: Prefixes, around?: string[]) => HTMLElement | null}
 */
export function valueView(term, prefixes, around = []) {
  if (!isBlank(term)) return nameView(term, prefixes);
  return later(term, prefixes, async () => nodeView(term, await placeFor(term, prefixes, around)));
}

/** @type {typeof valueView} For the subject of a fact: a blank node is shown within the resource that it belongs to. */
export function useView(term, prefixes) {
  if (!isBlank(term)) return nameView(term, prefixes);
  return later(term, prefixes, async () => {
    const { top, owner, predicate } = (await findUse(term.value)).get(term.value);
    const place = await placeFor(top, prefixes, []);
    const role = owner && html("small", { class: "tag" }, nameView(predicate, prefixes));
    return [owner && html("div", { class: "owner" }, nameView(owner, prefixes), role), nodeView(top, place)];
  });
}

/** @type {typeof valueView} For the cell of a table: a blank node is a link, with a button that shows its facts. */
export function cellView(term, prefixes) {
  if (!isBlank(term)) return termView(term, prefixes);
  const facts = html("div");
  const toggle = () => {
    const opens = button.ariaExpanded === "false";
    button.ariaExpanded = String(opens);
    fill(facts, opens && valueView(term, prefixes));
  };
  const button = html("button", { class: "small", "aria-expanded": "false", onclick: toggle }, "Facts");
  return html("div", { class: "unfolding" }, termView(term, prefixes), " ", button, facts);
}

function later(term, prefixes, draw) {
  const view = html("div", { class: "blank", "aria-busy": "true" }, termView(term, prefixes));
  const fail = (error) => [termView(term, prefixes), note(`Its facts could not be read: ${error.message}`)];
  draw()
    .catch(fail)
    .then((content) => (fill(view, content).ariaBusy = "false"));
  return view;
}

/** The labels come first, so that the facts are sorted by them. */
async function placeFor(term, prefixes, around) {
  const descriptions = await describe(term.value);
  const own = descriptions.get(term.value) ?? [];
  await loadLabelsOf(own.flatMap(({ predicate, other }) => [predicate, other]));
  return { descriptions, prefixes, around, room: { nodes: NODES_MAX } };
}

/** @type {(term: Term, place: Place) => any} */
function nodeView(term, place) {
  const { descriptions, prefixes, around, room } = place;
  if (!isBlank(term)) return nameView(term, prefixes);
  const facts = descriptions.get(term.value);
  const link = (remark) => html("span", {}, termView(term, prefixes), note(remark));
  if (around.includes(term.value)) return link("(itself)");
  if (!facts || around.length >= DEPTH_MAX || room.nodes-- <= 0) return link("(open it to see its facts)");
  if (facts.length === 0) return link("(no facts)");

  const inside = { ...place, around: [...around, term.value] };
  if (listCell(facts)) return html("ol", { class: "items" }, itemViews(term, inside));
  const phrase = phraseOf(facts, (list) => wholeList(list, descriptions));
  if (phrase) return phraseView(phrase, inside);
  return factsView(facts, prefixes, ([{ other }]) => nodeView(other, inside));
}

function phraseView(phrase, place) {
  const partView = (part) => {
    if (typeof part === "string") return html("em", {}, part);
    const view = nodeView(part, place);
    return view.matches(".phrase") ? html("span", {}, "(", view, ")") : view;
  };
  return html(
    "span",
    { class: "phrase" },
    phrase.map((part, i) => [i > 0 && " ", partView(part)]),
  );
}

/** The first items of a list, and a button for the next ones. `seen` has the cells that are drawn. */
function itemViews(start, place, seen = new Set()) {
  const { items, rest } = walk(start, place.descriptions, seen);
  const views = items.map((item) => html("li", {}, nodeView(item, place)));
  if (isNil(rest)) return views;

  const last = html("li", { class: "rest" });
  const showMore = async ({ target }) => {
    target.disabled = true;
    try {
      const next = itemViews(rest, await placeFor(rest, place.prefixes, place.around), seen);
      last.replaceWith(...next);
      next[0].querySelector("a, button")?.focus({ preventScroll: true });
    } catch (error) {
      target.disabled = false;
      fill(last, target, note(error.message));
    }
  };
  const goesOn = isBlank(rest) && !seen.has(rest.value) && items.length > 0;
  if (goesOn) fill(last, html("button", { class: "small", onclick: showMore }, "Show more"));
  else fill(last, nameView(rest, place.prefixes), note(seen.has(rest.value) ? "(the list repeats)" : "(no list)"));
  return [...views, last];
}

/** The items of a list that ends properly within the limit, or null. */
function wholeList(list, descriptions) {
  const { items, rest } = walk(list, descriptions, new Set());
  return isNil(rest) && items.length > 0 ? items : null;
}

function walk(start, descriptions, seen) {
  const items = [];
  let rest = start;
  while (isBlank(rest) && !seen.has(rest.value) && items.length < ITEMS_MAX) {
    const cell = listCell(descriptions.get(rest.value));
    if (!cell) break;
    seen.add(rest.value);
    items.push(cell.first);
    rest = cell.rest;
  }
  return { items, rest };
}

function isNil(term) {
  return term.type === "uri" && term.value === `${RDF}nil`;
}

function note(text) {
  return html("small", { class: "tag" }, text);
}
