// The browse page: what the data says about one resource and what refers to it, or the resources that a search finds.

import { copy } from "./clipboard.js";
import { changes, info } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { downloadGraph } from "./download.js";
import { count, number } from "./format.js";
import { graphView } from "./graph.js";
import { NAMES, loadLabels, loadLabelsOf } from "./labels.js";
import { languageRank } from "./language.js";
import { FACTS_MAX, factsPattern, neighbours } from "./neighbours.js";
import { knownPrefixes, prefixedName } from "./prefixes.js";
import { problemView } from "./problem.js";
import { select } from "./result.js";
import { historyLink, queryLink } from "./routes.js";
import { hitView } from "./search-box.js";
import { search } from "./search.js";
import { iriRef } from "./syntax.js";
import { tableView } from "./table.js";
import { displayName, nameView, termKey } from "./terms.js";
import { TYPE } from "./vocabulary.js";

const USES_MAX = 100;
/** Of one predicate, until the user asks for all. */
const VALUES_MAX = 12;

/** @returns {import("./main.js").Page} */
export function browsePage() {
  return (parameters, left) => {
    const iri = parameters.get("iri");
    const words = parameters.get("search")?.trim();
    if (!iri && !words) return location.replace("#/data");
    byId("search").value = words ?? "";
    const show = (view) => left.aborted || fill(byId("resource"), view);
    const load = () => (iri ? resourceView(iri, left).then(show) : showHits(words, left, show));
    const loadOrFail = () => load().catch((error) => show(problemView(error)));
    for (const type of ["data", "language"]) changes.addEventListener(type, loadOrFail, { signal: left });
    show(html("p", { class: "empty" }, iri ? "Loading…" : "Searching…"));
    loadOrFail();
  };
}

async function showHits(words, signal, show) {
  for await (const { hits, hasMore } of search(words, signal)) {
    await loadLabels(hits.map(({ iri }) => iri));
    const size = `${count(hits.length, "resource")}${hasMore ? " of more. Add a word to find others." : "."}`;
    const header = html(
      "header",
      {},
      html("h1", {}, "Search for ", html("bdi", {}, words)),
      html("p", { class: "muted" }, size),
    );
    const list = html(
      "ul",
      { class: "card found" },
      hits.map((hit) => html("li", {}, hitView(hit))),
    );
    show([header, hits.length > 0 ? list : html("p", { class: "empty" }, "No label has these words.")]);
  }
}

async function resourceView(iri, signal) {
  const name = iriRef(iri);
  const graphActions = [
    html("a", { href: historyLink({ graph: iri }) }, "History of the graph"),
    html("button", { class: "small", onclick: () => downloadGraph(iri) }, "Download"),
  ];
  const [{ outgoing, incoming, links }, asPredicate, asGraph] = await Promise.all([
    neighbours(iri, signal),
    uses("As a predicate", ["subject", "object"], `?subject ${name} ?object`, signal),
    uses(
      "In this graph",
      ["subject", "predicate", "object"],
      `GRAPH ${name} { ?subject ?predicate ?object }`,
      signal,
      graphActions,
    ),
  ]);
  const rows = [...outgoing, ...incoming];
  const resource = { type: "uri", value: iri };
  await loadLabelsOf([resource, ...rows.flatMap(({ predicate, other, graph }) => [predicate, other, graph])]);
  const isOneGraph = new Set(rows.map(({ graph }) => graph?.value)).size === 1;
  const header = headerView(resource, isOneGraph && rows[0].graph, outgoing[0]?.graph);
  const sections = [
    facts("Properties", outgoing, factsPattern(iri, "outgoing"), !isOneGraph),
    facts("Referenced by", incoming, factsPattern(iri, "incoming"), !isOneGraph),
  ].filter(Boolean);
  if (sections.length === 0 && !asPredicate && !asGraph) {
    return [header, html("p", { class: "empty" }, "No fact mentions this resource.")];
  }
  const graph = links.length > 0 && section("Neighbours", null, graphView(links, iri));
  const columns = html("div", { class: "columns" }, html("div", { class: "stack" }, sections), graph);
  return [header, sections.length > 0 && columns, asPredicate, asGraph];
}

/**
 * @param {import("./terms.js").Term} resource
 * @param {import("./terms.js").Term | false} graph the named graph that has all of its facts
 * @param {import("./terms.js").Term} [firstGraph] the named graph of its first property
 */
function headerView(resource, graph, firstGraph) {
  const iri = resource.value;
  const prefixes = knownPrefixes();
  const outward = { href: iri, target: "_blank", rel: "noopener noreferrer" };
  // A token that may read only some graphs sees the history of one graph at a time.
  const filter = { graph: info.read && firstGraph?.value, subject: iri };
  const details = [
    prefixedName(iri, prefixes) && html("code", {}, prefixedName(iri, prefixes)),
    /^https?:\/\//i.test(iri) ? html("a", outward, `${iri} ↗`) : html("span", {}, iri),
    html("button", { class: "small", onclick: () => copy(iri, "IRI") }, "Copy IRI"),
    html("a", { href: historyLink(filter) }, "History"),
    graph && html("span", {}, "in the graph ", nameView(graph, prefixes)),
  ];
  const title = html("h1", {}, html("bdi", {}, displayName(resource)));
  return html("header", {}, title, html("p", { class: "muted heading" }, details));
}

function facts(title, rows, pattern, namesGraphs) {
  if (rows.length === 0) return null;
  const prefixes = knownPrefixes();
  const byPredicate = [...Map.groupBy(rows.slice(0, FACTS_MAX), ({ predicate }) => predicate.value).values()];
  const name = ([{ predicate }]) => displayName(predicate);
  byPredicate.sort((a, b) => place(a[0]) - place(b[0]) || name(a).localeCompare(name(b)));
  const entry = (own) => [
    html("dt", {}, nameView(own[0].predicate, prefixes)),
    html("dd", {}, valuesView(own, prefixes, namesGraphs)),
  ];
  const query = `SELECT ?predicate ?other\nWHERE {\n  ${pattern}\n}`;
  return section(capped(title, rows, FACTS_MAX), query, html("dl", { class: "facts" }, byPredicate.map(entry)));
}

/** Names come first, then classes, other texts, and links. */
function place({ predicate, other }) {
  return [NAMES.includes(predicate.value), predicate.value === TYPE, other.type === "literal", true].indexOf(true);
}

/** A value that several graphs have is listed once. */
function valuesView(rows, prefixes, namesGraphs) {
  const values = [...Map.groupBy(rows, ({ other }) => termKey(other)).values()];
  const rank = ([{ other }]) => languageRank(other["xml:lang"]);
  values.sort((a, b) => rank(a) - rank(b) || displayName(a[0].other).localeCompare(displayName(b[0].other)));
  const graphTag = ({ graph }) => graph && html("small", { class: "tag" }, "in ", nameView(graph, prefixes));
  const item = (same) => html("li", {}, nameView(same[0].other, prefixes), namesGraphs && same.map(graphTag));
  const showAll = { class: "small", onclick: () => fill(list, values.map(item)) };
  const more =
    values.length > VALUES_MAX && html("li", {}, html("button", showAll, `Show all ${number(values.length)}`));
  const list = html("ul", {}, values.slice(0, VALUES_MAX).map(item), more);
  return list;
}

async function uses(title, columns, pattern, signal, action) {
  const query = `SELECT ?${columns.join(" ?")}\nWHERE {\n  ${pattern}\n}`;
  const rows = await select(`${query}\nLIMIT ${USES_MAX + 1}`, { signal });
  if (rows.length === 0) return null;
  const table = tableView({ kind: "row", columns, rows: rows.slice(0, USES_MAX) }, knownPrefixes());
  return section(capped(title, rows, USES_MAX), query, table, action);
}

function capped(title, rows, max) {
  return rows.length > max ? `${title} (the first ${max})` : title;
}

function section(title, query, body, action) {
  const link = query && html("a", { class: "end", href: queryLink(query, "latest", true) }, "Open as query");
  return html("section", { class: "card" }, html("div", { class: "bar" }, html("h2", {}, title), link, action), body);
}
