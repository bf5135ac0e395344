// The URLs of the pages. They are fragments, which browsers do not send, so no server logs a shared query.

/** @returns {{page: string, parameters: URLSearchParams}} */
export function currentRoute() {
  const [, page = "query", search] = /^#\/(query|browse|cluster)(?:\?(.*))?$/.exec(location.hash) ?? [];
  return { page, parameters: new URLSearchParams(search) };
}

/** @param {string} text a query or update */
export function queryLink(text, at = "latest") {
  return `#/query?${new URLSearchParams(at === "latest" ? { q: text } : { q: text, at })}`;
}

/** @param {string} iri */
export function resourceLink(iri) {
  return `#/browse?${new URLSearchParams({ iri })}`;
}
