// The labels of resources, in the user's language. They are read when a resource is shown, many in one query.

import { clip } from "./format.js";
import { languageRank, wantedLanguages } from "./language.js";
import { select } from "./result.js";
import { iriRef, isIri, stringLiteral } from "./syntax.js";

const SKOS = "http://www.w3.org/2004/02/skos/core#";
const SKOS_XL = "http://www.w3.org/2008/05/skos-xl#";

/** @type {string[]} The properties that name a resource, the best first. Those of SKOS-XL lead to a resource that has the text. */
export const NAMES = [];
/** @type {string[]} The properties with further names, by which a resource is only found. */
export const SYNONYMS = [];
const LITERAL_FORM = `${SKOS_XL}literalForm`;

const RESOURCES_PER_QUERY = 250;
const CHARACTERS_MAX = 200;
const TIMEOUT_S = 5;
/** Beyond this, a page that stays open for days starts afresh. */
const KEPT_MAX = 50_000;

/** @typedef {{loading: Promise<void>, label?: import("./terms.js").Term}} Entry */

/** @type {Map<string, Entry>} */
let entries = new Map();
/** @type {{wanted: Map<string, Entry>, loading: Promise<void>} | null} The resources of the next query. */
let batch = null;

/** @param {{names: string[], synonyms: string[]}} properties of the gateway. Each one of SKOS has a counterpart in SKOS-XL. */
export function setLabelProperties({ names, synonyms }) {
  const withCounterpart = (iri) => (iri.startsWith(SKOS) ? [iri, iri.replace(SKOS, SKOS_XL)] : iri);
  NAMES.push(...names.flatMap(withCounterpart));
  SYNONYMS.push(...synonyms.flatMap(withCounterpart));
}

/** @type {(iri: string) => import("./terms.js").Term | undefined} The label of a resource, once it is loaded. */
export const labelOf = (iri) => entries.get(iri)?.label;

/** After the data or the language has changed. */
export function forgetLabels() {
  entries = new Map();
}

/** @type {(iris: string[]) => Promise<unknown>} Never fails: a resource whose label cannot be read shows its IRI. */
export function loadLabels(iris) {
  if (entries.size > KEPT_MAX) forgetLabels();
  return Promise.all(new Set(iris.filter(isIri).map((iri) => (entries.get(iri) ?? enqueue(iri)).loading)));
}

/** @type {(terms: (import("./terms.js").Term | undefined)[]) => Promise<unknown>} */
export function loadLabelsOf(terms) {
  return loadLabels(terms.filter((term) => term?.type === "uri").map(({ value }) => value));
}

/**
 * A pattern that binds a resource, `?property` and `?label`.
 * @param {string[]} properties
 * @param {string} bindings begin each branch of the pattern
 */
export function labelPattern(properties, bindings = "", resource = "?resource") {
  const isIndirect = (property) => property.startsWith(SKOS_XL) && property !== LITERAL_FORM;
  const values = (list) => `${bindings} VALUES ?property { ${list.map(iriRef).join(" ")} }`;
  const direct = `${values(properties.filter((property) => !isIndirect(property)))} ${resource} ?property ?label`;
  const indirect = `${values(properties.filter(isIndirect))} ${resource} ?property [ <${LITERAL_FORM}> ?label ]`;
  return `{ ${direct} } UNION { ${indirect} }`;
}

function enqueue(iri) {
  if (!batch || batch.wanted.size === RESOURCES_PER_QUERY) {
    const wanted = new Map();
    // What the current task draws goes into one query.
    batch = { wanted, loading: Promise.resolve().then(() => read(wanted)) };
  }
  const entry = { loading: batch.loading };
  batch.wanted.set(iri, entry);
  entries.set(iri, entry);
  return entry;
}

/** Other languages are read only where needed: a resource of Wikidata has hundreds. */
async function read(wanted) {
  batch = null;
  const tests = wantedLanguages().map((tag) => `LANGMATCHES(LANG(?label), ${stringLiteral(tag.split("-")[0])})`);
  try {
    await readBest(wanted, ['LANG(?label) = ""', ...new Set(tests)].join(" || "));
    await readBest(wanted, "isLiteral(?label)");
  } catch {
    // They are asked for again when they are shown next.
    for (const [iri, { label }] of wanted) if (!label) entries.delete(iri);
  }
}

async function readBest(wanted, condition) {
  const missing = [...wanted.keys()].filter((iri) => !wanted.get(iri).label);
  if (missing.length === 0) return;
  const properties = [...NAMES, LITERAL_FORM];
  const pattern = labelPattern(properties, `VALUES ?resource { ${missing.map(iriRef).join(" ")} }`);
  const text = `SELECT ?resource ?property ?label { ${pattern} FILTER (${condition}) }`;
  const rows = (await select(text, { timeoutS: TIMEOUT_S })).filter(({ label }) => label.value.trim());
  const ranked = rows.map((row) => ({ ...row, rank: languageRank(row.label["xml:lang"]) }));
  const place = ({ property }) => properties.indexOf(property.value);
  ranked.sort((a, b) => a.rank - b.rank || place(a) - place(b) || a.label.value.localeCompare(b.label.value));
  for (const { resource, label } of ranked) {
    wanted.get(resource.value).label ??= { ...label, value: clip(label.value, CHARACTERS_MAX) };
  }
}
