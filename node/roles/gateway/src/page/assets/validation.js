// Validates the data against SHACL shapes, which the database stores or the user chooses, and shows the report.

import { textInput } from "./admin-card.js";
import { choice, fill, html } from "./dom.js";
import { downloadBlob } from "./download.js";
import { count } from "./format.js";
import { graphResponse, validate } from "./gateway.js";
import { iriOf } from "./prefixes.js";
import { askUntilDone, field } from "./question.js";
import { resultsOf, resultsView } from "./report.js";
import { select } from "./result.js";

export const SHAPES_GRAPH = "http://rdf4j.org/schema/rdf4j#SHACLShapeGraph";

/** A validation ends after so many results. */
const RESULTS_MAX = 100_000;
const SKIPPED = "<urn:beam:skipped>";

/** @type {(signal?: AbortSignal) => Promise<number>} */
export async function storedShapeFacts(signal) {
  const [{ facts }] = await select(`SELECT (COUNT(*) AS ?facts) { GRAPH <${SHAPES_GRAPH}> { ?s ?p ?o } }`, { signal });
  return Number(facts.value);
}

/** @param {HTMLElement} place of the report */
export async function askToValidate(place) {
  const hasStored = (await storedShapeFacts().catch(() => 0)) > 0;
  const files = html("input", { id: "shapes", type: "file", multiple: true, required: true });
  const filesField = field("Files of shapes", files, "They are not stored.");
  const chooseSource = () => (files.disabled = filesField.hidden = source.value === "stored");
  const sources = [["files", "Those of files"], ...(hasStored ? [["stored", "Those that the database stores"]] : [])];
  const source = choice("source", sources, "files", chooseSource);
  const graph = textInput("graph", { placeholder: "All graphs together" });
  const skips = html("input", { type: "checkbox", name: "skip" });

  const content = [
    hasStored && field("Shapes", source),
    filesField,
    field("Graph", graph, "An IRI, a prefixed name, or default."),
    html("label", {}, skips, "Skip the constraints that cannot run"),
  ];
  const validating = new AbortController();
  const run = async () => {
    const { signal } = validating;
    const shapes = source.value === "stored" ? [await storedShapes(signal)] : [...files.files];
    const name = graph.value.trim();
    return validate(shapes, { graph: iriOf(name) ?? (name || undefined), "skip-unusable-shapes": skips.checked }, signal);
  };
  const report = await askUntilDone("Validate", content, { yes: "Validate" }, run, { onCancel: () => validating.abort() });
  if (!report) return;
  fill(place, reportView(report, () => fill(place)));
  place.scrollIntoView({ block: "nearest" });
}

async function storedShapes(signal) {
  return new File([await (await graphResponse(SHAPES_GRAPH, "application/n-triples", signal)).blob()], "shapes.nt");
}

function reportView({ text, isTruncated }, close) {
  const rows = resultsOf(isTruncated ? text.slice(0, text.lastIndexOf("\n")) : text);
  const results = rows.filter((row) => !row.isDetail).length;
  const conforms = rows.length === 0 && !isTruncated;
  const found = `does not conform: ${isTruncated || results >= RESULTS_MAX ? "at least " : ""}${count(results, "result")}`;
  const skipped = text.split("\n").filter((line) => line.split(" ", 2)[1] === SKIPPED).length;
  const verdict = [`The data ${conforms ? "conforms" : found}.`, skipped > 0 && ` ${count(skipped, "constraint")} could not run.`];

  const download = () => downloadBlob(new Blob([text]), "report.nt");
  const buttons = [
    !isTruncated && html("button", { class: "small", name: "download", onclick: download }, "Download the report"),
    html("button", { class: "small", onclick: close }, "Close"),
  ];
  const tone = conforms && skipped === 0 ? "notice good bar" : "notice bar";
  return [html("div", { class: tone }, html("span", {}, verdict), html("div", { class: "buttons end" }, buttons)), resultsView(rows)];
}
