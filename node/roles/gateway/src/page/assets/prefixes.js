// Prefixes: those that a query declares, those that the database has from loaded files, and well-known ones. None is guessed.

import { significantTokens } from "./lexer.js";
import { isIri } from "./syntax.js";

/** @typedef {Map<string, string>} Prefixes From the name, without its colon, to the namespace. */

const LOCAL_NAME = /^(?:[\p{L}\d_](?:[\p{L}\d_.-]*[\p{L}\d_-])?)?$/u;

/** @type {Prefixes} */
let standard = new Map();
/** @type {Prefixes} */
let stored = new Map();

/** @param {Record<string, string>} prefixes */
export function setStandardPrefixes(prefixes) {
  standard = new Map(Object.entries(prefixes));
}

/** @param {Record<string, string>} prefixes */
export function setDatabasePrefixes(prefixes) {
  stored = new Map(Object.entries(prefixes).filter(([, namespace]) => isIri(namespace)));
}

/** @type {(source?: string) => Prefixes} Those of `source` come first and win, then those of the database. */
export function knownPrefixes(source = "") {
  const declared = declaredPrefixes(source);
  return new Map([...declared, ...stored, ...standard, ...stored, ...declared]);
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
  const known = knownPrefixes();
  const names = significantTokens(source).filter(({ kind }) => kind === "name");
  return [...new Set(names.map(({ text }) => text.split(":")[0]))]
    .filter((name) => known.has(name) && !declared.has(name))
    .map((name) => declaration(name, known.get(name)))
    .join("");
}

/**
 * The first name whose well-known prefix has another meaning in this database, unless the data has that name.
 * @type {(source: string, isInData: (iri: string) => boolean) => {token: object, prefix: string, namespace: string, usual: string} | undefined}
 */
export function surprisingName(source, isInData) {
  const known = knownPrefixes(source);
  for (const token of significantTokens(source).filter(({ kind }) => kind === "name")) {
    const [, prefix, local] = /^([^:]*):(.*)$/.exec(token.text);
    const [namespace, usual] = [known.get(prefix), standard.get(prefix)];
    const isRedefined = usual && namespace !== usual && namespace === stored.get(prefix);
    if (isRedefined && local && !isInData(namespace + local)) return { token, prefix, namespace, usual };
  }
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

/** @type {(text: string) => string | null} The IRI that a user means by a prefixed name or an IRI. Null for words. */
export function iriOf(text) {
  const [, name, local] = /^([^:\s]*):(?!\/\/)(\S*)$/.exec(text) ?? [];
  const namespace = knownPrefixes().get(name);
  if (namespace) return namespace + local;
  const iri = text.replace(/^<(.*)>$/, "$1");
  return isIri(iri) ? iri : null;
}
