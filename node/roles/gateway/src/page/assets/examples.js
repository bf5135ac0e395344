// Queries to begin with: those that the database has saved, the questions of the demo if its sample is loaded, and some that assume
// no vocabulary.

import { info } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { clip, number } from "./format.js";
import { get } from "./gateway.js";
import { isUpdate } from "./lexer.js";
import { select } from "./result.js";
import { queryLink, savedLink } from "./routes.js";
import { LISTED_MAX, savedQueries } from "./saved.js";
import { folded } from "./syntax.js";

const SHOWN_MAX = 100;
/** With so many saved queries, their list has a filter. */
const FILTERED_MIN = 8;
const HAS_SAMPLE = "ASK { <https://example.org/world/Germany> <https://example.org/world/borders> ?country }";

export const EXAMPLES = {
  "Some facts": `SELECT ?subject ?predicate ?object
WHERE {
  ?subject ?predicate ?object .
}
LIMIT 100`,

  "Classes by size": `# Counts within the first 100,000 facts. Try the chart.
SELECT ?class (COUNT(*) AS ?resources)
WHERE {
  { SELECT ?class { ?resource a ?class } LIMIT 100000 }
}
GROUP BY ?class
ORDER BY DESC(?resources)`,

  "Predicates by use": `# Counts within the first 100,000 facts.
SELECT ?predicate (COUNT(*) AS ?facts)
WHERE {
  { SELECT ?predicate { ?s ?predicate ?o } LIMIT 100000 }
}
GROUP BY ?predicate
ORDER BY DESC(?facts)`,

  "Links between resources": `# Try the graph.
CONSTRUCT { ?from ?link ?to }
WHERE {
  ?from ?link ?to .
  FILTER (isIRI(?to))
}
LIMIT 40`,

  "Insert a fact": `PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
INSERT DATA {
  <https://example.org/hello> rdfs:label "Hello, Beam"@en .
}`,
};

/** @type {string[]} Each begins with its question, as a comment. */
let questions = [];

/** @type {import("./saved.js").Saved[]} */
let saved = [];

/** @param {string} text */
export function isExample(text) {
  return [...Object.values(EXAMPLES), ...questions].includes(text);
}

/** If the cluster does not answer, the lists stay as they are. */
export async function drawExamples() {
  const item = ([name, text]) => html("li", {}, html("a", { href: queryLink(text) }, name));
  const usable = Object.entries(EXAMPLES).filter(([, text]) => info.writes || !isUpdate(text));
  fill(byId("examples"), usable.map(item));

  [questions, saved] = await Promise.all([sampleQuestions().catch(() => questions), savedQueries().catch(() => saved)]);
  fill(
    byId("questions"),
    questions.map((text) => item([text.split("\n")[0].replace(/^# /, ""), text])),
  );
  byId("sample").hidden = questions.length === 0;

  // The visitors of a public endpoint get the examples of its publisher.
  fill(byId("saved-title"), info.anonymous ? "Examples" : "Saved queries");
  byId("general").hidden = info.anonymous && saved.length > 0;
  byId("saved").hidden = saved.length === 0;
  byId("saved-filter").hidden = saved.length < FILTERED_MIN;
  byId("saved-filter").oninput = drawSaved;
  drawSaved();
}

function drawSaved() {
  const words = folded(byId("saved-filter").value).split(/\s+/);
  const hasWords = ({ title, description }) => words.every((word) => folded(`${title} ${description}`).includes(word));
  const found = saved.filter(({ text }) => info.writes || !isUpdate(text)).filter(hasWords);
  const item = ({ iri, title, description }) => {
    const note = description && html("small", {}, html("bdi", {}, clip(description, 120)));
    return html("li", {}, html("a", { href: savedLink(iri) }, html("bdi", {}, clip(title, 200)), note || null));
  };

  const notes = [
    found.length === 0 && "None has these words.",
    found.length > SHOWN_MAX && `The filter finds ${number(found.length - SHOWN_MAX)} more.`,
    saved.length === LISTED_MAX && `Only ${number(LISTED_MAX)} were read.`,
  ];
  const noteItems = notes.map((note) => note && html("li", { class: "muted" }, note));
  fill(byId("saved-queries"), found.slice(0, SHOWN_MAX).map(item), noteItems);
}

async function sampleQuestions() {
  const [{ answer }] = await select(HAS_SAMPLE, { union: undefined });
  return answer.value === "true" ? get("api/questions") : [];
}
