// A result as a table, a page at a time, sortable by each column.

import { cellView } from "./blank-view.js";
import { assign, fill, html } from "./dom.js";
import { number } from "./format.js";
import { loadLabelsOf } from "./labels.js";
import { displayName, numberOf, shortText, timeOf } from "./terms.js";

const PAGE_ROWS = 100;
/** More resources are sorted by their IRIs: reading all of their labels would take long. */
const SORTED_LABELS_MAX = 5000;
const collator = new Intl.Collator();

/** @type {(result: import("./result.js").Result, prefixes: import("./prefixes.js").Prefixes) => HTMLElement} */
export function tableView({ columns, rows }, prefixes) {
  if (rows.length === 0) return html("p", { class: "empty" }, "Nothing matches.");
  let ordered = rows;
  let first = 0;
  const heads = columns.map((column, i) =>
    html("th", { scope: "col" }, html("button", { onclick: () => sort(i) }, column)),
  );
  const body = html("tbody");
  const head = html("thead", {}, html("tr", {}, html("th", { class: "ordinal", scope: "col" }, "#"), heads));
  const frame = html("div", { class: "rows" }, html("table", {}, head, body));
  const range = html("span", { class: "muted", role: "status" });
  const previous = html("button", { class: "end", onclick: () => show(first - PAGE_ROWS) }, "Previous");
  const next = html("button", { name: "next", onclick: () => show(first + PAGE_ROWS) }, "Next");

  function show(from) {
    first = from;
    const page = ordered.slice(first, first + PAGE_ROWS);
    fill(body, page.map(rowView));
    fill(range, `${number(first + 1)} to ${number(first + page.length)} of ${number(rows.length)}`);
    previous.disabled = first === 0;
    next.disabled = first + PAGE_ROWS >= rows.length;
    frame.scrollTop = 0;
  }

  function rowView(row, i) {
    const cells = columns.map((column) => html("td", {}, cellView(row[column], prefixes)));
    return html("tr", {}, html("th", { class: "ordinal", scope: "row" }, number(first + i + 1)), cells);
  }

  async function sort(index) {
    const order = heads[index].getAttribute("aria-sort") === "ascending" ? "descending" : "ascending";
    heads.forEach((head, i) => assign(head, { "aria-sort": i === index && order }));
    const terms = rows.map((row) => row[columns[index]]);
    const isByLabel = new Set(terms.map((term) => term?.value)).size <= SORTED_LABELS_MAX;
    if (isByLabel) await loadLabelsOf(terms);
    if (heads[index].getAttribute("aria-sort") !== order) return;
    ordered = sorted(rows, columns[index], isByLabel ? displayName : shortText);
    if (order === "descending") ordered.reverse();
    show(0);
  }

  show(0);
  return html("div", {}, frame, rows.length > PAGE_ROWS && html("div", { class: "bar" }, range, previous, next));
}

/** Numbers and times by value, then the rest by text. */
function sorted(rows, column, textOf) {
  const keyed = rows.map((row) => {
    const term = row[column];
    return { row, value: numberOf(term) ?? timeOf(term) ?? Number.MAX_VALUE, text: term ? textOf(term) : "" };
  });
  return keyed.sort((a, b) => a.value - b.value || collator.compare(a.text, b.text)).map(({ row }) => row);
}
