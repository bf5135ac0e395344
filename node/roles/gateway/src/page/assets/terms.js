// RDF terms as elements, texts and numbers.

import { copy } from "./clipboard.js";
import { isGeometry } from "./datatypes.js";
import { fill, html } from "./dom.js";
import { clip, number } from "./format.js";
import { labelOf, loadLabels } from "./labels.js";
import { prefixedName } from "./prefixes.js";
import { resourceLink, termLink } from "./routes.js";

/**
 * As in SPARQL's JSON results. The value of a triple term is `{subject, predicate, object}`.
 * @typedef {{type: string, value: any, datatype?: string, "xml:lang"?: string, "its:dir"?: string}} Term
 * @typedef {import("./prefixes.js").Prefixes} Prefixes
 */

const XSD = "http://www.w3.org/2001/XMLSchema#";
const NUMERIC = /#(\w*(integer|int|long|short|byte)|decimal|double|float)$/i;
const CHARACTERS_MAX = 500;
const GEOMETRY_CHARACTERS_MAX = 100;
/** A browser takes seconds to lay out a much longer text, so a longer literal can only be copied. */
const UNFOLDED_CHARACTERS_MAX = 100_000;
/** Longer labels of blank nodes, and longer namespaces, are shortened. */
const LABEL_CHARACTERS_MAX = 12;
const NAMESPACE_CHARACTERS_MAX = 40;
/** The last parts of IRIs that say nothing alone: the usual words for "the thing itself", numbers and hashes. */
const VAGUE = /^(?:this|id|me|it|i|about|thing|self|index|resource|entity|\P{L}*|(?=.*\d[a-f-])[\da-f-]{4,})[/#]*$/iu;
const VAGUE_PARTS_MAX = 2;

/**
 * A resource links to the browse page by its label, and its IRI follows. Without a label or a prefix, the link is the last
 * part of the IRI, and the rest follows.
 * @type {(term: Term | undefined, prefixes: Prefixes) => HTMLElement | null}
 */
export function termView(term, prefixes) {
  switch (term?.type) {
    case "uri":
      return resourceView(term.value, prefixes, true);
    case "bnode":
      return html("a", { class: "muted", href: termLink(term), title: `_:${term.value}` }, shortText(term));
    case "triple":
      return html(
        "span",
        {},
        "<<( ",
        parts(term).map((part) => [termView(part, prefixes), " "]),
        ")>>",
      );
    case "literal":
      return literalView(term, prefixes);
    default:
      return null;
  }
}

/** @type {typeof termView} As `termView`, but nothing follows the link. Its tooltip is the IRI. */
export function nameView(term, prefixes) {
  return term?.type === "uri" ? resourceView(term.value, prefixes, false) : termView(term, prefixes);
}

/** @type {(term: Term) => string} The label of a resource if it is loaded, or else the short text. */
export function displayName(term) {
  if (term.type === "triple") return `<<( ${parts(term).map(displayName).join(" ")} )>>`;
  return (term.type === "uri" && labelOf(term.value)?.value) || shortText(term);
}

/** @type {(term: Term) => string} Of an IRI only the end. */
export function shortText(term) {
  if (term.type === "triple") return `<<( ${parts(term).map(shortText).join(" ")} )>>`;
  if (term.type === "uri") return splitIri(term.value, new Map()).name.replace(/(?<=.)[/#]+$/, "");
  if (term.type !== "bnode") return term.value;
  // The labels of one file differ at their ends.
  return `_:${term.value.length > LABEL_CHARACTERS_MAX ? `…${term.value.slice(-LABEL_CHARACTERS_MAX / 2)}` : term.value}`;
}

/** @type {(iri: string) => string} */
export function localName(iri) {
  return iri.split(/[/#:]/).findLast(Boolean) ?? iri;
}

/** @type {(term: Term) => string} Equal for equal terms. */
export function termKey(term) {
  if (term.type === "triple") return `(${parts(term).map(termKey)})`;
  return JSON.stringify([term.type, term.value, term.datatype, term["xml:lang"], term["its:dir"]]);
}

/** @type {(term: Term | undefined) => number | null} The value of a finite number or of a year. */
export function numberOf(term) {
  if (!isNumeric(term) && term?.datatype !== `${XSD}gYear`) return null;
  const value = parseFloat(term.value);
  return Number.isFinite(value) ? value : null;
}

/** @type {(term: Term | undefined) => number | null} Unix milliseconds of a date or dateTime. */
export function timeOf(term) {
  const time = term?.datatype?.startsWith(`${XSD}date`) ? Date.parse(term.value) : NaN;
  return Number.isNaN(time) ? null : time;
}

function resourceView(iri, prefixes, showsIri) {
  const { namespace, name } = splitIri(iri, prefixes);
  const link = html("a", { href: resourceLink(iri), title: iri }, name);
  const view = html("span", { class: "resource" });
  const draw = (rest) => fill(view, link, showsIri && rest && [" ", html("small", { title: iri }, rest)]);
  draw(namespace);
  const showLabel = () => {
    const label = labelOf(iri);
    if (!label) return;
    fill(link, html("bdi", { lang: label["xml:lang"], dir: label["its:dir"] }, label.value));
    if (showsIri) draw(namespace + name);
  };
  if (labelOf(iri)) showLabel();
  else loadLabels([iri]).then(showLabel);
  return view;
}

/** A prefixed name, or else the last part of an IRI and a short form of what comes before it. */
function splitIri(iri, prefixes) {
  const prefixed = prefixedName(iri, prefixes);
  // A graph is often named like a namespace, and `yso:` alone says little.
  if (prefixed && !prefixed.endsWith(":")) return { namespace: "", name: clip(prefixed, CHARACTERS_MAX) };
  const [, start, path] = /^([^/#]+(?:\/\/[^/#]*[/#]|\/(?!\/)|#))(.+)$/.exec(iri) ?? [];
  if (!path) return { namespace: "", name: clip(iri, CHARACTERS_MAX) };
  const parts = path.match(/[^/#]+[/#]*|[/#]+/g);
  const host = start.replace(/^https?:\/\//i, "");
  // A vague part says more together with those before it, as in `place/4711` and `rome#this`, or else with the host.
  const telling = parts.findLastIndex((part, i) => !VAGUE.test(part) || i < parts.length - VAGUE_PARTS_MAX);
  if (telling < 0) return { namespace: "", name: clip(host + path, CHARACTERS_MAX) };
  const name = parts.splice(telling).join("");
  const isLong = (host + parts.join("")).length > NAMESPACE_CHARACTERS_MAX && parts.length > 1;
  const namespace = host + (isLong ? `…/${parts.at(-1)}` : parts.join(""));
  return { namespace: clip(namespace, CHARACTERS_MAX), name: clip(name, CHARACTERS_MAX) };
}

function literalView(term, prefixes) {
  const { value, datatype } = term;
  const length = isGeometry(term) ? GEOMETRY_CHARACTERS_MAX : CHARACTERS_MAX;
  const text = html("bdi", { class: "literal", dir: term["its:dir"], title: datatype }, clip(value, length));
  const showAll = ({ target }) => {
    text.textContent = value;
    target.remove();
  };
  const [action, onclick] =
    value.length > UNFOLDED_CHARACTERS_MAX
      ? [`Copy all ${number(value.length)} characters`, () => copy(value, "Literal")]
      : ["Show all", showAll];
  const more = value.length > length && html("button", { class: "small", onclick }, action);
  let tag = null;
  if (term["xml:lang"]) tag = `@${[term["xml:lang"], term["its:dir"]].filter(Boolean).join("--")}`;
  else if (datatype && datatype !== `${XSD}string` && !isNumeric(term)) tag = splitIri(datatype, prefixes).name;
  return html("span", {}, text, more, tag && html("small", { class: "tag", title: datatype }, tag));
}

function isNumeric(term) {
  return term?.datatype?.startsWith(XSD) && NUMERIC.test(term.datatype);
}

function parts({ value }) {
  return [value.subject, value.predicate, value.object];
}
