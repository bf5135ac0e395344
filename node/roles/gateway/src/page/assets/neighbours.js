// The facts around a resource, in the default graph and in named graphs.
//
// Only so many are read. Of a resource with more, the database counts the values of each predicate, and each predicate gets a few.

import { GEOMETRY_MIB_MAX } from "./gateway.js";
import { select } from "./result.js";
import { blankNodes, iriRef, isIri } from "./syntax.js";
import { termKey } from "./terms.js";
import { learnPredicates } from "./vocabulary.js";

/**
 * @typedef {"outgoing" | "incoming"} Direction
 * @typedef {object} Facts Those of one direction.
 * @property {import("./result.js").Row[]} rows with `predicate`, `other` and, in a named graph, `graph`
 * @property {boolean} isCut
 * @property {Map<string, number>} [counts] the values of each predicate; none unless the rows are cut, or if counting took too long
 */

/** In each direction. */
export const FACTS_MAX = 500;
/** Of a resource with more: the predicates that get further values, and how many each. */
const ADDED_PREDICATES_MAX = 40;
const ADDED_VALUES = 20;
const COUNT_TIMEOUT_S = 3;

/**
 * @param {import("./terms.js").Term} resource an IRI or a blank node
 * @param {AbortSignal} [signal]
 */
export async function neighbours(resource, signal) {
  const directions = ["outgoing", "incoming"];
  const [outgoing, incoming] = await Promise.all(directions.map((direction) => factsOf(resource, direction, signal)));
  learnPredicates([...outgoing.rows, ...incoming.rows]);

  const [unreadOut, unreadIn] = [unreadValues(resource, "outgoing", outgoing), unreadValues(resource, "incoming", incoming)];
  const linkOf = (from, label, to, unread) => ({ from, label, to, unread: unread.get(label.value) });
  const links = [
    ...outgoing.rows.map(({ predicate, other }) => linkOf(resource, predicate, other, unreadOut)),
    ...incoming.rows.map(({ predicate, other }) => linkOf(other, predicate, resource, unreadIn)),
  ];
  return { outgoing, incoming, links: links.filter(({ to }) => to.type !== "literal") };
}

/**
 * For each predicate of which values may be missing: how many, and the query for all. An unknown number is Infinity.
 * @type {(resource: import("./terms.js").Term, direction: Direction, facts: Facts) => Map<string, import("./network.js").Unread>}
 */
export function unreadValues(resource, direction, { rows, isCut, counts }) {
  const unread = new Map();
  for (const [iri, own] of Map.groupBy(isCut ? rows : [], ({ predicate }) => predicate.value)) {
    const count = (counts?.get(iri) ?? Infinity) - new Set(own.map(({ other }) => termKey(other))).size;
    const pattern = factsPattern(resource, direction, isIri(iri) ? iriRef(iri) : undefined);
    if (count > 0) unread.set(iri, { count, query: `SELECT ?other\nWHERE {\n  ${pattern}\n}` });
  }
  return unread;
}

/** @returns {Promise<Facts>} */
async function factsOf(resource, direction, signal) {
  const options = { signal, union: false, mibMax: GEOMETRY_MIB_MAX };
  const anywhere = (pattern) => `{ ${pattern} } UNION { GRAPH ?graph { ${pattern} } }`;
  const pattern = factsPattern(resource, direction);
  const first = await select(`SELECT ?predicate ?other ?graph { ${anywhere(pattern)} } LIMIT ${FACTS_MAX + 1}`, options);
  if (first.length <= FACTS_MAX) return { rows: first, isCut: false };

  const rows = first.slice(0, FACTS_MAX);
  const counting = `SELECT ?predicate (COUNT(*) AS ?count) { ${pattern} } GROUP BY ?predicate ORDER BY DESC(?count)`;
  const counted = await select(counting, { signal, timeoutS: COUNT_TIMEOUT_S }).catch(() => null);
  if (!counted) return { rows, isCut: true };
  const counts = new Map(counted.map(({ predicate, count }) => [predicate.value, Number(count.value)]));

  const read = Map.groupBy(rows, ({ predicate }) => predicate.value);
  const isShort = (iri) => (read.get(iri)?.length ?? 0) < Math.min(ADDED_VALUES, counts.get(iri));
  const short = [...counts.keys()].filter(isIri).filter(isShort).slice(0, ADDED_PREDICATES_MAX);
  const someOf = (iri) =>
    `{ { SELECT ?other ?graph { ${anywhere(factsPattern(resource, direction, iriRef(iri)))} } LIMIT ${ADDED_VALUES} }
    BIND (${iriRef(iri)} AS ?predicate) }`;
  const added = short.length > 0 ? await select(`SELECT * { ${short.map(someOf).join(" UNION ")} }`, options) : [];
  return { rows: [...rows.filter(({ predicate }) => !short.includes(predicate.value)), ...added], isCut: true, counts };
}

/** @type {(resource: import("./terms.js").Term, direction: Direction, predicate?: string) => string} */
export function factsPattern(resource, direction, predicate = "?predicate") {
  const { binding, name } = subjectOf(resource);
  return binding + (direction === "outgoing" ? `${name} ${predicate} ?other` : `?other ${predicate} ${name}`);
}

/** @type {(resource: import("./terms.js").Term) => {binding: string, name: string}} A pattern begins with `binding` to use `name`. */
export function subjectOf({ type, value }) {
  if (type === "bnode") return { binding: `${blankNodes([value], "?node")}\n  `, name: "?node" };
  return { binding: "", name: iriRef(value) };
}
