// Decides what may complete the text before the caret.

import { KEYWORDS, tokens } from "./lexer.js";
import { declaration, declaredPrefixes, knownPrefixes, prefixedName } from "./prefixes.js";
import { vocabulary } from "./vocabulary.js";

/**
 * `text` replaces the source from `start` to `end`; `prologue` goes before the first line.
 * @typedef {{text: string, note: string, prologue?: string, start: number, end: number}} Completion
 */

const COMPLETIONS_MAX = 50;

/**
 * @param {string} source
 * @param {number} caret
 * @param {boolean} isRequested by a key; otherwise the user is just typing, and less is offered
 * @returns {Completion[]} the best first
 */
export function completions(source, caret, isRequested) {
  const all = [...tokens(source)];
  const token = all.find(({ start, end }) => start < caret && caret <= end);
  const openIri = /<[a-z][^\s<>"{}]*$/i.exec(source.slice(0, caret))?.[0];
  if (["string", "iri"].includes(token?.kind) || (token?.kind === "comment" && !openIri)) return [];
  const isWord = ["word", "keyword", "name", "variable"].includes(token?.kind);
  const typed = openIri ?? (isWord ? source.slice(token.start, caret) : "");
  if (!isRequested && typed.length < 2 && typed !== ":") return [];
  const start = caret - typed.length;
  const end = isWord && !openIri ? token.end : caret;

  let candidates;
  if (/\bPREFIX\s+$/i.test(source.slice(0, start))) candidates = declarations();
  else if (openIri) candidates = terms().map(({ iri, note }) => ({ text: `<${iri}>`, note }));
  else if (token?.kind === "variable") candidates = variables(all.filter((other) => other !== token));
  else candidates = [...[...KEYWORDS].map((text) => ({ text, note: "keyword" })), ...names(source)];

  // After a complete word, Enter has to begin a line.
  const isComplete = token?.kind === "keyword" || candidates.some(({ text }) => text === typed && !text.endsWith(":"));
  if (isComplete && !isRequested) return [];
  return matching(candidates, typed).map((candidate) => ({ ...candidate, start, end }));
}

function declarations() {
  return [...knownPrefixes()].map(([name, namespace]) => ({ text: `${name}: <${namespace}>`, note: "prefix" }));
}

function terms() {
  return [
    ...[...vocabulary.predicates].map((iri) => ({ iri, note: "predicate" })),
    ...[...vocabulary.classes].map((iri) => ({ iri, note: "class" })),
  ];
}

function variables(all) {
  const texts = all.filter(({ kind }) => kind === "variable").map(({ text }) => text);
  return [...new Set(texts)].map((text) => ({ text, note: "variable" }));
}

function names(source) {
  const known = knownPrefixes(source);
  const declared = declaredPrefixes(source);
  const prologue = (prefix) => (declared.has(prefix) ? "" : declaration(prefix, known.get(prefix)));
  return [
    ...[...known].map(([prefix, namespace]) => ({ text: `${prefix}:`, note: namespace, prologue: prologue(prefix) })),
    ...terms().map(({ iri, note }) => {
      const text = prefixedName(iri, known);
      return text ? { text, note, prologue: prologue(text.split(":")[0]) } : { text: `<${iri}>`, note };
    }),
  ];
}

/** Those that begin with what is typed, then the predicates and classes that contain it. */
function matching(candidates, typed) {
  const wanted = typed.toLowerCase();
  const others = candidates.filter(({ text }) => text !== typed);
  const beginning = others.filter(({ text }) => text.toLowerCase().startsWith(wanted));
  const containing = others.filter(
    ({ text, note }) => ["predicate", "class"].includes(note) && text.toLowerCase().includes(wanted),
  );
  const ranked = typed ? [...beginning, ...containing] : [...containing, ...beginning];
  return [...new Set(ranked)].slice(0, COMPLETIONS_MAX);
}
