// The languages in which the user wants labels: the chosen one, then those of the browser, then English.

import { stored } from "./storage.js";

/** Empty for those of the browser. */
export const chosenLanguage = stored("localStorage", "language", "");

/** @type {string[] | null} */
let wanted = null;

/** @param {string} tag */
export function chooseLanguage(tag) {
  chosenLanguage.set(tag);
  wanted = null;
}

/** Lower-case tags, the best first. */
export function wantedLanguages() {
  wanted ??= [chosenLanguage.get(), ...navigator.languages, "en"].filter(Boolean).map((tag) => tag.toLowerCase());
  return wanted;
}

/**
 * Lower is better. For each wanted language, its exact tag comes before its other regions. A text without a language
 * comes before English, unless the user wants English.
 * @param {string} [tag]
 */
export function languageRank(tag = "") {
  const languages = wantedLanguages();
  const own = tag.toLowerCase();
  if (own === "" || own === "mul") return 2 * languages.length - 2.5;
  const index = languages.findIndex((language) => language.split("-")[0] === own.split("-")[0]);
  if (index < 0) return 2 * languages.length;
  return 2 * index + (languages[index] === own ? 0 : 1);
}
