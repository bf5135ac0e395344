// The text indexes and spatial indexes of the database, with their progress.

import { AdminCard, actionsCell, textInput } from "./admin-card.js";
import { dataChanged } from "./database.js";
import { choice, html } from "./dom.js";
import { binaryBytes } from "./format.js";
import { addIndex, dropIndex, get } from "./gateway.js";
import { sleep } from "./poll.js";
import { iriOf, knownPrefixes, prefixedName } from "./prefixes.js";
import { Problem } from "./problem.js";
import { askUntilDone, confirmLoss, field } from "./question.js";
import { nameView } from "./terms.js";
import { sampleVocabulary, vocabulary } from "./vocabulary.js";

/** @typedef {{kind: "text" | "spatial", predicate: string, analyzer: string | null, percent: number | null, bytes: number}} Index */

const BUILDING_POLL_MS = 1000;
const KINDS = [
  ["words", "Text: words, without case and accents"],
  ["stemmed", "Text: words, also by their stems"],
  ["keyword", "Text: each literal as a whole"],
  ["spatial", "Spatial: geometries"],
];

export function indexesCard() {
  const card = new AdminCard("indexes", "Indexes", html("button", { id: "add-index", onclick: askToAdd }, "Add"));
  const table = { columns: ["Predicate", "Kind", "State", "Size", ""], textOf: ({ predicate }) => predicate, cellsOf };
  const none = "There is none. An index makes searches and filters on texts or geometries fast.";

  async function draw(signal) {
    const { indexes, unknown } = await get("api/indexes", signal);
    const warnings = unknown.map(({ node, detail }) => `The indexes of ${node} are not known: ${detail}`);
    card.showTable({ ...table, none, items: indexes }, warnings.length > 0 && html("p", { class: "notice" }, warnings.join("\n")));
    if (indexes.some(({ percent }) => percent !== 100)) sleep(BUILDING_POLL_MS).then(() => signal.aborted || load(signal));
  }

  const load = (signal) => card.attempt(() => draw(signal), signal);
  return { element: card.element, load };
}

/** @param {Index} index */
function cellsOf(index) {
  const { kind, predicate, analyzer, percent, bytes } = index;
  return [
    html("td", {}, nameView({ type: "uri", value: predicate }, knownPrefixes())),
    html("td", {}, analyzer ? `text, ${analyzer}` : kind),
    html("td", {}, percent === null ? "unknown" : percent === 100 ? "ready" : `building, ${percent}%`),
    html("td", { class: "count", title: "On all views together" }, binaryBytes(bytes)),
    actionsCell(`the ${kind} index of ${predicate}`, { Drop: () => askToDrop(index) }),
  ];
}

async function askToAdd() {
  const known = html("datalist", { id: "known-predicates" });
  const option = (iri) => html("option", { value: prefixedName(iri, knownPrefixes()) ?? iri });
  sampleVocabulary().then(() => known.append(...[...vocabulary.predicates].map(option)));
  const predicate = textInput("predicate", { required: true, autofocus: true, list: known.id, placeholder: "rdfs:label" });
  const kind = choice("kind", KINDS, "words");

  const add = () => {
    const how = kind.value === "spatial" ? { kind: "spatial" } : { kind: "text", analyzer: kind.value };
    return addIndex({ ...how, predicate: predicateOf(predicate.value.trim()) });
  };
  const note = "The views build it in the background, and queries work meanwhile. A predicate has at most one text index.";
  const content = [field("Predicate", predicate, "An IRI or a prefixed name."), known, field("Kind", kind, note)];
  if (await askUntilDone("Add an index", content, { yes: "Add" }, add)) dataChanged();
}

/** A name with a mistyped prefix is a valid IRI, whose index would stay empty. */
function predicateOf(text) {
  const prefix = /^(?!urn:)([^:<]*):(?!\/\/)/i.exec(text)?.[1];
  if (prefix === undefined || knownPrefixes().has(prefix)) return iriOf(text) ?? text;
  throw new Problem({ title: "Unknown prefix", detail: `The database has no prefix ${prefix}:. Write the whole IRI in angle brackets.` });
}

/** @param {Index} index */
async function askToDrop({ kind, predicate, analyzer }) {
  const searches = analyzer && analyzer !== "words" ? ", and text searches use the analyzer words" : "";
  const words = {
    title: `Drop this ${kind} index?`,
    effect: `No fact changes, but queries scan <${predicate}> again${searches}.`,
    undo: `To undo this, add the index again${analyzer ? ` with the analyzer ${analyzer}` : ""}. The views then build it anew.`,
    verb: "Drop",
  };
  if (await confirmLoss(words, () => dropIndex({ kind, predicate }))) dataChanged();
}
