// Prefixes: those that a query declares, the gateway's standard ones, and those derived from namespaces in the data.

import { isUpdate, significantTokens } from "./lexer.js";

/** @typedef {Map<string, string>} Prefixes From the name, without its colon, to the namespace. */

const DERIVED_MAX = 200;
const LOCAL_NAME = /^(?:[\p{L}\d_](?:[\p{L}\d_.-]*[\p{L}\d_-])?)?$/u;

/** @type {Prefixes} */
let standard = new Map();
/** @type {Prefixes} */
const derived = new Map();

/** @param {Record<string, string>} prefixes */
export function setStandardPrefixes(prefixes) {
  standard = new Map(Object.entries(prefixes));
}

/**
 * Names the namespace of an IRI after its last word: `world:` for `https://example.org/world/capital`.
 * @param {string} iri
 */
export function derivePrefix(iri) {
  const namespace = /^.*[/#]/.exec(iri)?.[0];
  if (!namespace || derived.size >= DERIVED_MAX) return;
  if ([...standard.values(), ...derived.values()].includes(namespace)) return;
  const words = namespace.toLowerCase().match(/(?<=\/(?:www\.)?)[a-z][a-z\d]*/g);
  const word = words?.at(-1) ?? "ns";
  let name = word;
  for (let n = 2; standard.has(name) || derived.has(name); n++) name = word + n;
  derived.set(name, namespace);
}

/** @type {(source?: string) => Prefixes} All prefixes; those that `source` declares come first and win. */
export function knownPrefixes(source = "") {
  const declared = declaredPrefixes(source);
  return new Map([...declared, ...standard, ...derived, ...declared]);
}

/** @type {(source: string) => Prefixes} */
export function declaredPrefixes(source) {
  const prefixes = new Map();
  significantTokens(source).forEach((token, i, all) => {
    if (token.text.toUpperCase() !== "PREFIX" || all[i + 1]?.kind !== "name") return;
    prefixes.set(all[i + 1].text.slice(0, -1), all[i + 2]?.kind === "iri" ? all[i + 2].text.slice(1, -1) : "");
  });
  return prefixes;
}

/** @type {(source: string) => string} The lines that declare the known prefixes which `source` uses undeclared. */
export function missingDeclarations(source) {
  const declared = declaredPrefixes(source);
  // A derived prefix is a guess, and no update writes by a guess that the user has not seen.
  const known = isUpdate(source) ? standard : knownPrefixes();
  const names = significantTokens(source).filter(({ kind }) => kind === "name");
  return [...new Set(names.map(({ text }) => text.split(":")[0]))]
    .filter((name) => known.has(name) && !declared.has(name))
    .map((name) => declaration(name, known.get(name)))
    .join("");
}

/** @type {(name: string, namespace: string) => string} */
export function declaration(name, namespace) {
  return `PREFIX ${name}: <${namespace}>\n`;
}

/** @type {(iri: string, prefixes: Prefixes) => string | undefined} */
export function prefixedName(iri, prefixes) {
  for (const [name, namespace] of prefixes) {
    if (!namespace || !iri.startsWith(namespace)) continue;
    const local = iri.slice(namespace.length);
    if (LOCAL_NAME.test(local)) return `${name}:${local}`;
  }
}

/** @type {(text: string) => string} The IRI of a prefixed name, or of an IRI with or without angle brackets. */
export function expand(text) {
  const [, name, local] = /^([^:]*):(?!\/\/)(.*)$/.exec(text) ?? [];
  const namespace = knownPrefixes().get(name);
  return namespace ? namespace + local : text.replace(/^<(.*)>$/, "$1");
}
