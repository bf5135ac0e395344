// Reads the N-Triples 1.2 that the gateway writes. It does not validate.

/** @typedef {import("./terms.js").Term} Term */

const TERM = /<<\(|<([^>]*)>|_:([^\s)]+)|"([^"\\]*(?:\\.[^"\\]*)*)"(?:@([\w-]+)|\^\^<([^>]*)>)?/g;
const ESCAPE = /\\(?:u(\w{4})|U(\w{8})|(.))/g;
const CONTROLS = { t: "\t", b: "\b", n: "\n", r: "\r", f: "\f" };

/** @type {(text: string) => {subject: Term, predicate: Term, object: Term}[]} */
export function parseTriples(text) {
  return text
    .split("\n")
    .filter((line) => /^[<_]/.test(line))
    .map((line) => triple(line.matchAll(TERM)));
}

/** @type {(text: string) => Term} */
export function parseTerm(text) {
  return term(text.matchAll(TERM));
}

function triple(matches) {
  return { subject: term(matches), predicate: term(matches), object: term(matches) };
}

/** @returns {Term} */
function term(matches) {
  const [, iri, label, literal, tag, datatype] = matches.next().value;
  if (iri !== undefined) return { type: "uri", value: unescaped(iri) };
  if (label !== undefined) return { type: "bnode", value: label };
  if (literal === undefined) return { type: "triple", value: triple(matches) };
  const [language, direction] = tag?.split("--") ?? [];
  return { type: "literal", value: unescaped(literal), "xml:lang": language, "its:dir": direction, datatype };
}

function unescaped(text) {
  return text.replace(ESCAPE, (_, short, long, character) =>
    character ? (CONTROLS[character] ?? character) : String.fromCodePoint(parseInt(short ?? long, 16)),
  );
}
