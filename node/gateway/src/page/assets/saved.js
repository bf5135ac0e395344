// Queries that are saved in the database, as SPARQL executables of SHACL:
//
//     <urn:uuid:…> a sh:SPARQLExecutable, sh:SPARQLSelectExecutable ; rdfs:label "Title" ; sh:select "SELECT …" .
//
// They are ordinary facts, with the rights and the history of their graph. The page reads them from all graphs, so it also
// finds the examples that some publishers ship with their data.

import { info } from "./database.js";
import { update } from "./gateway.js";
import { languageRank } from "./language.js";
import { isUpdate, operation } from "./lexer.js";
import { Problem } from "./problem.js";
import { select } from "./result.js";
import { iriRef, isIri, stringLiteral } from "./syntax.js";

/**
 * Without `graph`, it is in the default graph. `union` and `infer` are the switches that it needs, if any.
 * @typedef {{iri: string, graph?: string, title: string, description: string, text: string, union?: boolean, infer?: boolean}} Saved
 */

export const QUERIES_GRAPH = "urn:beam:queries";
export const LISTED_MAX = 2000;

const PROLOGUE = `PREFIX sh: <http://www.w3.org/ns/shacl#>
PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
PREFIX spex: <https://purl.expasy.org/sparql-examples/ontology#>
`;
/** The class and the property for each form. SHACL has none for DESCRIBE, so that is from the SPARQL examples of the SIB. */
const FORMS = {
  SELECT: ["sh:SPARQLSelectExecutable", "sh:select"],
  CONSTRUCT: ["sh:SPARQLConstructExecutable", "sh:construct"],
  ASK: ["sh:SPARQLAskExecutable", "sh:ask"],
  DESCRIBE: ["spex:SPARQLDescribeExecutable", "spex:describe"],
  update: ["sh:SPARQLUpdateExecutable", "sh:update"],
};
const TEXT = Object.values(FORMS)
  .map(([, property]) => property)
  .join("|");
const SWITCHES = { union: "<urn:beam:union-default-graph>", infer: "<urn:beam:infer>" };
const OWN_PROPERTIES = ["rdfs:label", "rdfs:comment", ...TEXT.split("|"), ...Object.values(SWITCHES)];
const LIST_MIB_MAX = 32;

/** @param {string} [graph] */
export function mayWriteQueries(graph) {
  const has = (graphs) => !graphs || (graph ? graphs.named.includes(graph) : graphs.default);
  return info.writes && has(info.read) && has(info.write);
}

/** @type {(iri?: string) => Promise<Saved[]>} By their titles. With an IRI, only that one, as it is now. */
export async function savedQueries(iri = undefined) {
  const optional = Object.entries({ title: "rdfs:label", comment: "rdfs:comment", ...SWITCHES }).map(
    ([name, property]) => `OPTIONAL { ?query ${property} ?${name} }`,
  );
  const only = iri ? `VALUES ?query { ${iriRef(iri)} }` : "";
  const pattern = `${only} ?query a sh:SPARQLExecutable ; ${TEXT} ?text FILTER isIRI(?query) ${optional.join(" ")}`;
  const text = `${PROLOGUE}SELECT * { { ${pattern} } UNION { GRAPH ?graph { ${pattern} } } } LIMIT ${LISTED_MAX}`;
  const rows = await select(text, { union: false, at: iri ? "latest" : "recent", mibMax: LIST_MIB_MAX });

  const rank = ({ title, comment }) => languageRank((title ?? comment)?.["xml:lang"]);
  const usable = rows.filter(({ query, graph }) => isIri(query.value) && (!graph || graph.type === "uri"));
  const byIri = Map.groupBy(usable.sort((a, b) => rank(a) - rank(b)), ({ query }) => query.value);
  return [...byIri.values()].map(([best]) => savedOf(best)).sort((a, b) => a.title.localeCompare(b.title));
}

/** Published examples have only a comment. */
function savedOf({ query, graph, title, comment, text, union, infer }) {
  const isOn = (term) => term && ["true", "1"].includes(term.value);
  return {
    iri: query.value,
    graph: graph?.value,
    title: (title ?? comment ?? query).value,
    description: (title && comment?.value) ?? "",
    text: text.value,
    union: isOn(union),
    infer: isOn(infer),
  };
}

/**
 * Saves a new query, or replaces `before` unless somebody has changed its text meanwhile.
 * @type {(query: Omit<Saved, "iri" | "graph">, before?: Saved) => Promise<Saved>}
 */
export async function save(query, before = undefined) {
  const form = isUpdate(query.text) ? FORMS.update : FORMS[operation(query.text)?.text.toUpperCase()];
  if (!form) throw new Problem({ title: "Nothing to save", detail: "Write a query or an update first." });
  const saved = { ...query, iri: before?.iri ?? `urn:uuid:${uuid()}`, graph: before ? before.graph : QUERIES_GRAPH };
  const facts = inGraphOf(saved, factsOf(saved, form));
  if (!before) {
    await change(`INSERT DATA { ${facts} }`);
    return saved;
  }

  const subject = iriRef(before.iri);
  const classes = Object.values(FORMS).map(([name]) => name);
  const isOwn = `?p IN (${OWN_PROPERTIES.join(", ")}) || ?o IN (sh:SPARQLExecutable, ${classes.join(", ")})`;
  const unchanged = `${subject} ${TEXT} ?text FILTER (STR(?text) = ${stringLiteral(before.text)})`;
  const where = inGraphOf(before, `${unchanged} ${subject} ?p ?o FILTER (${isOwn})`);
  await change(`DELETE { ${inGraphOf(before, `${subject} ?p ?o`)} } INSERT { ${facts} } WHERE { ${where} }`);

  if ((await savedQueries(saved.iri)).some(({ text }) => text === saved.text)) return saved;
  const detail = "Somebody has changed or deleted this query since you opened it. Save yours as a new query.";
  throw new Problem({ title: "Not saved", detail });
}

/** @param {Saved} saved */
export async function remove(saved) {
  await change(`DELETE WHERE { ${inGraphOf(saved, `${iriRef(saved.iri)} ?p ?o`)} }`);
}

function factsOf(saved, [name, property]) {
  const properties = [
    `a sh:SPARQLExecutable, ${name}`,
    `${property} ${stringLiteral(saved.text)}`,
    `rdfs:label ${stringLiteral(saved.title)}`,
    saved.description && `rdfs:comment ${stringLiteral(saved.description)}`,
    ...Object.entries(SWITCHES).map(([key, predicate]) => saved[key] !== undefined && `${predicate} ${saved[key]}`),
  ];
  return `${iriRef(saved.iri)} ${properties.filter(Boolean).join(" ; ")}`;
}

function inGraphOf({ graph }, pattern) {
  return graph ? `GRAPH ${iriRef(graph)} { ${pattern} }` : pattern;
}

function change(text) {
  return update(PROLOGUE + text, { union: false, infer: false });
}

/** `crypto.randomUUID` is missing on a page without TLS. */
function uuid() {
  const digit = (pattern) => {
    const [random] = crypto.getRandomValues(new Uint8Array(1));
    return (pattern === "x" ? random % 16 : 8 + (random % 4)).toString(16);
  };
  return "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, digit);
}
