// The browse page: what the data says about one resource and what refers to it, or the resources that a search finds.

import { changes } from "./database.js";
import { byId, fill, html } from "./dom.js";
import { count } from "./format.js";
import { loadLabels } from "./labels.js";
import { problemView } from "./problem.js";
import { resourceView } from "./resource.js";
import { hitView } from "./search-box.js";
import { search } from "./search.js";

/** @returns {import("./main.js").Page} */
export function browsePage() {
  return (parameters, left) => {
    const [iri, label] = [parameters.get("iri"), parameters.get("blank")];
    const resource = iri ? { type: "uri", value: iri } : label && { type: "bnode", value: label };
    const words = parameters.get("search")?.trim();
    if (!resource && !words) return location.replace("#/data");
    byId("search").value = words ?? "";
    const show = (view) => left.aborted || fill(byId("resource"), view);
    const load = () => (resource ? resourceView(resource, left).then(show) : showHits(words, left, show));
    const loadOrFail = () => load().catch((error) => show(problemView(error)));
    for (const type of ["data", "language"]) changes.addEventListener(type, loadOrFail, { signal: left });
    show(html("p", { class: "empty" }, resource ? "Loading…" : "Searching…"));
    loadOrFail();
  };
}

async function showHits(words, signal, show) {
  for await (const { hits, hasMore } of search(words, signal)) {
    await loadLabels(hits.map(({ iri }) => iri));
    const size = `${count(hits.length, "resource")}${hasMore ? " of more. Add a word to find others." : "."}`;
    const header = html(
      "header",
      {},
      html("h1", {}, "Search for ", html("bdi", {}, words)),
      html("p", { class: "muted" }, size),
    );
    const list = html(
      "ul",
      { class: "card found" },
      hits.map((hit) => html("li", {}, hitView(hit))),
    );
    show([header, hits.length > 0 ? list : html("p", { class: "empty" }, "No label has these words.")]);
  }
}
