// The hierarchies that the tree shows, and the queries that read one level of them.
//
// A hierarchy is any graph: a resource may have several parents, and may be its own ancestor.

import { loadLabels } from "./labels.js";
import { wantedLanguages } from "./language.js";
import { select } from "./result.js";
import { iriRef } from "./syntax.js";
import { displayName } from "./terms.js";
import { TYPE } from "./vocabulary.js";

/**
 * @typedef {{iri: string, isScheme?: boolean}} Member
 * @typedef {{members: Member[], query: string, hasMore: boolean}} Level Sorted by their labels.
 * @typedef {object} Hierarchy
 * @property {string} up the property path from a child to its parents
 * @property {string} roots a pattern that binds `?node`, and `?isScheme` for a concept scheme
 * @property {string} [schemes] the property path from a concept to its schemes
 * @property {string} none says that it is empty
 */

const RDFS = "http://www.w3.org/2000/01/rdf-schema#";
const OWL = "http://www.w3.org/2002/07/owl#";
const SKOS = "http://www.w3.org/2004/02/skos/core#";

/** Of one level. All of their labels are read, to sort them. */
export const MEMBERS_MAX = 10_000;
const LABELS_AT_ONCE = 1000;
/** Of the way from a resource to its root. */
const ANCESTORS_MAX = 64;
const PARENTS_MAX = 100;

const SUBCLASS = `<${RDFS}subClassOf>`;
const BROADER = `(<${SKOS}broader>|^<${SKOS}narrower>)`;
const TOP_CONCEPT = `(<${SKOS}topConceptOf>|^<${SKOS}hasTopConcept>)`;
const IN_SCHEME = `(<${SKOS}inScheme>|${TOP_CONCEPT})`;

const hasParent = (up) => `?node ${up} ?parent FILTER (isIRI(?parent) && ?parent != ?node)`;

/** @type {Record<string, Hierarchy>} */
export const HIERARCHIES = {
  classes: {
    up: SUBCLASS,
    roots: `{ SELECT DISTINCT ?node {
    { ?node a <${OWL}Class> } UNION { ?node a <${RDFS}Class> } UNION { [] ${SUBCLASS} ?node } UNION { ?node ${SUBCLASS} [] }
  } }
  FILTER NOT EXISTS { ${hasParent(SUBCLASS)} }`,
    none: "The data defines no class: it has no owl:Class, rdfs:Class or rdfs:subClassOf.",
  },
  concepts: {
    up: BROADER,
    schemes: IN_SCHEME,
    roots: `{
    { SELECT DISTINCT ?node { { ?node a <${SKOS}ConceptScheme> } UNION { [] ${IN_SCHEME} ?node } } }
    BIND (true AS ?isScheme)
  } UNION {
    { SELECT DISTINCT ?node { { ?node a <${SKOS}Concept> } UNION { [] ${BROADER} ?node } } }
    FILTER NOT EXISTS { ?node ${IN_SCHEME} [] }
    FILTER NOT EXISTS { ${hasParent(BROADER)} }
  }`,
    none: "The data has no concept and no concept scheme of SKOS.",
  },
};

/** @type {(predicate: string) => Hierarchy} Each subject of a predicate is below its objects. */
export function hierarchyBy(predicate) {
  const up = iriRef(predicate);
  const roots = `{ SELECT DISTINCT ?node { [] ${up} ?node } }\n  FILTER NOT EXISTS { ${hasParent(up)} }`;
  return { up, roots, none: "This predicate leads to no resource at which it ends." };
}

/** The predicates and the classes that put a resource into a hierarchy. */
const SIGNS = {
  classes: [`${RDFS}subClassOf`, `${RDFS}Class`, `${OWL}Class`],
  concepts: "broader narrower inScheme topConceptOf hasTopConcept Concept ConceptScheme"
    .split(" ")
    .map((name) => SKOS + name),
};

/** The name of the hierarchy in which a resource with these facts is, if there is one. */
export function hierarchyWith({ outgoing: { rows: outgoing }, incoming: { rows: incoming } }) {
  const classes = outgoing.filter(({ predicate }) => predicate.value === TYPE).map(({ other }) => other.value);
  const signs = new Set([...classes, ...[...outgoing, ...incoming].map(({ predicate }) => predicate.value)]);
  return Object.keys(SIGNS).find((name) => SIGNS[name].some((sign) => signs.has(sign)));
}

/** @type {(hierarchy: Hierarchy, signal: AbortSignal) => Promise<boolean>} Quick, also for a large one. */
export async function hasLinks({ up, schemes }, signal) {
  return (
    (await select(`SELECT * { ?node ${[up, schemes].filter(Boolean).join("|")} [] } LIMIT 1`, { signal })).length > 0
  );
}

/** @type {(hierarchy: Hierarchy, signal: AbortSignal) => Promise<Level>} Those without a parent. */
export function rootsOf({ roots }, signal) {
  return level(roots, signal);
}

/**
 * Below a scheme are its top concepts, and those of its concepts that have no broader one in it.
 * @type {(hierarchy: Hierarchy, parent: Member, signal: AbortSignal) => Promise<Level>}
 */
export function childrenOf({ up }, { iri, isScheme }, signal) {
  const parent = iriRef(iri);
  if (!isScheme) return level(`?node ${up} ${parent} FILTER (?node != ${parent})`, signal);
  const isBelowAnother = `?node ${up} ?parent . ?parent ${IN_SCHEME} ${parent} FILTER (?parent != ?node)`;
  const others = `?node <${SKOS}inScheme> ${parent} FILTER NOT EXISTS { ${isBelowAnother} }`;
  return level(`{ ?node ${TOP_CONCEPT} ${parent} } UNION { ${others} }`, signal);
}

/** @type {typeof rootsOf} Those that are their own ancestors. No root need lead to them. This reads the whole hierarchy. */
export function cyclesOf({ up }, signal) {
  return level(`?node ${up} ?parent . ?parent ${up}+ ?node FILTER (?parent != ?node)`, signal);
}

/** @type {(hierarchy: Hierarchy, iris: string[], signal: AbortSignal) => Promise<Map<string, number>>} */
export async function countChildren({ up }, iris, signal) {
  if (iris.length === 0) return new Map();
  const parents = `VALUES ?parent { ${iris.map(iriRef).join(" ")} }`;
  const pattern = `${parents} ?node ${up} ?parent FILTER (isIRI(?node) && ?node != ?parent)`;
  const rows = await select(`SELECT ?parent (COUNT(DISTINCT ?node) AS ?n) { ${pattern} } GROUP BY ?parent`, { signal });
  return new Map(rows.map(({ parent, n }) => [parent.value, Number(n.value)]));
}

/**
 * One way from the top down to a resource. It begins within a cycle if the resource has no root.
 * @type {(hierarchy: Hierarchy, iri: string, signal: AbortSignal) => Promise<Member[]>}
 */
export async function wayTo({ up, schemes }, iri, signal) {
  const way = [{ iri }];
  const firstNew = async (path) => {
    const pattern = `${iriRef(way[0].iri)} ${path} ?parent FILTER isIRI(?parent)`;
    const rows = await select(`SELECT DISTINCT ?parent { ${pattern} } ORDER BY ?parent LIMIT ${PARENTS_MAX}`, {
      signal,
    });
    return rows.map(({ parent }) => parent.value).find((parent) => way.every((member) => member.iri !== parent));
  };
  for (let parent; way.length < ANCESTORS_MAX && (parent = await firstNew(up));) way.unshift({ iri: parent });
  const scheme = schemes && (await firstNew(schemes));
  return scheme ? [{ iri: scheme, isScheme: true }, ...way] : way;
}

async function level(pattern, signal) {
  const query = `SELECT DISTINCT ?node ?isScheme\nWHERE {\n  ${pattern}\n  FILTER isIRI(?node)\n}`;
  const rows = await select(`${query} LIMIT ${MEMBERS_MAX + 1}`, { signal });
  const found = rows.slice(0, MEMBERS_MAX);
  for (let first = 0; first < found.length; first += LABELS_AT_ONCE) {
    await loadLabels(found.slice(first, first + LABELS_AT_ONCE).map(({ node }) => node.value));
    signal.throwIfAborted();
  }
  const { compare } = collator();
  const members = found.map(({ node, isScheme }) => ({
    iri: node.value,
    isScheme: !!isScheme,
    name: displayName(node),
  }));
  members.sort((a, b) => b.isScheme - a.isScheme || compare(a.name, b.name) || compare(a.iri, b.iri));
  return { members, query, hasMore: rows.length > MEMBERS_MAX };
}

function collator() {
  try {
    return new Intl.Collator(wantedLanguages()[0], { numeric: true });
  } catch {
    // RDF allows tags that the browser does not.
    return new Intl.Collator("en", { numeric: true });
  }
}
