// Saves a graph or a whole result. The response streams into the browser's storage, and becomes a file only once it has
// ended properly, so that no file is a part that looks like the whole.

import { byId, fill, html } from "./dom.js";
import { bytes } from "./format.js";
import { graphResponse, queryResponse } from "./gateway.js";
import { Problem, problemView } from "./problem.js";
import { ask } from "./question.js";
import { shortText } from "./terms.js";

/** `format` is a parameter of the request, for a format that has no media type of its own. */
const ROW_FORMATS = [
  {
    extension: "csv",
    name: "CSV",
    note: "for spreadsheets: formulas stay text",
    accept: "text/csv",
    format: "spreadsheet",
  },
  { extension: "tsv", name: "TSV", note: "for programs: terms as in Turtle", accept: "text/tab-separated-values" },
  { extension: "srj", name: "JSON", note: "SPARQL results", accept: "application/sparql-results+json" },
  { extension: "srx", name: "XML", note: "SPARQL results", accept: "application/sparql-results+xml" },
];
const FACT_FORMATS = [
  { extension: "ttl", name: "Turtle", note: "with prefixes, easy to read", accept: "text/turtle" },
  { extension: "nt", name: "N-Triples", note: "one fact in a line", accept: "application/n-triples" },
  { extension: "jsonld", name: "JSON-LD", accept: "application/ld+json" },
  { extension: "rdf", name: "RDF/XML", accept: "application/rdf+xml" },
];

const DONE_SHOWN_MS = 5000;
/** The browser needs the address of the data until it has begun to write the file. */
const ADDRESS_KEPT_MS = 60_000;

/** @param {string} [iri] none for the default graph */
export async function downloadGraph(iri) {
  const format = await chooseFormat("Download the graph", FACT_FORMATS);
  if (!format) return;
  const name = iri ? shortText({ type: "uri", value: iri }).replace(/[^\p{L}\p{N}_-]+/gu, "-") : "default";
  const request = (signal) => graphResponse(iri, format.accept, signal);
  save(`${name.slice(0, 80)}.${format.extension}`, request, "Try again, or use beam export.");
}

/** @type {(request: import("./gateway.js").Request, kind: string) => Promise<void>} Runs the query again. */
export async function downloadResult({ text, at, union, infer }, kind) {
  const chosen = await chooseFormat("Download the whole result", kind === "fact" ? FACT_FORMATS : ROW_FORMATS);
  if (!chosen) return;
  const { accept, format, extension } = chosen;
  const request = (signal) => queryResponse(text, { at, union, infer, accept, format, signal });
  save(`result.${extension}`, request, "The query may have reached its time limit. Try again, or use beam query.");
}

/** @type {(blob: Blob, name: string) => void} */
export function downloadBlob(blob, name) {
  const href = URL.createObjectURL(blob);
  html("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), ADDRESS_KEPT_MS);
}

async function chooseFormat(title, formats) {
  const option = ({ extension, name, note }) => html("button", { value: extension }, name, html("small", {}, note));
  const cancel = html("div", { class: "buttons" }, html("button", { value: "" }, "Cancel"));
  const chosen = await ask(title, [html("div", { class: "formats" }, formats.map(option)), cancel]);
  return formats.find(({ extension }) => extension === chosen);
}

async function save(name, request, advice) {
  const transfer = new AbortController();
  const progress = html("span", { class: "muted" }, "Waiting…");
  const dismiss = () => {
    transfer.abort();
    card.remove();
  };
  const button = html("button", { class: "small end", onclick: dismiss }, "Cancel");
  const heading = html("div", { class: "bar unbroken" }, html("strong", {}, name), progress, button);
  const card = html("div", { class: "card" }, heading);
  const leaving = new AbortController();
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal: leaving.signal });
  byId("downloads").append(card);
  try {
    const blob = await receive(await request(transfer.signal), (size) => fill(progress, bytes(size)), advice);
    downloadBlob(blob, name);
    fill(progress, `${bytes(blob.size)}, complete`);
    setTimeout(dismiss, DONE_SHOWN_MS);
  } catch (error) {
    fill(progress, "not saved");
    card.append(problemView(error));
  }
  leaving.abort();
  fill(button, "Close");
}

async function receive(response, onProgress, advice) {
  let size = 0;
  const counter = new TransformStream({
    transform(chunk, output) {
      size += chunk.length;
      onProgress(size);
      output.enqueue(chunk);
    },
  });
  const headers = { "Content-Type": "application/octet-stream" };
  try {
    return await new Response(response.body.pipeThrough(counter), { headers }).blob();
  } catch {
    throw new Problem({ title: "Incomplete download", detail: `It broke off after ${bytes(size)}. ${advice}` });
  }
}
