// The links between classes: those that facts of their instances make, and those that an ontology or shapes declare.

import { sleep } from "./poll.js";
import { select } from "./result.js";
import { iriRef, isIri } from "./syntax.js";
import { TYPE } from "./vocabulary.js";

/**
 * @typedef {{from: string, property: string, to: string, count?: number}} ClassLink A declared one has no count.
 * @typedef {{links: ClassLink[], isCut: boolean, isSample: boolean}} Schema
 */

export const SUBCLASS = "http://www.w3.org/2000/01/rdf-schema#subClassOf";
export const SAMPLED_INSTANCES = 300;

const LINKS_MAX = 20_000;
const SAMPLED_CLASSES = 40;
const SAMPLE_AFTER_MS = 1000;
const TIMEOUT_S = 15;
const MIB_MAX = 16;

/** The terms of RDF, OWL, SHACL and XML Schema describe the description. They would link to everything. */
const META = "^http://www[.]w3[.]org/(1999/02/22-rdf-syntax-ns|2000/01/rdf-schema|2002/07/owl|2001/XMLSchema|ns/shacl)#";
const ARE_CLASSES = `FILTER (isIRI(?from) && isIRI(?property) && isIRI(?to))
  FILTER (!REGEX(STR(?from), "${META}") && !REGEX(STR(?to), "${META}"))`;

const DECLARED = `PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
PREFIX owl: <http://www.w3.org/2002/07/owl#>
PREFIX sh: <http://www.w3.org/ns/shacl#>
PREFIX schema: <https://schema.org/>
PREFIX old: <http://schema.org/>
SELECT DISTINCT ?from ?property ?to {
  { ?from rdfs:subClassOf ?to BIND (rdfs:subClassOf AS ?property) }
  UNION { ?property rdfs:domain|schema:domainIncludes|old:domainIncludes ?from ; rdfs:range|schema:rangeIncludes|old:rangeIncludes ?to }
  UNION { ?from rdfs:subClassOf|owl:equivalentClass [ owl:onProperty ?property ; owl:someValuesFrom|owl:allValuesFrom|owl:onClass ?to ] }
  UNION { ?shape sh:targetClass ?from ; sh:property [ sh:path ?property ; sh:class ?to ] }
  UNION { ?from a rdfs:Class ; sh:property [ sh:path ?property ; sh:class ?to ] }
  ${ARE_CLASSES}
}`;

/** @param {string} iri */
export const isMeta = (iri) => new RegExp(META).test(iri);

/** @type {(signal: AbortSignal) => Promise<Schema>} */
export function declaredLinks(signal) {
  return read(DECLARED, signal);
}

/**
 * Yields those of a sample, if counting takes long, and then all.
 * @param {string[]} classes the largest first
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Schema>}
 */
export async function* usedLinks(classes, signal) {
  if (classes.length === 0) return yield { links: [], isCut: false, isSample: false };
  const counting = read(counted("?s a ?from"), signal);
  const isQuick = await Promise.race([counting.then(Boolean, () => false), sleep(SAMPLE_AFTER_MS)]);
  if (!isQuick) {
    const someOf = (iri) => `{ { SELECT ?s { ?s a ${iri} } LIMIT ${SAMPLED_INSTANCES} } BIND (${iri} AS ?from) }`;
    const instances = classes.filter(isIri).slice(0, SAMPLED_CLASSES).map(iriRef).map(someOf);
    yield { ...(await read(counted(instances.join(" UNION ")), signal)), isSample: true };
  }
  yield await counting;
}

function counted(instances) {
  const groups = `SELECT ?from ?property ?to (COUNT(*) AS ?count) { ${instances} . ?s ?property ?o . ?o a ?to } GROUP BY ?from ?property ?to`;
  return `SELECT * { { ${groups} } FILTER (?property != <${TYPE}>) ${ARE_CLASSES} } ORDER BY DESC(?count)`;
}

async function read(text, signal) {
  const rows = await select(`${text} LIMIT ${LINKS_MAX}`, { signal, timeoutS: TIMEOUT_S, mibMax: MIB_MAX });
  const linkOf = ({ from, property, to, count }) => ({
    from: from.value,
    property: property.value,
    to: to.value,
    count: count && Number(count.value),
  });
  return { links: rows.map(linkOf), isCut: rows.length === LINKS_MAX, isSample: false };
}
