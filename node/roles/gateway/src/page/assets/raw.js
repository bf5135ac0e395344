// A result as the gateway writes it. Another format repeats the query at the same version.

import { info } from "./database.js";
import { choice, fill, html } from "./dom.js";
import { number } from "./format.js";
import { query } from "./gateway.js";
import { problemView } from "./problem.js";

const SHOWN_CHARACTERS_MAX = 100_000;

/** Media type and name. */
const ROW_FORMATS = [
  ["application/sparql-results+json", "JSON"],
  ["application/sparql-results+xml", "XML"],
  ["text/csv", "CSV"],
  ["text/tab-separated-values", "TSV"],
];
const FACT_FORMATS = [
  ["application/n-triples", "N-Triples"],
  ["text/turtle", "Turtle"],
  ["application/ld+json", "JSON-LD"],
  ["application/rdf+xml", "RDF/XML"],
];

/** @type {(request: import("./gateway.js").Request, first: import("./gateway.js").Answer, kind: string) => HTMLElement} */
export function rawView({ text: source, union, infer }, first, kind) {
  const formats = kind === "fact" ? FACT_FORMATS : ROW_FORMATS;
  const format = choice("format", formats, first.type, reformat);
  const body = html("div");
  let request = new AbortController();

  function show({ text }) {
    const note = `The first ${number(SHOWN_CHARACTERS_MAX)} characters are shown.`;
    fill(
      body,
      text.length > SHOWN_CHARACTERS_MAX && html("p", { class: "notice" }, note),
      html("pre", { class: "raw", tabindex: 0 }, text.slice(0, SHOWN_CHARACTERS_MAX)),
    );
  }

  async function reformat() {
    request.abort();
    request = new AbortController();
    const { signal } = request;
    fill(body, html("p", { class: "empty" }, "Running…"));
    try {
      const accept = format.value;
      // Without a token, that version can be read only until the next write.
      const at = info.anonymous ? "latest" : first.version;
      show(accept === first.type ? first : await query(source, { at, union, infer, accept, signal }));
    } catch (error) {
      if (!signal.aborted) fill(body, problemView(error));
    }
  }

  show(first);
  return html("div", {}, html("div", { class: "bar" }, html("label", {}, "Format", format)), body);
}
