// The browse page: what the data says about one resource, and what refers to it.

import { byId, fill, html } from "./dom.js";
import { clip } from "./format.js";
import { graphView } from "./graph.js";
import { FACTS_MAX, factsQuery, iriRef, neighbours } from "./neighbours.js";
import { expand, knownPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { select } from "./result.js";
import { queryLink, resourceLink } from "./routes.js";
import { tableView } from "./table.js";
import { shortText, termView } from "./terms.js";
import { sampleVocabulary, vocabulary } from "./vocabulary.js";

const NAMING = /[/#](label|prefLabel|name|title)$/;
const USES_MAX = 100;

/** @returns {import("./main.js").Page} */
export function browsePage() {
  byId("look-up").addEventListener("submit", (event) => {
    event.preventDefault();
    location.hash = resourceLink(expand(byId("iri").value.trim()));
  });
  return async (parameters, left) => {
    const iri = parameters.get("iri") ?? "";
    byId("iri").value = iri;
    fill(byId("resource"), html("p", { class: "empty" }, "Loading…"));
    const view = await (iri ? resourceView(iri, left) : overview()).catch(problemView);
    if (!left.aborted) fill(byId("resource"), view);
  };
}

async function overview() {
  const error = await sampleVocabulary(vocabulary.predicates.size === 0);
  if (error) throw error;
  if (vocabulary.predicates.size === 0) {
    return html("p", { class: "empty" }, "There is no data yet. Load some: ", html("code", {}, "beam load FILE"));
  }
  const prefixes = knownPrefixes();
  const item = (value) => html("li", {}, termView({ type: "uri", value }, prefixes));
  const list = (title, iris) =>
    iris.size > 0 && section(title, null, html("ul", { class: "chips" }, [...iris].map(item)));
  return [
    html("header", {}, html("h1", {}, "Browse"), html("p", { class: "muted" }, "From a sample of the data.")),
    list("Classes", vocabulary.classes),
    list("Predicates", vocabulary.predicates),
  ];
}

async function resourceView(iri, signal) {
  const use = `?subject ${iriRef(iri)} ?object`;
  const [{ outgoing, incoming, links }, asPredicate, asGraph] = await Promise.all([
    neighbours(iri, signal),
    uses("As a predicate", ["subject", "object", "graph"], `{ ${use} } UNION { GRAPH ?graph { ${use} } }`, signal),
    uses("In this graph", ["s", "p", "o"], `GRAPH ${iriRef(iri)} { ?s ?p ?o }`, signal),
  ]);
  const sections = [
    facts("Properties", outgoing, factsQuery(iri, "outgoing")),
    facts("Referenced by", incoming, factsQuery(iri, "incoming")),
    asPredicate,
    asGraph,
  ].filter(Boolean);
  const outward = { href: iri, target: "_blank", rel: "noopener noreferrer" };
  const address = /^https?:\/\//i.test(iri) ? html("a", outward, `${iri} ↗`) : iri;
  const header = html("header", {}, html("h1", {}, title(iri, outgoing)), html("p", { class: "muted" }, address));
  if (sections.length === 0) return [header, html("p", { class: "empty" }, "No fact mentions this resource.")];
  const graph = links.length > 0 && section("Neighbours", null, graphView(links, iri));
  return [header, html("div", { class: "columns" }, html("div", { class: "stack" }, sections), graph)];
}

/** Its label, in the reader's language if there is one. */
function title(iri, outgoing) {
  const labels = outgoing.filter(({ predicate }) => NAMING.test(predicate.value)).map(({ other }) => other);
  const primary = (tag = "") => tag.split("-")[0];
  const inLanguage = (tag) => labels.find((label) => primary(label["xml:lang"]) === primary(tag));
  const label = [...navigator.languages, "", "en"].map(inLanguage).find(Boolean) ?? labels[0];
  return clip(shortText(label ?? { type: "uri", value: iri }), 200);
}

function facts(title, rows, query) {
  if (rows.length === 0) return null;
  const prefixes = knownPrefixes();
  const value = ({ other, graph }) =>
    html(
      "li",
      {},
      termView(other, prefixes),
      graph && html("small", { class: "tag" }, "in ", termView(graph, prefixes)),
    );
  const shown = rows.slice(0, FACTS_MAX).sort((a, b) => shortText(a.other).localeCompare(shortText(b.other)));
  const entries = [...new Set(shown.map(({ predicate }) => predicate.value))].sort().map((iri) => {
    const values = shown.filter(({ predicate }) => predicate.value === iri).map(value);
    return [html("dt", {}, termView({ type: "uri", value: iri }, prefixes)), html("dd", {}, html("ul", {}, values))];
  });
  return section(capped(title, rows, FACTS_MAX), query, html("dl", { class: "facts" }, entries));
}

async function uses(title, variables, pattern, signal) {
  const query = `SELECT ?${variables.join(" ?")}\nWHERE {\n  ${pattern}\n}`;
  const [rows] = await Promise.all([select(`${query}\nLIMIT ${USES_MAX + 1}`, signal), sampleVocabulary()]);
  if (rows.length === 0) return null;
  const columns = variables.filter((column) => rows.some((row) => row[column]));
  const table = tableView({ kind: "row", columns, rows: rows.slice(0, USES_MAX) }, knownPrefixes());
  return section(capped(title, rows, USES_MAX), query, table);
}

function capped(title, rows, max) {
  return rows.length > max ? `${title} (the first ${max})` : title;
}

function section(title, query, body) {
  const link = query && html("a", { class: "end", href: queryLink(query) }, "Open as query");
  return html("section", { class: "card" }, html("div", { class: "bar" }, html("h2", {}, title), link), body);
}
