// The predicates and classes that are in the data. They are sampled: listing them all would read every fact.

import { derivePrefix } from "./prefixes.js";
import { select } from "./result.js";

const SAMPLED_FACTS = 20_000;
const TERMS_MAX = 2000;

/** @type {{predicates: Set<string>, classes: Set<string>}} */
export const vocabulary = { predicates: new Set(), classes: new Set() };

/** @type {Promise<Error | null> | null} */
let sampling = null;

/** Samples the data unless that is done. Resolves to the error if it fails; the next call then tries again. */
export function sampleVocabulary(again = false) {
  if (again) sampling = null;
  sampling ??= Promise.all([sample("?s ?term ?o"), sample("?s a ?term")]).then(
    ([predicates, classes]) => {
      for (const { term } of predicates) add(vocabulary.predicates, term);
      for (const { term } of classes) add(vocabulary.classes, term);
      return null;
    },
    (error) => {
      sampling = null;
      return error;
    },
  );
  return sampling;
}

/** @param {import("./result.js").Row[]} rows of a result, in which predicates are known by the name of their column */
export function learnPredicates(rows) {
  for (const row of rows) add(vocabulary.predicates, row.p ?? row.predicate ?? row.property);
}

function sample(pattern) {
  const part = (where) => `{ SELECT ?term { ${where} } LIMIT ${SAMPLED_FACTS} }`;
  const both = `${part(pattern)} UNION ${part(`GRAPH ?g { ${pattern} }`)}`;
  return select(`SELECT DISTINCT ?term { ${both} } ORDER BY ?term LIMIT ${TERMS_MAX}`);
}

function add(set, term) {
  if (term?.type !== "uri" || set.has(term.value) || set.size >= TERMS_MAX) return;
  set.add(term.value);
  derivePrefix(term.value);
}
