// The predicates and classes that are in the data, for completion. They come from a sample, and from what the page shows.

import { loadLabels } from "./labels.js";
import { select } from "./result.js";

export const TYPE = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";

const SAMPLED_FACTS = 20_000;
const TERMS_MAX = 2000;

/** @type {{predicates: Set<string>, classes: Set<string>}} */
export const vocabulary = { predicates: new Set(), classes: new Set() };

let isSampled = false;

/** Samples the data unless that is done, and loads the labels. If it fails, the next call tries again. */
export async function sampleVocabulary(again = false) {
  if (again || !isSampled) {
    isSampled = true;
    const samples = [sample("?s ?term ?o", vocabulary.predicates), sample("?s a ?term", vocabulary.classes)];
    await Promise.all(samples).catch(() => (isSampled = false));
  }
  loadLabels([...vocabulary.predicates, ...vocabulary.classes]);
}

/** @param {import("./result.js").Row[]} rows of a result, in which predicates are known by the name of their column */
export function learnPredicates(rows) {
  for (const row of rows) learn(vocabulary.predicates, row.p ?? row.predicate ?? row.property);
}

/** @type {(set: Set<string>, term?: import("./terms.js").Term) => void} */
export function learn(set, term) {
  if (term?.type === "uri" && set.size < TERMS_MAX) set.add(term.value);
}

async function sample(pattern, set) {
  const some = `{ SELECT ?term { ${pattern} } LIMIT ${SAMPLED_FACTS} }`;
  for (const { term } of await select(`SELECT DISTINCT ?term { ${some} } ORDER BY ?term LIMIT ${TERMS_MAX}`)) {
    learn(set, term);
  }
}
