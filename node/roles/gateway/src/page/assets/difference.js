// Inserted and deleted facts as a table.

import { fill, html } from "./dom.js";
import { count, number } from "./format.js";
import { difference } from "./gateway.js";
import { parseTerm } from "./ntriples.js";
import { knownPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { nameView } from "./terms.js";

/**
 * Terms are N-Triples text. Only a conflict has a version: that of the transaction which made the change.
 * @typedef {object} Change
 * @property {"inserted" | "deleted"} change
 * @property {string} subject
 * @property {string} predicate
 * @property {string} object
 * @property {string | null} graph null for the default graph
 * @property {string} [version]
 */

const FACTS_AT_FIRST = 100;
/** The gateway returns no more. */
const FACTS_MAX = 1000;

/**
 * Loads the difference of a transaction into the element that it returns.
 * @param {import("./gateway.js").Span} span
 * @param {import("./transaction.js").Transaction} transaction
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function differenceView(span, { inserted, deleted }, signal) {
  const table = html("div");
  const status = html("div", { class: "bar muted", role: "status" });
  const view = html("div", { class: "difference", tabindex: -1 }, table, status);
  const button = (text, limit) => {
    const onclick = () => {
      // The button goes away, and the focus would go with it.
      view.focus({ preventScroll: true });
      load(limit);
    };
    return html("button", { class: "small", onclick }, text);
  };

  async function load(limit) {
    fill(status, "Loading…");
    try {
      const { changes, complete } = await difference({ ...span, limit }, signal);
      fill(table, changesView(changes, `The changes of ${span.load ?? span.until}`));
      const shown = `Only the first ${number(changes.length)} of ${count(inserted + deleted, "fact")} are shown.`;
      const hasMore = changes.length === limit && limit < FACTS_MAX;
      fill(status, !complete && [shown, hasMore && button(`Show up to ${number(FACTS_MAX)}`, FACTS_MAX)]);
    } catch (error) {
      if (!signal.aborted) fill(status, problemView(error), button("Try again", limit));
    }
  }

  load(FACTS_AT_FIRST);
  return view;
}

/** @type {(changes: Change[], name: string) => HTMLElement} */
export function changesView(changes, name) {
  const prefixes = knownPrefixes();
  const headings = ["Subject", "Predicate", "Object", "Graph", changes[0]?.version && "Version"].filter(Boolean);
  const head = html(
    "tr",
    {},
    html("th", { scope: "col" }, html("span", { class: "unseen" }, "Change")),
    headings.map((heading) => html("th", { scope: "col" }, heading)),
  );
  const rows = changes.map((change) => rowView(change, prefixes));
  const table = html("table", {}, html("thead", {}, head), html("tbody", {}, rows));
  return html("div", { class: "changes", role: "region", "aria-label": name, tabindex: 0 }, table);
}

function rowView({ change, subject, predicate, object, graph, version }, prefixes) {
  const term = (text) => nameView(parseTerm(text), prefixes);
  const sign = html("span", { role: "img", "aria-label": change, title: change }, change === "inserted" ? "+" : "−");
  return html(
    "tr",
    { "data-change": change },
    html("td", { class: `sign ${change}` }, sign),
    [subject, predicate, object].map((text) => html("td", {}, term(text))),
    html("td", { class: "in-graph" }, graph ? term(graph) : html("span", { class: "muted" }, "default graph")),
    version && html("td", { class: "at-version" }, version),
  );
}
