// What the data says about one resource or blank node, and what refers to it.

import { isBlank } from "./blank-nodes.js";
import { useView, valueView } from "./blank-view.js";
import { classView } from "./class-view.js";
import { copy } from "./clipboard.js";
import { info } from "./database.js";
import { html } from "./dom.js";
import { downloadGraph } from "./download.js";
import { factsView } from "./facts.js";
import { number } from "./format.js";
import { graphView } from "./graph.js";
import { hierarchyWith } from "./hierarchy.js";
import { loadLabelsOf } from "./labels.js";
import { resourceMap } from "./map-sources.js";
import { factsPattern, neighbours, unreadValues } from "./neighbours.js";
import { knownPrefixes, prefixedName } from "./prefixes.js";
import { problemView } from "./problem.js";
import { select } from "./result.js";
import { historyLink, queryLink, termLink, treeLink } from "./routes.js";
import { iriRef } from "./syntax.js";
import { tableView } from "./table.js";
import { displayName, nameView, termKey } from "./terms.js";

/** @typedef {import("./terms.js").Term} Term */

const USES_MAX = 100;

/** @type {(resource: Term, signal: AbortSignal) => Promise<any>} All that the browse page shows. */
export async function resourceView(resource, signal) {
  const [around, [asPredicate, asGraph]] = await Promise.all([read(resource, signal), usesOf(resource, signal)]);
  const kind = !isBlank(resource) && hierarchyWith(around);
  const inTree = kind && html("a", { href: treeLink({ of: kind, iri: resource.value }) }, "Show in the tree");
  const asClass = classView(resource, around.incoming, signal);
  const header = headerView("h1", resource, around, [asClass?.size, inTree]);
  const sections = sectionsOf(resource, around);
  if (sections.length === 0 && !asPredicate && !asGraph) {
    return [header, html("p", { class: "empty" }, "No fact mentions this resource.")];
  }
  const graph = around.links.length > 0 && section("Neighbours", null, graphView(around.links, resource));
  const map = await mapSection(resource, around, signal);
  const pictures = (map || graph) && html("div", { class: "stack" }, map, graph);
  const columns = html("div", { class: "columns" }, html("div", { class: "stack" }, sections), pictures);
  return [header, asClass?.cards, sections.length > 0 && columns, asPredicate, asGraph];
}

/** @type {typeof resourceView} Only its facts, with a link to the rest. */
export async function briefView(resource, signal) {
  const around = await read(resource, signal);
  const open = html("a", { href: termLink(resource) }, "Open its page");
  return [headerView("h2", resource, around, open), sectionsOf(resource, around)];
}

async function read(resource, signal) {
  const around = await neighbours(resource, signal);
  const rows = [...around.outgoing.rows, ...around.incoming.rows];
  await loadLabelsOf([resource, ...rows.flatMap(({ predicate, other, graph }) => [predicate, other, graph])]);
  const isOneGraph = new Set(rows.map(({ graph }) => graph?.value)).size === 1;
  return { ...around, isOneGraph, onlyGraph: isOneGraph && rows[0].graph };
}

function headerView(heading, resource, { outgoing, onlyGraph }, link) {
  const prefixes = knownPrefixes();
  const graph = onlyGraph && html("span", {}, "in the graph ", nameView(onlyGraph, prefixes));
  const names = isBlank(resource)
    ? html("code", {}, `_:${resource.value}`)
    : iriDetails(resource.value, outgoing.rows[0]?.graph, prefixes);
  const title = html(heading, {}, html("bdi", {}, isBlank(resource) ? "Blank node" : displayName(resource)));
  return html("header", {}, title, html("p", { class: "muted heading" }, names, link, graph));
}

/** `firstGraph` is the named graph of the first property. */
function iriDetails(iri, firstGraph, prefixes) {
  const outward = { href: iri, target: "_blank", rel: "noopener noreferrer" };
  // A token that may read only some graphs sees the history of one graph at a time.
  const filter = { graph: info.read && firstGraph?.value, subject: iri };
  return [
    prefixedName(iri, prefixes) && html("code", {}, prefixedName(iri, prefixes)),
    /^https?:\/\//i.test(iri) ? html("a", outward, `${iri} ↗`) : html("span", {}, iri),
    html("button", { class: "small", onclick: () => copy(iri, "IRI") }, "Copy IRI"),
    !info.anonymous && html("a", { href: historyLink(filter) }, "History"),
  ];
}

function sectionsOf(resource, around) {
  const prefixes = knownPrefixes();
  const graphTag = ({ graph }) => graph && html("small", { class: "tag" }, "in ", nameView(graph, prefixes));
  const facts = (title, direction, view) => {
    const { rows } = around[direction];
    if (rows.length === 0) return null;
    const tagged = (same) => [view(same[0].other), !around.isOneGraph && same.map(graphTag)];
    const query = `SELECT ?predicate ?other\nWHERE {\n  ${factsPattern(resource, direction)}\n}`;
    const body = factsView(rows, prefixes, tagged, unreadValues(resource, direction, around[direction]));
    return section(title + cutNote(around[direction]), query, body);
  };
  const own = isBlank(resource) ? [resource.value] : [];
  return [
    facts("Properties", "outgoing", (object) => valueView(object, prefixes, own)),
    facts("Referenced by", "incoming", (subject) => useView(subject, prefixes)),
  ].filter(Boolean);
}

/** @param {import("./neighbours.js").Facts} facts */
function cutNote({ rows, isCut, counts }) {
  if (!isCut) return "";
  if (!counts) return ` (the first ${number(rows.length)})`;
  const all = [...counts.values()].reduce((sum, count) => sum + count);
  const read = new Set(rows.map(({ predicate, other }) => predicate.value + termKey(other))).size;
  return read < all ? ` (${number(read)} of ${number(all)})` : "";
}

/** If the geometries cannot be read, the rest of the page is still shown. */
async function mapSection(resource, { outgoing }, signal) {
  const map = await resourceMap(resource, outgoing, signal).catch((error) => ({ view: problemView(error) }));
  return map && section("Map", map.query, map.view);
}

/** As a predicate, and as the name of a graph. */
async function usesOf(resource, signal) {
  if (isBlank(resource)) return [];
  const iri = resource.value;
  const name = iriRef(iri);
  const asTree = html(
    "a",
    { href: treeLink({ by: iri }), title: "Each subject is below its objects" },
    "Show as a tree",
  );
  const graphActions = [
    html("a", { href: historyLink({ graph: iri }) }, "History of the graph"),
    html("button", { class: "small", onclick: () => downloadGraph(iri) }, "Download"),
  ];
  const inGraph = `GRAPH ${name} { ?subject ?predicate ?object }`;
  const linksResources = (rows) => rows.some(({ object }) => object.type === "uri");
  return Promise.all([
    uses("As a predicate", ["subject", "object"], `?subject ${name} ?object`, signal, (rows) =>
      linksResources(rows) ? asTree : null,
    ),
    uses("In this graph", ["subject", "predicate", "object"], inGraph, signal, () => graphActions),
  ]);
}

async function uses(title, columns, pattern, signal, actionsFor) {
  const query = `SELECT ?${columns.join(" ?")}\nWHERE {\n  ${pattern}\n}`;
  const rows = await select(`${query}\nLIMIT ${USES_MAX + 1}`, { signal });
  if (rows.length === 0) return null;
  const table = tableView({ kind: "row", columns, rows: rows.slice(0, USES_MAX) }, knownPrefixes());
  return section(capped(title, rows, USES_MAX), query, table, actionsFor(rows));
}

function capped(title, rows, max) {
  return rows.length > max ? `${title} (the first ${max})` : title;
}

function section(title, query, body, action) {
  const link = query && html("a", { class: "end", href: queryLink(query, "latest", true) }, "Open as query");
  return html("section", { class: "card" }, html("div", { class: "bar" }, html("h2", {}, title), link, action), body);
}
