// Decides what may complete the text before the caret. Predicates and objects come from the data, by way of `fitting.js`.

import { fittingTerms } from "./fitting.js";
import { clip, number } from "./format.js";
import { labelOf, loadLabels, loadLabelsOf } from "./labels.js";
import { KEYWORDS, significantTokens, tokens } from "./lexer.js";
import { placeAt } from "./patterns.js";
import { declaration, declaredPrefixes, knownPrefixes, prefixedName } from "./prefixes.js";
import { select } from "./result.js";
import { search } from "./search.js";
import { folded, isIri, literalText, stringLiteral } from "./syntax.js";
import { localName } from "./terms.js";
import { vocabulary } from "./vocabulary.js";

/**
 * `prologue` goes before the first line. `note` is the kind, or the number of facts.
 * @typedef {{text: string, note: string, label?: string, prologue?: string, term?: import("./terms.js").Term}} Completion
 * @typedef {object} Word What is being completed.
 * @property {string} source the whole text
 * @property {string} typed from `start` to the caret
 * @property {number} start
 * @property {number} end of what a completion replaces
 * @property {import("./lexer.js").Token} [token]
 * @property {import("./patterns.js").Place} [place]
 * @property {boolean} isRequested by a key; otherwise the user is just typing, and less is offered
 */

export const COMPLETIONS_MAX = 50;
const RESOURCES_MAX = 20;
const RESOURCES_TIMEOUT_S = 2;
/** A longer literal is a text, which no query would spell out. */
const LITERAL_CHARACTERS_MAX = 200;

/** @type {(source: string, caret: number, isRequested: boolean) => Word | null} Null where nothing is completed. */
export function wordAt(source, caret, isRequested) {
  const token = [...tokens(source)].find(({ start, end }) => start < caret && caret <= end);
  const openIri = token?.kind === "string" ? undefined : /<[a-z][^\s<>"{}]*$/i.exec(source.slice(0, caret))?.[0];
  const isOpenString = token?.kind === "string" && /^["'][^"'\\]*$/.test(source.slice(token.start, caret));
  const isClosed = token?.kind === "iri" || (token?.kind === "string" && !isOpenString);
  if (isClosed || (token?.kind === "comment" && !openIri)) return null;

  // A number is complete as it is, so it opens no list by itself.
  const isNumber = token?.kind === "number" && isRequested;
  const isWord = !openIri && (isOpenString || isNumber || ["word", "keyword", "name", "variable"].includes(token?.kind));
  const start = isWord ? token.start : caret - (openIri?.length ?? 0);
  // A string without its closing quote has swallowed the rest of the line.
  const isUnclosed = isOpenString && (token.text.length === 1 || token.text.at(-1) !== token.text[0]);
  const end = isWord && !isUnclosed ? token.end : caret;
  const place = placeAt(source, start, end);
  if (isOpenString && place?.position !== "object") return null;
  return { source, typed: source.slice(start, caret), start, end, token: isWord ? token : undefined, place, isRequested };
}

/** @param {Word} word */
export function asksTheData({ place, token }) {
  const isTerm = place && place.position !== "subject" && token?.kind !== "variable";
  return Boolean(isTerm) && place.scope.kind !== "service";
}

/** @type {(word: Word) => Completion[]} Those that need no request, the best first. */
export function knownCompletions(word) {
  const { source, typed, start, token, isRequested } = word;
  if (!isRequested && typed.length < 2 && typed !== ":") return [];
  const terms = asksTheData(word) ? [] : vocabularyTerms();

  let candidates;
  if (/\bPREFIX\s+$/i.test(source.slice(0, start))) candidates = declarations();
  else if (typed.startsWith("<")) candidates = terms.map((term) => ({ ...term, text: `<${term.term.value}>` }));
  else if (token?.kind === "variable") candidates = variables(source, token);
  else if (asksTheData(word)) candidates = typed ? [...keywordsAt(word), ...prefixes(source)] : [];
  else candidates = [...keywords(), ...prefixes(source), ...named(terms, source)];
  return isFinished(word, candidates) ? [] : matching(candidates, word);
}

/**
 * The predicates or objects that fit the patterns around a word.
 * @param {Word} word for which `asksTheData` holds
 * @param {{union?: boolean, infer?: boolean}} options
 * @param {boolean} readsAllLabels also those in other languages than the one that is shown
 * @returns {Promise<{completions: Completion[], better?: Promise<unknown>}>}
 */
export async function fittingCompletions(word, options, readsAllLabels = false) {
  const { source, typed, start, place, isRequested } = word;
  const followsTerm = /[^\s;,.{[] $/.test(source.slice(0, start));
  if (!isRequested && !typed && !followsTerm) return { completions: [] };

  const fitting = await fittingTerms(source, place, { ...wantedBy(word), readsAllLabels }, options);
  if (!fitting) return { completions: matching(named(vocabularyTerms(), source), word) };
  const { entries, isSample, isFiltered, better } = fitting;
  const usable = entries.filter(({ term }) => canBeWritten(term));
  const offered = isFiltered || !typed ? usable.slice(0, COMPLETIONS_MAX) : usable;
  await loadLabelsOf(offered.map(({ term }) => term));

  const counted = offered.map(({ term, count }) => completionOf(term, `${number(count)}${isSample ? "+" : ""}`));
  const candidates = named(counted, source, typed.startsWith("<"));
  if (isFinished(word, candidates)) return { completions: [] };
  const completions = isFiltered ? ranked(candidates, word) : matching(candidates, word);
  const mayHaveMissed = typed && completions.length === 0 && !isFiltered && !better && !readsAllLabels;
  return mayHaveMissed ? fittingCompletions(word, options, true) : { completions, better };
}

/**
 * For a prefixed name such as `world:Ger`: the resources of that namespace whose names begin so, or whose labels have it.
 * @type {(word: Word, signal: AbortSignal) => Promise<Completion[]>}
 */
export async function resourceCompletions(word, signal) {
  const { start: namespace, words: local } = wantedBy(word);
  const isKnown = (iri) => vocabulary.predicates.has(iri) || vocabulary.classes.has(iri);
  if (!namespace || local.length < 2 || isKnown(namespace + local)) return [];

  const begins = `STRSTARTS(STR(?resource), ${stringLiteral(namespace + local)})`;
  const text = `SELECT DISTINCT ?resource { ?resource ?p ?o FILTER (${begins}) } LIMIT ${RESOURCES_MAX}`;
  // Either scan may take too long. The other one still helps.
  const [byName, byLabel] = await Promise.allSettled([
    select(text, { signal, timeoutS: RESOURCES_TIMEOUT_S }),
    search(local, signal, namespace).next(),
  ]);
  const names = (byName.value ?? []).map(({ resource }) => resource.value).sort();
  if (names.includes(namespace + local)) return [];

  const labelled = (byLabel.value?.value.hits ?? []).slice(0, RESOURCES_MAX).map(({ iri }) => iri);
  const iris = [...new Set([...names, ...labelled])].filter((iri) => !isKnown(iri));
  await loadLabels(iris);
  return named(iris.map(asCompletion("resource")), word.source);
}

/** @returns {import("./fitting.js").Wanted} */
function wantedBy({ source, typed }) {
  if (/^["']/.test(typed)) return { start: "", words: typed.slice(1), isLiteral: true };
  if (typed.startsWith("<")) return { start: typed.slice(1), words: "", isLiteral: false };
  const [, prefix, local] = /^([^:]*):(.*)$/.exec(typed) ?? [];
  const namespace = knownPrefixes(source).get(prefix);
  return { start: namespace ?? "", words: namespace ? local : typed, isLiteral: false };
}

/** After a complete word, Enter has to begin a line. */
function isFinished({ typed, token, isRequested }, candidates) {
  const isCandidate = candidates.some(({ text }) => text === typed && !text.endsWith(":"));
  return !isRequested && (token?.kind === "keyword" || isCandidate);
}

function canBeWritten({ type, value }) {
  return type === "uri" ? isIri(value) : type === "literal" && value.length <= LITERAL_CHARACTERS_MAX;
}

function vocabularyTerms() {
  return [...[...vocabulary.predicates].map(asCompletion("predicate")), ...[...vocabulary.classes].map(asCompletion("class"))];
}

function asCompletion(note) {
  return (value) => completionOf({ type: "uri", value }, note);
}

function completionOf(term, note) {
  const label = term.type === "uri" ? labelOf(term.value)?.value : undefined;
  return { term, note, label: label && clip(label, 80) };
}

function declarations() {
  return [...knownPrefixes()].map(([name, namespace]) => ({ text: `${name}: <${namespace}>`, note: "prefix" }));
}

function variables(source, typed) {
  const others = significantTokens(source).filter(({ kind, start }) => kind === "variable" && start !== typed.start);
  return [...new Set(others.map(({ text }) => text))].map((text) => ({ text, note: "variable" }));
}

function keywords() {
  return [...KEYWORDS].map((text) => ({ text, note: "keyword" }));
}

/** After a semicolon, the patterns of a subject may also end. */
function keywordsAt({ source, start }) {
  return significantTokens(source.slice(0, start)).at(-1).text === ";" ? keywords() : [];
}

function prefixes(source) {
  const prologue = prologueFor(source);
  return [...knownPrefixes(source)].map(([name, note]) => ({ text: `${name}:`, note, prologue: prologue(`${name}:`) }));
}

/** Gives terms their texts, with prefixed names where a prefix fits. */
function named(completions, source, wantsIris = false) {
  const known = knownPrefixes(source);
  const prologue = prologueFor(source);
  const nameOf = (iri) => (!wantsIris && prefixedName(iri, known)) || `<${iri}>`;
  return completions.map((completion) => {
    const { term } = completion;
    const text = term.type === "uri" ? nameOf(term.value) : literalText(term, nameOf);
    const name = term.type === "uri" ? text : (/"\^\^([^"]*)$/.exec(text)?.[1] ?? "");
    return { ...completion, text, prologue: prologue(name) };
  });
}

/** Gives the declaration that a name lacks. */
function prologueFor(source) {
  const known = knownPrefixes(source);
  const declared = declaredPrefixes(source);
  return (name) => {
    const prefix = /^([^<:]*):/.exec(name)?.[1];
    return prefix === undefined || declared.has(prefix) ? "" : declaration(prefix, known.get(prefix));
  };
}

/** Those that begin with what is typed, and the terms that have it in their names or labels. */
function matching(candidates, word) {
  const { start, words, isLiteral } = wantedBy(word);
  const hasWords = ({ term, label = "" }) => {
    const isOfKind = term.type === "uri" ? !isLiteral && term.value.startsWith(start) : !start;
    return isOfKind && [nameOf(term), label].some((text) => folded(text).includes(folded(words)));
  };
  const begins = ({ text }) => folded(text).startsWith(folded(word.typed));
  const found = candidates.filter((other) => other.text !== word.typed && (begins(other) || (other.term && hasWords(other))));
  return ranked(found, word);
}

/** Those whose text, name or label is what is typed come first, and then those that begin so. Otherwise the order stays. */
function ranked(completions, word) {
  const words = folded(wantedBy(word).words);
  const rank = ({ text, term, label }) => {
    const names = [term && nameOf(term), label].filter(Boolean).map(folded);
    if (words && names.includes(words)) return 0;
    return folded(text).startsWith(folded(word.typed)) || names.some((name) => name.startsWith(words)) ? 1 : 2;
  };
  return completions.toSorted((a, b) => rank(a) - rank(b)).slice(0, COMPLETIONS_MAX);
}

function nameOf({ type, value }) {
  return type === "uri" ? localName(value) : value;
}
