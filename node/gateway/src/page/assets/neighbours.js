// The facts around a resource, in the default graph and in named graphs.

import { Problem } from "./problem.js";
import { select } from "./result.js";
import { learnPredicates } from "./vocabulary.js";

/** In each direction. */
export const FACTS_MAX = 500;

/**
 * Rows have `predicate`, `other` and, in a named graph, `graph`. One more than `FACTS_MAX` says that there are more.
 * @param {string} iri
 * @param {AbortSignal} [signal]
 */
export async function neighbours(iri, signal) {
  const read = (direction) => select(`${factsQuery(iri, direction)}\nLIMIT ${FACTS_MAX + 1}`, signal);
  const [outgoing, incoming] = await Promise.all([read("outgoing"), read("incoming")]);
  learnPredicates([...outgoing, ...incoming]);
  const resource = { type: "uri", value: iri };
  const links = [
    ...outgoing.map(({ predicate, other }) => ({ from: resource, label: predicate, to: other })),
    ...incoming.map(({ predicate, other }) => ({ from: other, label: predicate, to: resource })),
  ];
  return { outgoing, incoming, links: links.filter(({ to }) => to.type !== "literal") };
}

/** @type {(iri: string, direction: "outgoing" | "incoming") => string} */
export function factsQuery(iri, direction) {
  const resource = iriRef(iri);
  const pattern = direction === "outgoing" ? `${resource} ?predicate ?other` : `?other ?predicate ${resource}`;
  return `SELECT ?predicate ?other ?graph\nWHERE {\n  { ${pattern} }\n  UNION { GRAPH ?graph { ${pattern} } }\n}`;
}

/** @type {(iri: string) => string} An IRI in SPARQL. Throws if it is none, so that it cannot change a query. */
export function iriRef(iri) {
  if (/^[a-z][a-z\d+.-]*:[^\0- <>"{}|^`\\]*$/i.test(iri)) return `<${iri}>`;
  throw new Problem({ title: "Not an IRI", detail: `${iri} is neither an absolute IRI nor a known prefixed name.` });
}
