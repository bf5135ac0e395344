// The URLs of the pages. They are fragments, which browsers do not send, so no server logs a shared query.

const ROUTE = /^#\/(data|tree|query|browse|history|running|cluster|admin)(?:\?(.*))?$/;

/** @returns {{page: string, parameters: URLSearchParams}} */
export function currentRoute() {
  const [, page = "data", search] = ROUTE.exec(location.hash) ?? [];
  return { page, parameters: new URLSearchParams(search) };
}

/**
 * @param {string} text a query or update
 * @param {boolean} [union] whether it reads all graphs; without it, the editor's switch decides
 * @param {boolean} [infer] the same for inferred facts
 */
export function queryLink(text, at = "latest", union = undefined, infer = undefined) {
  const parameters = new URLSearchParams({ q: text, ...(at !== "latest" && positionParameters(at)) });
  if (union !== undefined) parameters.set("union", union);
  if (infer !== undefined) parameters.set("infer", infer);
  return `#/query?${parameters}`;
}

/** @param {string} iri of a query that is saved in the database */
export function savedLink(iri) {
  return `#/query?${new URLSearchParams({ saved: iri })}`;
}

/** What a position begins with if it has a greatest age, as in `not older than 200ms`. */
export const BOUNDED = "not older than ";

/** @type {(at: string) => Record<string, string>} The parameters of a position, for the gateway and for links. */
export function positionParameters(at) {
  return at.startsWith(BOUNDED) ? { at: "recent", "max-age": at.slice(BOUNDED.length) } : { at };
}

/** @type {(parameters: URLSearchParams) => string} The position of a link. */
export function linkedPosition(parameters) {
  return parameters.has("max-age") ? BOUNDED + parameters.get("max-age") : (parameters.get("at") ?? "latest");
}

/** @param {string} iri */
export function resourceLink(iri) {
  return `#/browse?${new URLSearchParams({ iri })}`;
}

/** @param {import("./terms.js").Term} term an IRI or a blank node */
export function termLink({ type, value }) {
  return type === "bnode" ? `#/browse?${new URLSearchParams({ blank: value })}` : resourceLink(value);
}

/** @param {import("./tree-page.js").Route} route */
export function treeLink({ of, by, iri }) {
  const given = Object.entries({ of, by, iri }).filter(([, value]) => value);
  return given.length > 0 ? `#/tree?${new URLSearchParams(given)}` : "#/tree";
}

/** @param {import("./history-filter.js").Filter} filter */
export function historyLink(filter) {
  const given = Object.entries(filter).filter(([, value]) => value);
  return given.length > 0 ? `#/history?${new URLSearchParams(given)}` : "#/history";
}

/** @param {string} words */
export function searchLink(words) {
  return `#/browse?${new URLSearchParams({ search: words })}`;
}
