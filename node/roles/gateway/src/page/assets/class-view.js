// What the instances of a class are like: how many there are, which properties they use, and which refer to them.

import { CensusCard } from "./census-card.js";
import { fill, html } from "./dom.js";
import { count, number } from "./format.js";
import { queryLink } from "./routes.js";
import { iriRef } from "./syntax.js";
import { TYPE } from "./vocabulary.js";

/**
 * Null if no resource has this type. The properties are counted while the page is already shown.
 * @type {(resource: import("./terms.js").Term, incoming: import("./neighbours.js").Facts, signal: AbortSignal) => object | null}
 */
export function classView({ type, value }, { rows, isCut, counts }, signal) {
  const typed = rows.filter(({ predicate }) => predicate.value === TYPE);
  const instances = counts?.get(TYPE) ?? new Set(typed.map(({ other }) => other.value)).size;
  if (type !== "uri" || instances === 0) return null;

  const isExact = !isCut || Boolean(counts);
  const instance = `?instance a ${iriRef(value)}`;
  const link = queryLink(`SELECT ?instance\nWHERE {\n  ${instance}\n}`, "latest", true);
  const size = isExact ? count(instances, "instance") : `At least ${number(instances)} instances`;

  const card = (id, title, pattern) => {
    const subject = { pattern: `{ SELECT DISTINCT ?instance ?term { ${instance} . ${pattern} } }`, union: true };
    const made = new CensusCard({ id, title, unit: "Instances", subject, whole: isExact ? instances : undefined });
    made.load(signal);
    return made.element;
  };
  const cards = [
    card("used-properties", "Properties of its instances", "?instance ?term ?value"),
    card("referring-properties", "Properties that refer to its instances", "?other ?term ?instance"),
  ];
  return { size: html("a", { id: "instances", href: link }, size), cards: fill(html("div", { class: "columns" }), cards) };
}
