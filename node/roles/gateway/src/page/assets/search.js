// Finds resources by the words of their labels, in all graphs and languages. Labels without a text index are scanned.

import { settings } from "./database.js";
import { NAMES, SYNONYMS, labelPattern } from "./labels.js";
import { languageRank } from "./language.js";
import { select } from "./result.js";
import { contains, folded, iriRef, stringLiteral } from "./syntax.js";
import { shortText } from "./terms.js";
import { vocabulary } from "./vocabulary.js";

/** @typedef {{iri: string, match?: import("./terms.js").Term}} Hit With the label in which the words were found. */

const LABELS_MAX = 200;
const WORDS_MAX = 8;
const TEXT_QUERY = "<http://jena.apache.org/text#query>";
const TIMEOUT_S = 10;

/**
 * Yields the hits, the best first. If there are many, it yields the first that were found, and then the best of all.
 * @param {string} text
 * @param {AbortSignal} signal
 * @param {string} namespace of the resources
 * @returns {AsyncGenerator<{hits: Hit[], hasMore: boolean}>}
 */
export async function* search(text, signal, namespace = "") {
  const words = text.trim().split(/\s+/).slice(0, WORDS_MAX);
  const conditions = [
    ...words.map((word) => contains("?label", word)),
    "isIRI(?resource)",
    `STRSTARTS(STR(?resource), ${stringLiteral(namespace)})`,
  ];
  const pattern = `${candidates(words)} FILTER (${conditions.join(" && ")})`;
  const named = namespace ? [] : inVocabulary(words);
  for (const order of ["", `ORDER BY DESC(${contains("?label", words.join(" "), "^")}) STRLEN(?label)`]) {
    const query = `SELECT ?resource ?label { ${pattern} } ${order} LIMIT ${LABELS_MAX}`;
    const rows = await select(query, { signal, timeoutS: TIMEOUT_S });
    const found = rows.map(({ resource, label }) => ({ iri: resource.value, match: label }));
    const hasMore = rows.length === LABELS_MAX;
    yield { hits: ranked([...found, ...named], folded(words.join(" "))), hasMore };
    if (!hasMore) return;
  }
}

/** At least the labels with these words. Letters between wildcards mean the same to every analyzer. */
function candidates(words) {
  const parts = words.flatMap((word) => word.match(/[\p{L}\p{N}][\p{L}\p{N}\p{M}]{0,11}/u) ?? []);
  const properties = [...NAMES, ...SYNONYMS];
  const indexed = properties.filter((property) => parts.length > 0 && property in settings.text_indexes);
  const scanned = labelPattern(properties.filter((property) => !indexed.includes(property)));
  if (indexed.length === 0) return scanned;
  const query = stringLiteral(parts.map((part) => `+*${part}*`).join(" "));
  return `{ (?resource ?score ?label) ${TEXT_QUERY} (${indexed.map(iriRef).join(" ")} ${query}) } UNION ${scanned}`;
}

/** Classes and predicates often have no label in the data, but a telling IRI. */
function inVocabulary(words) {
  const hits = [...vocabulary.classes, ...vocabulary.predicates].map((iri) => ({ iri }));
  return hits.filter((hit) => words.every((word) => textOf(hit).includes(folded(word))));
}

function textOf({ iri, match }) {
  return folded(match?.value ?? shortText({ type: "uri", value: iri }));
}

/** One hit for each resource: labels that begin with the words first, then short ones, then the user's language. */
function ranked(hits, wanted) {
  const keyed = hits.map((hit) => {
    const text = textOf(hit);
    return { hit, text, begins: Number(text.startsWith(wanted)), language: languageRank(hit.match?.["xml:lang"]) };
  });
  keyed.sort(
    (a, b) =>
      b.begins - a.begins || a.text.length - b.text.length || a.language - b.language || a.text.localeCompare(b.text),
  );
  return [...Map.groupBy(keyed, ({ hit }) => hit.iri).values()].map(([best]) => best.hit);
}
