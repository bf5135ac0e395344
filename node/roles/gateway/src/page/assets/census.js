// Counts the graphs, classes and predicates of the database. Each count scans the facts, so it has a time limit, and a
// sample is shown while it takes long.

import { sleep } from "./poll.js";
import { select } from "./result.js";
import { contains } from "./syntax.js";

/**
 * @typedef {{pattern: string, union: boolean}} Subject What is counted: the rows of a pattern, by `?term`.
 * @typedef {{term?: import("./terms.js").Term, count: number}} Entry Without a term, the default graph.
 * @typedef {{entries: Entry[], terms: number, total: number, isSample: boolean}} Figures Of a sample, lower bounds.
 */

/** @type {Record<string, Subject>} */
export const SUBJECTS = {
  graphs: { pattern: "{ ?s ?p ?o } UNION { GRAPH ?term { ?s ?p ?o } }", union: false },
  classes: { pattern: "?resource a ?term", union: true },
  predicates: { pattern: "?s ?term ?o", union: true },
};

export const SAMPLED_FACTS = 20_000;
/** Only the most frequent are read, and a filter asks for others. */
const ENTRIES_MAX = 1000;
const SAMPLE_AFTER_MS = 800;
const TIMEOUT_S = 20;

/** @type {(subject: Subject, signal: AbortSignal) => AsyncGenerator<Figures>} Those of a sample, if need be, then all. */
export async function* census(subject, signal) {
  const counting = count(subject, signal);
  const isQuick = await Promise.race([counting.then(Boolean, () => false), sleep(SAMPLE_AFTER_MS)]);
  if (!isQuick) {
    const pattern = `{ SELECT ?term { ${subject.pattern} } LIMIT ${SAMPLED_FACTS} }`;
    const sample = await count({ ...subject, pattern }, signal);
    yield { ...sample, isSample: sample.total === SAMPLED_FACTS };
    if (sample.total < SAMPLED_FACTS) return;
  }
  yield await counting;
}

/** @type {(subject: Subject, text: string, signal: AbortSignal) => Promise<Entry[]>} Those whose IRIs have a text. */
export function entriesWith(subject, text, signal) {
  return entries(subject, `FILTER (${contains("STR(?term)", text)})`, signal);
}

/** @type {(subject: Subject) => string} For the editor. */
export function censusQuery({ pattern }) {
  return `SELECT ?term (COUNT(*) AS ?count)\nWHERE {\n  ${pattern}\n}\nGROUP BY ?term\nORDER BY DESC(?count)`;
}

async function count(subject, signal) {
  const found = await entries(subject, "", signal);
  const figures = { entries: found, isSample: false };
  if (found.length < ENTRIES_MAX) {
    return { ...figures, terms: found.length, total: found.reduce((sum, { count }) => sum + count, 0) };
  }
  const totals = `SELECT (COUNT(*) AS ?terms) (SUM(?count) AS ?total) { ${grouped(subject)} }`;
  const [{ terms, total }] = await select(totals, { signal, union: subject.union, timeoutS: TIMEOUT_S });
  return { ...figures, terms: Number(terms.value), total: Number(total.value) };
}

async function entries(subject, filter, signal) {
  const order = `ORDER BY BOUND(?term) DESC(?count) ?term LIMIT ${ENTRIES_MAX}`;
  const text = `SELECT ?term ?count { ${grouped(subject)} ${filter} } ${order}`;
  const rows = await select(text, { signal, union: subject.union, timeoutS: TIMEOUT_S });
  return rows.map(({ term, count }) => ({ term, count: Number(count.value) })).filter(({ count }) => count > 0);
}

function grouped({ pattern }) {
  return `{ SELECT ?term (COUNT(*) AS ?count) { ${pattern} } GROUP BY ?term }`;
}
