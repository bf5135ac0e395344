// Queries that are saved in the database, as SPARQL executables of SHACL:
//
//     <urn:uuid:…> a sh:SPARQLExecutable, sh:SPARQLSelectExecutable ; rdfs:label "Title" ; sh:select "SELECT …" .
//
// They are ordinary facts, with the rights and the history of their graph. The page reads them from all graphs, so it also
// finds the examples that some publishers ship with their data.

import { info } from "./database.js";
import { update } from "./gateway.js";
import { languageRank } from "./language.js";
import { isUpdate, operation, significantTokens } from "./lexer.js";
import { declaration, declaredPrefixes } from "./prefixes.js";
import { Problem } from "./problem.js";
import { select } from "./result.js";
import { iriRef, isIri, stringLiteral } from "./syntax.js";

/**
 * Without `graph`, it is in the default graph. `union` and `infer` are the switches that it needs, if any.
 * @typedef {{title: string, description: string, text: string, union?: boolean, infer?: boolean}} Query
 * @typedef {Query & {iri: string, graph?: string, stored: Stored}} Saved
 * @typedef {{text: string, title?: string, description?: string}} Stored The text as the database has it, and the languages of the others.
 */

export const QUERIES_GRAPH = "urn:beam:queries";
export const LISTED_MAX = 2000;

const PROLOGUE = `PREFIX sh: <http://www.w3.org/ns/shacl#>
PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
PREFIX owl: <http://www.w3.org/2002/07/owl#>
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
const CLASSES = ["sh:SPARQLExecutable", ...Object.values(FORMS).map(([name]) => name)].join(", ");
const WORDS = { title: "rdfs:label", description: "rdfs:comment" };
const LIST_MIB_MAX = 32;

/** @param {string} [graph] */
export function mayWriteQueries(graph) {
  const has = (graphs) => !graphs || (graph ? graphs.named.includes(graph) : graphs.default);
  return info.writes && has(info.read) && has(info.write);
}

/** @type {(iri?: string) => Promise<Saved[]>} By their titles. With an IRI, only that one, as it is now. */
export async function savedQueries(iri = undefined) {
  const optional = Object.entries({ ...WORDS, ...SWITCHES }).map(([name, property]) => `OPTIONAL { ?query ${property} ?${name} }`);
  const only = iri ? `VALUES ?query { ${iriRef(iri)} }` : "";
  const isExecutable = `isIRI(?query) && EXISTS { ?query a ?class FILTER (?class IN (${CLASSES})) }`;
  const pattern = `${only} ?query ${TEXT} ?text FILTER (${isExecutable}) ${optional.join(" ")}`;
  const text = `${PROLOGUE}SELECT * { { ${pattern} } UNION { GRAPH ?graph { ${pattern} } } } LIMIT ${LISTED_MAX}`;
  const options = { at: iri ? "latest" : "recent", mibMax: LIST_MIB_MAX };
  const rows = await select(text, { ...options, union: false });

  const usable = rows.filter(({ query, graph }) => isIri(query.value) && (!graph || graph.type === "uri"));
  const prefixesOf = usable.length > 0 && (await declarations(only, options));
  const rank = (term) => languageRank(term?.["xml:lang"]);
  usable.sort((a, b) => rank(a.title) - rank(b.title) || rank(a.description) - rank(b.description));
  const best = [...Map.groupBy(usable, ({ query }) => query.value).values()].map(([row]) => row);
  return best.map((row) => savedOf(row, prefixesOf(row.query.value))).sort((a, b) => a.title.localeCompare(b.title));
}

/** Gives the prefixes that a query has by `sh:prefixes`. Many queries share one set of them. */
async function declarations(only, options) {
  const owners = `${only} ?query ${TEXT} [] ; sh:prefixes ?owner`;
  const declared = `{ SELECT DISTINCT ?owner { ${owners} } } ?owner owl:imports*/sh:declare [ sh:prefix ?name ; sh:namespace ?namespace ]`;
  const rows = await select(`${PROLOGUE}SELECT DISTINCT * { { ${owners} } UNION { ${declared} } }`, { ...options, union: true });

  const ofOwner = Map.groupBy(rows.filter(({ namespace }) => namespace && isIri(namespace.value)), ({ owner }) => owner.value);
  const ofQuery = Map.groupBy(rows.filter(({ query }) => query), ({ query }) => query.value);
  const pairsOf = ({ owner }) => (ofOwner.get(owner.value) ?? []).map(({ name, namespace }) => [name.value, namespace.value]);
  return (iri) => new Map((ofQuery.get(iri) ?? []).flatMap(pairsOf));
}

/** Published examples have only a comment. */
function savedOf({ query, graph, title, description, text, union, infer }, prefixes) {
  const isOn = (term) => term && ["true", "1"].includes(term.value);
  return {
    iri: query.value,
    graph: graph?.value,
    title: (title ?? description ?? query).value,
    description: (title && description?.value) ?? "",
    text: withPrefixes(text.value, prefixes).replaceAll(/\r\n?/g, "\n"),
    union: isOn(union),
    infer: isOn(infer),
    stored: { text: text.value, title: title?.["xml:lang"], description: description?.["xml:lang"] },
  };
}

/** Declares those of some prefixes that a text uses, but does not declare. */
function withPrefixes(text, prefixes) {
  if (prefixes.size === 0) return text;
  const declared = declaredPrefixes(text);
  const used = new Set(significantTokens(text).flatMap((token) => (token.kind === "name" ? token.text.split(":")[0] : [])));
  const missing = [...prefixes].filter(([name]) => used.has(name) && !declared.has(name));
  return missing.map((prefix) => declaration(...prefix)).join("") + text;
}

/**
 * Saves a new query, or changes `before` unless somebody has changed its text meanwhile. Its translations stay.
 * @type {(query: Query, before?: Saved) => Promise<Saved>}
 */
export async function save(query, before = undefined) {
  const form = isUpdate(query.text) ? FORMS.update : FORMS[operation(query.text)?.text.toUpperCase()];
  if (!form) throw new Problem({ title: "Nothing to save", detail: "Write a query or an update first." });
  const place = before ?? { iri: `urn:uuid:${uuid()}`, graph: QUERIES_GRAPH };
  const saved = { ...place, ...query, stored: { ...before?.stored, text: query.text } };
  const changedWords = Object.keys(WORDS).filter((key) => saved[key] !== before?.[key]);
  const facts = inGraphOf(saved, factsOf(saved, form, changedWords));
  if (!before) {
    await change(`INSERT DATA { ${facts} }`);
    return saved;
  }

  const subject = iriRef(before.iri);
  const isEarlier = (key) =>
    `?p = ${WORDS[key]} && STR(?o) = ${stringLiteral(before[key])} && LANG(?o) = ${stringLiteral(before.stored[key] ?? "")}`;
  const properties = [...TEXT.split("|"), ...Object.values(SWITCHES)];
  const isReplaced = [`?p IN (${properties.join(", ")})`, `?o IN (${CLASSES})`, ...changedWords.map(isEarlier)].join(" || ");
  const unchanged = `${subject} ${TEXT} ?text FILTER (STR(?text) = ${stringLiteral(before.stored.text)})`;
  const where = inGraphOf(before, `${unchanged} ${subject} ?p ?o FILTER (${isReplaced})`);
  await change(`DELETE { ${inGraphOf(before, `${subject} ?p ?o`)} } INSERT { ${facts} } WHERE { ${where} }`);

  const now = (await savedQueries(saved.iri)).find(({ stored }) => stored.text === saved.text);
  if (now) return { ...now, text: saved.text };
  const detail = "Somebody has changed or deleted this query since you opened it. Save yours as a new query.";
  throw new Problem({ title: "Not saved", detail });
}

/** @param {Saved} saved */
export async function remove(saved) {
  await change(`DELETE WHERE { ${inGraphOf(saved, `${iriRef(saved.iri)} ?p ?o`)} }`);
}

function factsOf(saved, [name, property], words) {
  const literalOf = (key) => stringLiteral(saved[key]) + (saved.stored[key] ? `@${saved.stored[key]}` : "");
  const properties = [
    `a sh:SPARQLExecutable, ${name}`,
    `${property} ${stringLiteral(saved.text)}`,
    ...words.map((key) => saved[key] && `${WORDS[key]} ${literalOf(key)}`),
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
