// One transaction of the history: a line that opens to its difference and to what can be done with it.

import { mayWrite } from "./database.js";
import { differenceView } from "./difference.js";
import { html } from "./dom.js";
import { moment, number } from "./format.js";
import { DEFAULT_GRAPH, mayRevert } from "./history-filter.js";
import { offerRevert } from "./revert.js";
import { queryLink } from "./routes.js";
import { iriRef, isIri } from "./syntax.js";

/**
 * @typedef {object} Transaction As `api/history` returns it. The counts are those of the filtered facts.
 * @property {string} version
 * @property {string | null} time
 * @property {string | null} client
 * @property {string | null} user
 * @property {number} inserted
 * @property {number} deleted
 */

/** @type {(transaction: Transaction, filter: import("./history-filter.js").Filter, left: AbortSignal) => HTMLElement} */
export function transactionView(transaction, filter, left) {
  const span = { after: versionBefore(transaction.version), until: transaction.version, ...filter };
  const details = html("details", { "data-version": transaction.version }, summaryView(transaction));
  // The first toggle opens it.
  const load = () => details.append(actionsView(span, left), differenceView(span, transaction, left));
  details.addEventListener("toggle", load, { once: true });
  return html("li", {}, details);
}

function versionBefore(version) {
  const [epoch, index] = version.split(".");
  return `${epoch}.${BigInt(index) - 1n}`;
}

function summaryView({ version, time, client, user, inserted, deleted }) {
  const unseen = (text) => html("span", { class: "unseen" }, text);
  const unknown = (what) => html("span", { class: "muted" }, `unknown ${what}`);
  const counted = (facts, sign, verb) =>
    html(
      "span",
      { class: `count ${facts > 0 ? verb : "muted"}` },
      facts > 0 && sign,
      number(facts),
      unseen(` ${verb}`),
    );
  return html(
    "summary",
    {},
    html("strong", { class: "version" }, unseen("Version "), version),
    time ? html("time", { datetime: time, title: time }, moment(Date.parse(time))) : unknown("time"),
    html("span", { class: "writer" }, client ? [user && `${user} via `, client] : unknown("writer")),
    counted(inserted, "+", "inserted"),
    counted(deleted, "−", "deleted"),
  );
}

function actionsView(span, left) {
  const link = html("a", { href: queryBefore(span) }, `Query the database before it (version ${span.after})`);
  return html("div", { class: "bar" }, link, mayWrite() && revertView(span, left));
}

/** A query cannot name a blank node, so it reads more than such a filter. */
function queryBefore({ after, graph = "", subject = "" }) {
  const triple = `${isIri(subject) ? iriRef(subject) : "?subject"} ?predicate ?object`;
  const isDefault = graph === DEFAULT_GRAPH;
  const pattern = isIri(graph) && !isDefault ? `GRAPH ${iriRef(graph)} { ${triple} }` : triple;
  return queryLink(`SELECT *\nWHERE {\n  ${pattern}\n}\nLIMIT 100`, after, !isDefault);
}

function revertView(span, left) {
  if (!mayRevert(span)) {
    return html("span", { class: "muted end" }, "To revert, filter by a graph that this token may write.");
  }
  const button = { class: "end revert", "aria-label": `Revert ${span.until}`, onclick: () => offerRevert(span, left) };
  return html("button", button, "Revert…");
}
