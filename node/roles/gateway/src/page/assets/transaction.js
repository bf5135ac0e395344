// One transaction or load of the history: a line that opens to its difference and to what can be done with it.

import { mayWrite } from "./database.js";
import { differenceView } from "./difference.js";
import { fill, html } from "./dom.js";
import { count, moment, number } from "./format.js";
import { transactions } from "./gateway.js";
import { DEFAULT_GRAPH, mayRevert } from "./history-filter.js";
import { problemView } from "./problem.js";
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
 * @property {Load | null} [load] With a load, the version is that of its last transaction, and the counts are of all.
 */

/**
 * @typedef {object} Load
 * @property {string} id
 * @property {string} first_version
 * @property {number} transactions
 * @property {string[]} files the first ones
 * @property {number} file_count
 * @property {boolean} exact If false, the inserted facts include those that existed already.
 */

const TRANSACTIONS_PER_REQUEST = 50;

/** @type {(transaction: Transaction, filter: import("./history-filter.js").Filter, left: AbortSignal) => HTMLElement} */
export function transactionView(transaction, filter, left) {
  const { version, load } = transaction;
  const before = versionBefore(load?.first_version ?? version);
  const span = { ...(load ? { load: load.id } : { after: before, until: version }), ...filter };
  const attributes = { "data-version": load?.id ?? version, class: load ? "load" : false };
  const details = html("details", attributes, summaryView(transaction));
  const open = () => {
    details.append(actionsView(span, before, left), differenceView(span, transaction, left));
    if (load?.transactions > 1) details.append(partsView({ ...filter, since: before }, transaction, filter, left));
  };
  // The first toggle opens it.
  details.addEventListener("toggle", open, { once: true });
  return html("li", {}, details);
}

/** The single transactions from the first of a load to its last, on request. */
function partsView(range, { version, load }, filter, left) {
  const list = html("ol", { class: "parts" });
  const bar = html("div", { class: "bar", role: "status" });
  const button = (text, until) => html("button", { class: "small", onclick: () => more(until) }, text);

  async function more(until) {
    fill(bar, "Loading…");
    try {
      const answer = await transactions({ ...range, until, limit: TRANSACTIONS_PER_REQUEST }, left);
      const items = answer.transactions.map((transaction) => transactionView(transaction, filter, left));
      list.append(...items);
      items[0]?.querySelector("summary").focus();
      const note = `These are all transactions from ${load.first_version} to ${version}, also those of other writers.`;
      fill(bar, html("span", { class: "muted" }, note), answer.more_until && button("Older", answer.more_until));
    } catch (error) {
      if (!left.aborted) fill(bar, problemView(error), button("Try again", until));
    }
  }

  fill(bar, button(`Show its ${count(load.transactions, "transaction")}`, version));
  return html("div", { class: "load-parts" }, list, bar);
}

function versionBefore(version) {
  const [epoch, index] = version.split(".");
  return `${epoch}.${BigInt(index) - 1n}`;
}

function summaryView({ version, time, client, user, inserted, deleted, load }) {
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
    html("strong", { class: "version" }, load ? "Load" : [unseen("Version "), version]),
    time ? html("time", { datetime: time, title: time }, moment(Date.parse(time))) : unknown("time"),
    html("span", { class: "writer" }, client ? [user && `${user} via `, client] : unknown("writer")),
    counted(inserted, load?.exact === false ? "≤ +" : "+", "inserted"),
    counted(deleted, "−", "deleted"),
    load && html("span", { class: "files" }, filesText(load), " ", html("small", { class: "muted" }, load.id)),
  );
}

function filesText({ files, file_count: all }) {
  return files.join(", ") + (all > files.length ? ` and ${number(all - files.length)} more` : "");
}

function actionsView(span, before, left) {
  const link = html("a", { href: queryBefore(before, span) }, `Query the database before it (version ${before})`);
  return html("div", { class: "bar" }, link, mayWrite() && revertView(span, left));
}

/** A query cannot name a blank node, so it reads more than such a filter. */
function queryBefore(after, { graph = "", subject = "" }) {
  const triple = `${isIri(subject) ? iriRef(subject) : "?subject"} ?predicate ?object`;
  const isDefault = graph === DEFAULT_GRAPH;
  const pattern = isIri(graph) && !isDefault ? `GRAPH ${iriRef(graph)} { ${triple} }` : triple;
  return queryLink(`SELECT *\nWHERE {\n  ${pattern}\n}\nLIMIT 100`, after, !isDefault);
}

function revertView(span, left) {
  if (!mayRevert(span)) {
    return html("span", { class: "muted end" }, "To revert, filter by a graph that this token may write.");
  }
  const label = `Revert ${span.load ?? span.until}`;
  const button = { class: "end revert", "aria-label": label, onclick: () => offerRevert(span, left) };
  return html("button", button, "Revert…");
}
