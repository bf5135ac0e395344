// The plan of a query as a tree, with the rows and the time of each operator.

import { fill, html } from "./dom.js";
import { bytes, count, duration, number } from "./format.js";
import { plan } from "./gateway.js";
import { labelOf, loadLabels } from "./labels.js";
import { tokens } from "./lexer.js";
import { knownPrefixes, prefixedName } from "./prefixes.js";
import { problemView } from "./problem.js";
import { resourceLink } from "./routes.js";

const OPERATORS_MAX = 1000;
/** Deeper operators are not indented further, so that their text keeps some room. */
const DEPTH_MAX = 16;

/**
 * @param {import("./gateway.js").Request} request
 * @param {boolean} analyze runs the query to measure it
 * @param {AbortSignal} signal
 */
export function planView(request, analyze, signal) {
  const view = html("div", { class: "plan" });

  async function load(measures) {
    const attempt = new AbortController();
    const cancel = html("button", { class: "small", onclick: () => attempt.abort() }, "Cancel");
    fill(view, html("p", { class: "empty" }, measures ? "Running the query to measure it… " : "Planning… ", cancel));
    const again = (text) => html("button", { class: "end", name: "measure", onclick: () => load(true) }, text);
    try {
      const { operators, confined } = await plan(request, measures, AbortSignal.any([signal, attempt.signal]));
      const shown = operators.slice(0, OPERATORS_MAX);
      await loadLabels(shown.flatMap(({ label }) => [...tokens(label)].map(iriOf).filter(Boolean)));
      const measured = confined
        ? `The query returned ${count(operators[0].rows, "row")} in ${duration(operators[0].time_ms)}.`
        : "A time includes that of the operators below it.";
      const note = measures ? measured : "Estimates: the query has not run.";
      const omitted = operators.length > shown.length && ` The first ${number(OPERATORS_MAX)} operators are shown.`;
      const heading = [html("span", { class: "muted" }, note, omitted), again(measures ? "Measure again" : "Measure")];
      const table = tree(shown, measures && !confined, knownPrefixes(request.text));
      fill(view, html("div", { class: "bar" }, heading), table);
    } catch (error) {
      fill(view, attempt.signal.aborted ? html("div", { class: "bar" }, again("Measure")) : problemView(error));
    }
  }

  load(analyze);
  return view;
}

function tree(operators, isMeasured, prefixes) {
  const slowestMs = Math.max(...operators.map(({ time_ms }) => time_ms));
  const row = (operator, i) => {
    const { estimate, rows, time_ms } = operator;
    const share = html("div", { class: "share" });
    share.style.width = `${(100 * time_ms) / (slowestMs || 1)}%`;
    const measured = [cell(number(rows)), cell(duration(time_ms)), html("td", { class: "time" }, share)];
    const name = html("td", {}, html("div", { class: "operator" }, branches(operators, i), text(operator, prefixes)));
    return html(
      "tr",
      { "aria-level": operator.depth + 1 },
      name,
      cell(estimate === null ? "–" : number(estimate)),
      isMeasured && measured,
    );
  };
  const titles = isMeasured ? ["Estimate", "Rows", "Time", ""] : ["Estimate"];
  const head = html(
    "tr",
    {},
    html("th", {}, "Operator"),
    titles.map((title) => html("th", { class: "count" }, title)),
  );
  return html(
    "div",
    { class: "rows" },
    html("table", {}, html("thead", {}, head), html("tbody", {}, operators.map(row))),
  );
}

function cell(content) {
  return html("td", { class: "count" }, content);
}

/** The lines before an operator. The line of a level goes on if another operator of that level follows. */
function branches(operators, index) {
  const { depth } = operators[index];
  return Array.from({ length: Math.min(depth, DEPTH_MAX) }, (_, i) => {
    const level = i + 1;
    const goesOn = operators.find((other, j) => j > index && other.depth <= level)?.depth === level;
    return html("span", { class: `branch${goesOn ? " goes-on" : ""}${level === depth ? " own" : ""}` });
  });
}

function text({ label, views }, prefixes) {
  const part = (token) => {
    const iri = iriOf(token);
    if (!iri) return html("span", { class: token.kind }, token.text);
    const link = html("a", { href: resourceLink(iri), title: iri }, prefixedName(iri, prefixes) ?? token.text);
    return [link, labelOf(iri) && html("small", {}, " (", html("bdi", {}, labelOf(iri).value), ")")];
  };
  const traffic = ({ view, datacenter, calls, hedges, bytes: size }) =>
    html(
      "small",
      { class: "calls" },
      `${view} in ${datacenter}: ${count(calls, "call")}, ${hedges} hedged, ${bytes(size)}`,
    );
  return html("div", {}, html("code", {}, [...tokens(label)].map(part)), views.map(traffic));
}

function iriOf({ kind, text }) {
  return kind === "iri" ? text.slice(1, -1) : null;
}
