// The filter of the history page: one graph, one subject, or both. It is a part of the page's URL.

import { info, mayWrite } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { iriOf } from "./prefixes.js";
import { historyLink } from "./routes.js";

/** @typedef {{graph?: string, subject?: string}} Filter Each is an IRI or `_:label`. */

/** The name of the default graph in a filter. */
export const DEFAULT_GRAPH = "urn:x-arq:DefaultGraph";

export function startFilter() {
  const form = byId("history-filter");
  if (info.read) {
    // The gateway refuses to list all graphs for such a token.
    form.graph.replaceWith(html("select", { name: "graph" }, graphsOf(info.read).map(graphOption)));
  } else {
    const suggested = new Set([DEFAULT_GRAPH, ...(info.write?.named ?? [])]);
    fill(byId("history-graphs"), [...suggested].map(graphOption));
  }
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const link = historyLink({
      graph: info.read ? form.graph.value : nodeOf(form.graph),
      subject: nodeOf(form.subject),
    });
    // The same address fires no `hashchange`, but there may be new transactions.
    if (link === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
    else location.hash = link;
  });
}

/** @type {(parameters: URLSearchParams) => Filter} A token that may read only some graphs begins with the first. */
export function readFilter(parameters) {
  const firstReadable = info.read ? graphsOf(info.read)[0] : undefined;
  return { graph: parameters.get("graph") || firstReadable, subject: parameters.get("subject") || undefined };
}

/** @param {Filter} filter */
export function drawFilter({ graph = "", subject = "" }) {
  const form = byId("history-filter");
  form.graph.value = graph;
  form.subject.value = subject;
  byId("history-clear").hidden = !subject && (!graph || Boolean(info.read));
}

/** @type {(filter: Filter) => boolean} */
export const isFiltered = ({ graph, subject }) => Boolean(graph || subject);

/** @type {(filter: Filter) => boolean} A token that may write only some graphs must name one of them. */
export function mayRevert({ graph }) {
  const writable = info.write ?? info.read;
  return mayWrite() && (!writable || graphsOf(writable).includes(graph));
}

function graphsOf(rights) {
  return rights.default ? [DEFAULT_GRAPH, ...rights.named] : rights.named;
}

function graphOption(value) {
  return html("option", { value }, value === DEFAULT_GRAPH ? "The default graph" : value);
}

/** A text that is neither an IRI nor a prefixed name stays as it is: the gateway says what is wrong with it. */
function nodeOf(field) {
  const text = field.value.trim();
  return iriOf(text) ?? text;
}
