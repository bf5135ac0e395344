// Restrictions and other expressions of OWL as phrases of the Manchester syntax, such as "has part some Wheel".

import { TYPE } from "./vocabulary.js";

/** @typedef {import("./terms.js").Term} Term */

const OWL = "http://www.w3.org/2002/07/owl#";
/** A phrase implies these classes. */
const CLASSES = [`${OWL}Restriction`, `${OWL}Class`, "http://www.w3.org/2000/01/rdf-schema#Datatype"];

/** In a form, a name with `?` is a property of OWL, and stands for its value. */
const FORMS = [
  "?onProperty some ?someValuesFrom",
  "?onProperty only ?allValuesFrom",
  "?onProperty value ?hasValue",
  "?onProperty min ?minCardinality",
  "?onProperty max ?maxCardinality",
  "?onProperty exactly ?cardinality",
  ...["?onClass", "?onDataRange"].flatMap((range) => [
    `?onProperty min ?minQualifiedCardinality ${range}`,
    `?onProperty max ?maxQualifiedCardinality ${range}`,
    `?onProperty exactly ?qualifiedCardinality ${range}`,
  ]),
  "not ?complementOf",
  "not ?datatypeComplementOf",
  "inverse ?inverseOf",
  "one\u00a0of ?oneOf",
].map((form) => form.split(" "));

/** The properties whose value is a list, with the word between its items. */
const JOINED = { unionOf: "or", intersectionOf: "and" };

/**
 * The words and terms of a phrase. Null unless it says all that the facts say.
 * @param {import("./blank-nodes.js").Fact[]} facts of a blank node
 * @param {(list: Term) => Term[] | null} itemsOf
 * @returns {(string | Term)[] | null}
 */
export function phraseOf(facts, itemsOf) {
  const stated = facts.filter(({ predicate, other }) => predicate.value !== TYPE || !CLASSES.includes(other.value));
  const valueOf = (name) => stated.find(({ predicate }) => predicate.value === OWL + name)?.other;
  for (const [name, word] of Object.entries(JOINED)) {
    const items = stated.length === 1 && valueOf(name) && itemsOf(valueOf(name));
    if (items) return items.flatMap((item) => [word, item]).slice(1);
  }
  const isValue = (part) => part.startsWith("?");
  const complete = FORMS.filter((form) => form.filter(isValue).length === stated.length);
  const phrases = complete.map((form) => form.map((part) => (isValue(part) ? valueOf(part.slice(1)) : part)));
  return phrases.find((phrase) => phrase.every(Boolean)) ?? null;
}
