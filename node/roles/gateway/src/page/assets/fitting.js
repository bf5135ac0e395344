// Asks the database which predicates or objects fit a place in a query, and how many facts each would match.
//
// These are ordinary queries of the caller, so they see only what the caller may read.

import { changes } from "./database.js";
import { NAMES, labelPattern } from "./labels.js";
import { significantTokens } from "./lexer.js";
import { contextOf, inGraph, isVariable } from "./patterns.js";
import { sleep } from "./poll.js";
import { declaration, knownPrefixes } from "./prefixes.js";
import { select } from "./result.js";
import { contains, stringLiteral } from "./syntax.js";

/**
 * @typedef {{term: import("./terms.js").Term, count: number}} Entry
 * @typedef {{start: string, words: string, isLiteral: boolean, readsAllLabels?: boolean}} Wanted IRIs that begin with `start`, or
 *   literals, with some words. Without `readsAllLabels`, a short list is left to the caller to filter.
 * @typedef {object} Fitting
 * @property {Entry[]} entries the most frequent first
 * @property {boolean} isSample the counts are lower bounds
 * @property {boolean} isFiltered all entries are wanted
 * @property {Promise<unknown>} [better] resolves when another call would return a better answer
 * @typedef {{rows?: Entry[], hasFailed?: boolean, ended: Promise<void>, request: AbortController, timeMs: number}} Answer
 */

const ENTRIES_MAX = 500;
const SAMPLED_SUBJECTS = 2000;
const SAMPLED_FACTS = 20_000;
/** After this time, a sample is asked for, too. */
const PATIENCE_MS = 100;
const TIMEOUT_S = 5;
const KEPT_MS = 60_000;
const KEPT_MAX = 50;

/** @type {Map<string, Answer>} By their queries and options. */
const answers = new Map();

changes.addEventListener("data", () => answers.clear());

/**
 * Null if the database cannot say it, as when the text before the place is wrong.
 * @param {string} source the whole query
 * @param {import("./patterns.js").Place} place of a predicate or an object
 * @param {Wanted} wanted
 * @param {{union?: boolean, infer?: boolean}} options those of the query
 * @returns {Promise<Fitting | null>}
 */
export async function fittingTerms(source, place, wanted, options) {
  const texts = queriesFor(source, place, wanted);
  const ask = (text) => answerTo(text, options);
  cancelAllBut(Object.values(texts), options);

  const all = ask(texts.all);
  await Promise.race([all.ended, sleep(PATIENCE_MS)]);
  const isComplete = all.rows && all.rows.length < ENTRIES_MAX;
  const best = (isComplete && !wanted.readsAllLabels) || !texts.filtered ? all : ask(texts.filtered);
  if (all.rows) await Promise.race([best.ended, sleep(PATIENCE_MS)]);
  const sample = best.rows || all.rows ? undefined : ask(texts.sample);
  if (sample) await Promise.race([sample.ended, best.hasFailed ? sample.ended : best.ended]);

  const shown = [best, all, sample].find((answer) => answer?.rows);
  if (!shown) return null;
  const better = best.rows || best.hasFailed ? undefined : best.ended;
  return { entries: shown.rows, isSample: shown === sample, isFiltered: shown !== all && shown === best, better };
}

function queriesFor(source, place, wanted) {
  const prologue = [...knownPrefixes(source)].filter(([name]) => source.includes(`${name}:`));
  const head = `${prologue.map((prefix) => declaration(...prefix)).join("")}SELECT ?term ?count ${datasetOf(source)}`;
  const query = (pattern, condition = "true") =>
    `${head} { { SELECT ?term (COUNT(*) AS ?count) { ${pattern} } GROUP BY ?term } FILTER (!isBlank(?term) && ${condition}) }
    ORDER BY DESC(?count) ?term LIMIT ${ENTRIES_MAX}`;

  const sample = `{ SELECT ?term { ${patternOf(place, `LIMIT ${SAMPLED_SUBJECTS}`)} } LIMIT ${SAMPLED_FACTS} }`;
  const condition = conditionOf(wanted);
  return {
    all: query(patternOf(place)),
    sample: query(sample),
    filtered: condition && query(patternOf(place), condition),
  };
}

/** The FROM clauses of a query, or the USING clauses of an update. */
function datasetOf(source) {
  const clauseAt = ({ kind, text }, i, all) => {
    if (kind !== "keyword" || !/^(from|using)$/i.test(text)) return [];
    const [named, graph] = /^named$/i.test(all[i + 1]?.text) ? ["NAMED", all[i + 2]] : ["", all[i + 1]];
    return ["iri", "name"].includes(graph?.kind) ? `FROM ${named} ${graph.text}` : [];
  };
  return significantTokens(source).flatMap(clauseAt).join(" ");
}

/** Each subject or object that fits the context counts once, however many rows it has there. A template may state anything. */
function patternOf(place, limit = "") {
  const isFree = place.scope.kind === "template";
  const { subject, object, graph } = isFree ? { subject: "?s" } : place;
  const own = place.position === "object" ? `${subject} ${place.path.join(" ")} ?term` : stepOf(subject, place.path, object);

  const ends = isFree ? [] : [...new Set([subject, object])].filter((term) => term && isVariable(term));
  const contexts = Map.groupBy(ends, (end) => contextOf(place.scope, end).map(({ text }) => text).join(" . "));
  const selectOf = ([context, variables]) => context && `{ SELECT DISTINCT ${variables.join(" ")} { ${context} } ${limit} }`;
  return [...[...contexts].map(selectOf), inGraph(graph, own)].join(" ");
}

/** The pattern of a predicate that follows a part of a path, such as `:a | :b / ^`. */
function stepOf(subject, path, object = "?other") {
  const branch = path.slice(path.lastIndexOf("|") + 1);
  const steps = branch.slice(0, Math.max(0, branch.lastIndexOf("/")));
  const [way, node] = steps.length > 0 ? [`${subject} ${steps.join(" ")} ?node .`, "?node"] : ["", subject];
  return `${way} ${branch.at(-1) === "^" ? `${object} ?term ${node}` : `${node} ?term ${object}`}`;
}

/** Null if all terms are wanted. */
function conditionOf({ start, words, isLiteral }) {
  const inLiteral = `isLiteral(?term) && ${contains("STR(?term)", words)}`;
  if (isLiteral) return inLiteral;
  const begins = `isIRI(?term) && STRSTARTS(STR(?term), ${stringLiteral(start)})`;
  if (!words) return start ? begins : null;

  const inName = contains("STR(?term)", words, "", "[^/#]*/?$");
  const label = labelPattern(NAMES, "", "?term");
  const inLabel = `EXISTS { { ${label} } UNION { GRAPH ?labels { ${label} } } FILTER (${contains("?label", words)}) }`;
  return `(${begins} && (${inName} || ${inLabel}) || ${start ? "false" : inLiteral})`;
}

function keyOf(text, { union, infer }) {
  return JSON.stringify([text, union, infer]);
}

/** @returns {Answer} */
function answerTo(text, { union, infer }) {
  const key = keyOf(text, { union, infer });
  if (answers.get(key)?.timeMs > Date.now() - KEPT_MS) return answers.get(key);

  const answer = { request: new AbortController(), timeMs: Date.now() };
  answer.ended = select(text, { union, infer, timeoutS: TIMEOUT_S, signal: answer.request.signal }).then(
    (rows) => (answer.rows = rows.map(({ term, count }) => ({ term, count: Number(count.value) }))),
    () => (answer.hasFailed = true),
  );
  answers.set(key, answer);
  if (answers.size > KEPT_MAX) answers.delete(answers.keys().next().value);
  return answer;
}

/** The user has typed on, so the database need not finish the queries for the earlier text. */
function cancelAllBut(texts, options) {
  const kept = texts.map((text) => keyOf(text, options));
  for (const [key, { rows, hasFailed, request }] of answers) {
    if (rows || hasFailed || kept.includes(key)) continue;
    request.abort();
    answers.delete(key);
  }
}
