// A result as the gateway writes it. Another format repeats the query at the same version.

import { choice, fill, html } from "./dom.js";
import { number } from "./format.js";
import { READ_MIB_MAX, query } from "./gateway.js";
import { problemView } from "./problem.js";

const SHOWN_CHARACTERS_MAX = 100_000;

/** Media type, name, file extension. */
const ROW_FORMATS = [
  ["application/sparql-results+json", "JSON", "srj"],
  ["application/sparql-results+xml", "XML", "srx"],
  ["text/csv", "CSV", "csv"],
  ["text/tab-separated-values", "TSV", "tsv"],
];
const FACT_FORMATS = [
  ["application/n-triples", "N-Triples", "nt"],
  ["text/turtle", "Turtle", "ttl"],
  ["application/ld+json", "JSON-LD", "jsonld"],
  ["application/rdf+xml", "RDF/XML", "rdf"],
];

/** @type {(source: string, first: import("./gateway.js").Answer, kind: string) => HTMLElement} */
export function rawView(source, first, kind) {
  const formats = kind === "fact" ? FACT_FORMATS : ROW_FORMATS;
  const format = choice("format", formats, first.type, reformat);
  const download = html("button", { class: "end" }, "Download");
  const body = html("div");
  let request = new AbortController();

  function show({ text, isTruncated }) {
    const notes = [
      text.length > SHOWN_CHARACTERS_MAX && `The first ${number(SHOWN_CHARACTERS_MAX)} characters are shown.`,
      isTruncated && ` To save more than ${READ_MIB_MAX} MiB, use beam query.`,
    ];
    fill(
      body,
      notes.some(Boolean) && html("p", { class: "notice" }, notes),
      html("pre", { class: "raw", tabindex: 0 }, text.slice(0, SHOWN_CHARACTERS_MAX)),
    );
    download.disabled = isTruncated;
    download.onclick = () => save(text, `result.${formats[format.selectedIndex][2]}`);
  }

  async function reformat() {
    request.abort();
    request = new AbortController();
    const { signal } = request;
    download.disabled = true;
    fill(body, html("p", { class: "empty" }, "Running…"));
    try {
      const accept = format.value;
      show(accept === first.type ? first : await query(source, { at: first.version, accept, signal }));
    } catch (error) {
      if (!signal.aborted) fill(body, problemView(error));
    }
  }

  show(first);
  return html("div", {}, html("div", { class: "bar" }, html("label", {}, "Format", format), download), body);
}

function save(text, name) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  html("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
