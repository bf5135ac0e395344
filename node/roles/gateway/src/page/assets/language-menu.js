// The menu that chooses the language of labels. It offers the languages of a sample of the labels.

import { byId, fill, html } from "./dom.js";
import { NAMES, forgetLabels, labelPattern } from "./labels.js";
import { chooseLanguage, chosenLanguage } from "./language.js";
import { select } from "./result.js";

const SAMPLED_LABELS = 2000;
const LANGUAGES_MAX = 500;
const languageNames = new Intl.DisplayNames("en", { type: "language" });

/** @param {() => void} onChange */
export function startLanguageMenu(onChange) {
  byId("language").addEventListener("change", ({ target }) => {
    chooseLanguage(target.value);
    forgetLabels();
    onChange();
  });
  draw([]);
}

/** Reads which languages the data has. If that fails, the menu stays as it is. */
export async function offerLanguages() {
  const sample = (property) => `{ SELECT ?label { ${labelPattern([property])} } LIMIT ${SAMPLED_LABELS} }`;
  const text = `SELECT DISTINCT (LANG(?label) AS ?tag) { ${NAMES.map(sample).join(" UNION ")} } LIMIT ${LANGUAGES_MAX}`;
  const rows = await select(text).catch(() => null);
  if (rows) draw(rows.map(({ tag }) => tag?.value));
}

function draw(tags) {
  const chosen = chosenLanguage.get();
  const languages = [...new Set([chosen, ...tags].filter(Boolean))].map((tag) => ({ tag, name: nameOf(tag) }));
  languages.sort((a, b) => a.name.localeCompare(b.name));
  const option = ({ tag, name }) => html("option", { value: tag, selected: tag === chosen }, name);
  fill(byId("language"), option({ tag: "", name: "Labels: auto" }), languages.map(option));
  byId("language").hidden = languages.length === 0;
}

function nameOf(tag) {
  try {
    return `Labels: ${languageNames.of(tag)}`;
  } catch {
    // RDF allows tags that the browser does not.
    return `Labels: ${tag}`;
  }
}
