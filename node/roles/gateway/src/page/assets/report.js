// The results in a report of SHACL: of a validation, or of a write that the shapes have refused.

import { html } from "./dom.js";
import { parseTriples } from "./ntriples.js";
import { knownPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { tableView } from "./table.js";

const SH = "http://www.w3.org/ns/shacl#";
const COLUMNS = new Map([
  [`${SH}focusNode`, "node"],
  [`${SH}resultPath`, "path"],
  [`${SH}value`, "value"],
  [`${SH}resultMessage`, "problem"],
  [`${SH}resultSeverity`, "severity"],
]);

/** @param {Error & {report?: string}} error of a write */
export function refusalView(error) {
  if (!error.report) return problemView(error);
  const message = "The data would not conform to the shapes of the database, so nothing was changed.";
  return html("div", {}, problemView({ name: "Refused by the shapes", message }), resultsView(resultsOf(error.report)));
}

/** The details of a result follow it, and their problems begin with an arrow for each level. */
export function resultsOf(report) {
  const results = new Map();
  const parents = new Map();
  for (const { subject, predicate, object } of parseTriples(report)) {
    const column = COLUMNS.get(predicate.value);
    if (column) results.set(subject.value, { [column]: object, ...results.get(subject.value) });
    if (predicate.value === `${SH}detail`) parents.set(object.value, subject.value);
  }
  const arrows = (node) => (parents.has(node) ? `↳ ${arrows(parents.get(node))}` : "");
  const asDetail = (node, row) => {
    const problem = { ...row.problem, value: `${arrows(node)}${row.problem?.value}` };
    return { ...row, isDetail: true, problem };
  };
  return [...results].map(([node, row]) => (parents.has(node) ? asDetail(node, row) : row));
}

/** @param {import("./result.js").Row[]} rows */
export function resultsView(rows) {
  const result = { kind: "row", columns: [...COLUMNS.values()], rows };
  return rows.length > 0 && html("div", { class: "card" }, tableView(result, knownPrefixes(`PREFIX sh: <${SH}>`)));
}
