// Puts IRIs and the user's words into SPARQL, so that they cannot change the query around them.

import { Problem } from "./problem.js";

/** @type {(text: string) => boolean} Whether this is an absolute IRI that SPARQL can write. */
export const isIri = (text) => /^[a-z][a-z\d+.-]*:[^\p{Cc} <>"{}|^`\\]*$/iu.test(text);

/** @type {(iri: string) => string} Throws if it is no IRI. */
export function iriRef(iri) {
  if (isIri(iri)) return `<${iri}>`;
  throw new Problem({ title: "Not an IRI", detail: `${iri} is neither an absolute IRI nor a known prefixed name.` });
}

/**
 * A `u` after a backslash is itself escaped: SPARQL 1.1 replaces `\u0022` by a quote before it parses a query.
 * @type {(text: string) => string}
 */
export function stringLiteral(text) {
  const escape = (letter) => `\\u00${letter.charCodeAt(0).toString(16)}`;
  const parts = text.toWellFormed().split(/(?<=\\)([uU])/);
  return `"${parts.map((part, i) => (i % 2 === 1 ? escape(part) : JSON.stringify(part).slice(1, -1))).join("")}"`;
}

const XSD = "http://www.w3.org/2001/XMLSchema#";
/** The literals that need no quotes. */
const BARE = { [`${XSD}integer`]: /^[+-]?\d+$/, [`${XSD}decimal`]: /^[+-]?\d*\.\d+$/, [`${XSD}boolean`]: /^(true|false)$/ };

/** @type {(literal: import("./terms.js").Term, nameOf: (iri: string) => string) => string} */
export function literalText({ value, datatype, "xml:lang": language, "its:dir": direction }, nameOf) {
  if (language) return `${stringLiteral(value)}@${[language, direction].filter(Boolean).join("--")}`;
  if (!datatype || datatype === `${XSD}string`) return stringLiteral(value);
  return BARE[datatype]?.test(value) ? value : `${stringLiteral(value)}^^${nameOf(datatype)}`;
}

/** @type {(labels: string[], variable: string) => string} A pattern that binds a variable to stored blank nodes. */
export function blankNodes(labels, variable) {
  // Another text would leave the variable unbound, and then it would match every fact.
  const wrong = labels.find((label) => !/^\w([\w.-]*[\w-])?$/.test(label));
  if (wrong !== undefined) throw new Problem({ title: "Not a blank node", detail: `${wrong} is not a valid label.` });
  const values = `VALUES ?label { ${labels.map(stringLiteral).join(" ")} }`;
  return `${values} BIND (<urn:beam:function:blank-node>(?label) AS ${variable})`;
}

/** The plain form of letters that Unicode does not decompose. */
const PLAIN = { ł: "l", ø: "o", đ: "d", ħ: "h", ı: "i", ß: "ss" };

/** @type {(text: string) => string} In lower case and without accents, for comparisons. */
export const folded = (text) =>
  text
    .normalize("NFD")
    .replace(/[\u0300-\u036f]/g, "")
    .toLowerCase()
    .replace(/[łøđħıß]/g, (letter) => PLAIN[letter]);

const charactersBetween = (first, last) =>
  Array.from({ length: last - first + 1 }, (_, i) => String.fromCharCode(first + i));

/** Latin, Greek and Cyrillic letters beyond ASCII. */
const LETTERS = [...charactersBetween(0xc0, 0x24f), ...charactersBetween(0x386, 0x45f), ...charactersBetween(0x1e00, 0x1ffc)];

/** From each plain letter to the letters that add accents to it, in both cases. */
const ACCENTED = Map.groupBy(
  LETTERS.filter((letter) => /\p{L}/u.test(letter)),
  folded,
);

/**
 * A condition: the text of an expression contains these words, in any case. A plain letter matches it with accents, too.
 * @type {(expression: string, words: string, before?: string, after?: string) => string} The last two are regular expressions.
 */
export function contains(expression, words, before = "", after = "") {
  const letter = (character) => {
    const accented = ACCENTED.get(character.toLowerCase());
    if (accented) return `[${character}${accented.join("")}]`;
    return character.replace(/[\\|.?*+(){}[\]^$-]/, "\\$&");
  };
  const parts = words.normalize("NFC").match(/[sS]{2}|./gsu) ?? [];
  const pattern = parts.map((part) => (folded(part) === "ss" ? `(${letter("s")}{2}|ß)` : letter(part)));
  return `REGEX(${expression}, ${stringLiteral(before + pattern.join("") + after)}, "i")`;
}
