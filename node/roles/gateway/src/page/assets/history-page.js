// The history page: the transactions that have changed facts, newest first. A load is one row.

import { changes } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { count } from "./format.js";
import { transactions } from "./gateway.js";
import { drawFilter, isFiltered, readFilter, startFilter } from "./history-filter.js";
import { problemView } from "./problem.js";
import { transactionView } from "./transaction.js";

/** @typedef {import("./history-filter.js").Filter} Filter */

const TRANSACTIONS_PER_REQUEST = 50;

/** Ends the requests of a list that another one replaces. */
let listing = new AbortController();

/** @returns {import("./main.js").Page} */
export function historyPage() {
  startFilter();
  return (parameters, left) => {
    const filter = readFilter(parameters);
    drawFilter(filter);
    fill(byId("transactions"));
    byId("history-list").hidden = true;
    const reload = () => list(filter, undefined, left);
    for (const type of ["data", "language"]) changes.addEventListener(type, reload, { signal: left });
    reload();
  };
}

/**
 * Appends the rows of a later page. Without a page, it replaces the list by the newest ones.
 * @type {(filter: Filter, page: string | undefined, left: AbortSignal) => Promise<void>}
 */
async function list(filter, page, left) {
  listing.abort();
  listing = new AbortController();
  const signal = AbortSignal.any([left, listing.signal]);
  fill(byId("history-problem"));
  fill(byId("history-status"), "Loading…");
  if (!page) fill(byId("history-more"));
  try {
    const answer = await transactions({ ...filter, page, limit: TRANSACTIONS_PER_REQUEST }, signal);
    const items = answer.rows.map((row) => transactionView(row, filter, left));
    if (page) append(items);
    else replace(items);
    drawEnd(answer.next_page, filter, left);
  } catch (error) {
    if (signal.aborted) return;
    fill(byId("history-status"));
    fill(byId("history-problem"), problemView(error));
  }
}

/** The button Older may go away, so the focus moves to what it has loaded. */
function append(items) {
  byId("transactions").append(...items);
  items[0]?.querySelector("summary").focus();
}

/** Open transactions stay open. If the list had the focus, as after a revert, its first transaction gets it. */
function replace(items) {
  const element = byId("transactions");
  const hadFocus = element.contains(document.activeElement);
  const open = element.querySelectorAll(":scope > li > details[open]");
  const opened = new Set([...open].map(({ dataset }) => dataset.version));
  fill(element, items);
  for (const details of element.querySelectorAll("details")) details.open = opened.has(details.dataset.version);
  if (hadFocus) element.querySelector("summary")?.focus();
}

function drawEnd(nextPage, filter, left) {
  const listed = byId("transactions").childElementCount;
  byId("history-list").hidden = listed === 0;
  fill(byId("history-status"), listed > 0 ? listedText(listed, nextPage) : emptyView(filter));
  fill(byId("history-more"), nextPage && html("button", { onclick: () => list(filter, nextPage, left) }, "Older"));
}

function listedText(listed, hasMore) {
  const loads = byId("transactions").querySelectorAll(":scope > li > .load").length;
  const others = listed - loads;
  const sizes = [others > 0 && count(others, "transaction"), loads > 0 && count(loads, "load")];
  const size = sizes.filter(Boolean).join(" and ");
  return hasMore ? `The newest ${size}.` : `${size}. The history has no older ones.`;
}

function emptyView(filter) {
  const facts = isFiltered(filter) ? "facts that match this filter" : "any facts";
  return html("p", { class: "card empty" }, `No transaction in the history has changed ${facts}.`);
}
