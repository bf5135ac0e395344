// The facts of one subject or object, grouped by their predicates.

import { fill, html } from "./dom.js";
import { number } from "./format.js";
import { NAMES } from "./labels.js";
import { languageRank } from "./language.js";
import { queryLink } from "./routes.js";
import { displayName, nameView, termKey } from "./terms.js";
import { TYPE } from "./vocabulary.js";

/** Of one predicate, until the user asks for all. */
const VALUES_MAX = 12;
/** The path of a shape says what it is about, as a name does. */
const PATH = "http://www.w3.org/ns/shacl#path";

/**
 * @param {import("./result.js").Row[]} rows with `predicate` and `other`
 * @param {import("./prefixes.js").Prefixes} prefixes
 * @param {(same: import("./result.js").Row[]) => any} valueView gets the rows of one value, which several graphs may have
 * @param {Map<string, import("./network.js").Unread>} unread by predicate
 */
export function factsView(rows, prefixes, valueView, unread = new Map()) {
  const byPredicate = [...Map.groupBy(rows, ({ predicate }) => predicate.value).values()];
  const name = ([{ predicate }]) => displayName(predicate);
  byPredicate.sort((a, b) => place(a[0]) - place(b[0]) || name(a).localeCompare(name(b)));
  const entry = (own) => [
    html("dt", {}, nameView(own[0].predicate, prefixes)),
    html("dd", {}, valuesView(own, valueView, unread.get(own[0].predicate.value))),
  ];
  return html("dl", { class: "facts" }, byPredicate.map(entry));
}

/** Names come first, then classes, other texts, links, and blank nodes. */
function place({ predicate, other }) {
  const isName = NAMES.includes(predicate.value) || predicate.value === PATH;
  const kinds = [isName, predicate.value === TYPE, other.type === "literal"];
  return [...kinds, other.type !== "bnode", true].indexOf(true);
}

function valuesView(rows, valueView, unread) {
  const values = [...Map.groupBy(rows, ({ other }) => termKey(other)).values()];
  const rank = ([{ other }]) => (other.type === "bnode" ? Number.MAX_VALUE : languageRank(other["xml:lang"]));
  values.sort((a, b) => rank(a) - rank(b) || displayName(a[0].other).localeCompare(displayName(b[0].other)));
  const item = (same) => html("li", {}, valueView(same));
  const first = values.slice(0, VALUES_MAX).map(item);
  const all = unread && html("li", {}, unreadLink(values.length, unread));
  const showAll = { class: "small", onclick: () => fill(list, first, values.slice(VALUES_MAX).map(item), all) };
  const showing = `Show ${unread ? "" : "all "}${number(values.length)}`;
  const more = values.length > VALUES_MAX && html("li", {}, html("button", showAll, showing));
  const list = html("ul", {}, first, more, all);
  return list;
}

function unreadLink(read, { count, query }) {
  const text = count === Infinity ? "There may be more: open all as a query" : `Open all ${number(read + count)} as a query`;
  return html("a", { class: "unread", href: queryLink(query, "latest", true) }, text);
}
