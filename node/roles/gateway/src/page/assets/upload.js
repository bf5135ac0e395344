// Uploads files that are dropped anywhere on the page, or chosen, or has the gateway fetch a URL. Each upload is one transaction.

import { dataChanged, info, mayWrite } from "./database.js";
import { mayEmpty } from "./destruction.js";
import { byId, fill, html } from "./dom.js";
import { bytes, count } from "./format.js";
import { upload } from "./gateway.js";
import { iriOf } from "./prefixes.js";
import { Problem } from "./problem.js";
import { refusalView } from "./report.js";
import { ask } from "./question.js";
import { isIri } from "./syntax.js";
import { toast } from "./toast.js";

const LISTED_MAX = 5;
/** The fields of the form that are parameters of `/store`. */
const OPTIONS = "source-url odd-terms format encoding base blank-nodes context skip-invalid rdf-star literals".split(" ");

/** @type {File[]} */
let files = [];
/** @type {AbortController | null} */
let sending = null;
/** @type {string | undefined} The graph for the files that are being chosen. */
let chosenGraph;
/** The dialog still names that graph. */
let isPreset = false;

export function startUploads() {
  acceptDrops();
  for (const button of document.querySelectorAll(".choose-files")) {
    button.addEventListener("click", () => chooseFiles());
  }
  for (const button of document.querySelectorAll(".choose-url")) {
    button.hidden = !mayWrite() || !info.federates;
    button.addEventListener("click", () => offer([]));
  }
  byId("files").addEventListener("change", ({ target }) => {
    if (target.files.length > 0) offer([...target.files], chosenGraph);
    target.value = "";
  });
  const form = byId("upload-form");
  form.graph.addEventListener("input", () => (form.target.value = "named"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    send(form);
  });
  byId("upload-cancel").addEventListener("click", () => (sending ? sending.abort() : byId("upload").close()));
  // A stray Escape must not end a long upload.
  byId("upload").addEventListener("cancel", (event) => sending && event.preventDefault());
  addEventListener("beforeunload", (event) => sending && event.preventDefault());
  suggestWritableGraphs(form);
}

/** @param {string} [graph] that they are for */
export function chooseFiles(graph = undefined) {
  chosenGraph = graph;
  byId("files").click();
}

function acceptDrops() {
  const onFiles = (type, handle) =>
    addEventListener(type, (event) => {
      if (!event.dataTransfer?.types.includes("Files")) return;
      // Otherwise the browser would leave the page to show the file.
      event.preventDefault();
      handle(event);
    });
  for (const type of ["dragenter", "dragover"])
    onFiles(type, () => (byId("drop").hidden = !mayWrite() || Boolean(sending)));
  onFiles("dragleave", ({ relatedTarget }) => (byId("drop").hidden ||= !relatedTarget));
  onFiles("drop", ({ dataTransfer }) => {
    byId("drop").hidden = true;
    if (dataTransfer.files.length > 0) offer([...dataTransfer.files]);
  });
}

function suggestWritableGraphs(form) {
  const writable = info.write ?? info.read;
  if (!writable) return;
  fill(
    byId("writable-graphs"),
    writable.named.map((value) => html("option", { value })),
  );
  if (writable.default || writable.named.length === 0) return;
  form.target.value = "named";
  form.graph.value = writable.named[0];
}

/** Without files, the dialog asks for a URL. */
function offer(chosen, graph = undefined) {
  if (!mayWrite()) return toast("This token may only read.");
  if (sending) return toast("Wait until the current upload has ended.");
  files = chosen;
  const item = ({ name, size }) =>
    html("li", {}, html("span", {}, name), html("span", { class: "muted" }, bytes(size)));
  const others = files.length - LISTED_MAX;
  fill(byId("upload-files"), files.slice(0, LISTED_MAX).map(item), others > 0 && html("li", {}, `and ${others} more`));
  fill(byId("upload-outcome"));

  const form = byId("upload-form");
  form.replace.checked = false;
  byId("upload-url").hidden = form["source-url"].disabled = files.length > 0;
  if (graph || isPreset) [form.target.value, form.graph.value] = graph ? ["named", graph] : ["default", ""];
  isPreset = Boolean(graph);
  if (!byId("upload").open) byId("upload").showModal();
  if (files.length === 0) form["source-url"].focus();
}

async function send(form) {
  if (sending) return;
  sending = new AbortController();
  const { signal } = sending;
  let isSent = files.length === 0;
  const onProgress = (sent, total) => {
    isSent = sent === total;
    showProgress(sent, total);
  };
  // A form has no values while it is disabled.
  const options = optionsOf(form);
  setBusy(true);
  try {
    const graph = form.target.value === "named" ? graphIri(form.graph.value.trim()) : undefined;
    const replaces = form.replace.checked;
    const emptied = replaces ? [{ kind: graph ? "graph" : "default", iri: graph }] : [];
    if (!(await mayEmpty(emptied, { title: "Replace this graph?", verb: "Replace" }, signal))) return;
    showProgress(Number(isSent), 1);
    const outcome = await upload(files, { graph, replaces, options, onProgress, signal });
    await dataChanged();
    byId("upload").close();
    report(outcome);
  } catch (error) {
    const cancelled = isSent ? "Cancelled. The upload may still commit." : "Cancelled. Nothing was changed.";
    fill(byId("upload-outcome"), signal.aborted ? html("p", { class: "notice" }, cancelled) : refusalView(error));
    if (!signal.aborted && !byId("upload").open) byId("upload").showModal();
  } finally {
    sending = null;
    setBusy(false);
  }
}

/** @returns {[string, string][]} The names and values of the options that are set, with one value for each line. */
function optionsOf(form) {
  const values = new FormData(form);
  const lines = (name) => (values.get(name) ?? "").split("\n").map((line) => [name, line.trim()]);
  return OPTIONS.flatMap(lines).filter(([, value]) => value !== "");
}

function report(outcome) {
  const { facts, warnings = [], repaired = 0, skipped = 0 } = outcome;
  const done = `${count(facts, "fact")} uploaded`;
  const notices = warnings.map((text) => html("p", { class: "notice" }, text));
  if (repaired > 0) notices.push(...findings(`Repaired ${count(repaired, "odd term")}`, repaired, outcome.repairs));
  if (skipped > 0) notices.push(...findings(`Skipped ${count(skipped, "invalid part")}`, skipped, outcome.skipped_parts));
  if (notices.length === 0) return toast(done);
  ask(done, [...notices, html("div", { class: "buttons" }, html("button", {}, "Close"))]);
}

function findings(title, all, first) {
  const cut = all > first.length ? `. These are the first ${first.length}` : "";
  const items = first.map((message) => html("li", {}, message));
  return [html("p", { class: "notice" }, `${title}${cut}:`), html("ul", { class: "findings", tabindex: 0 }, items)];
}

function graphIri(text) {
  const iri = iriOf(text) ?? text;
  if (isIri(iri)) return iri;
  throw new Problem({ title: "Not an IRI", detail: "Name the graph by an IRI, such as https://example.org/my-graph." });
}

function setBusy(isBusy) {
  byId("upload-options").disabled = isBusy;
  byId("upload-send").disabled = isBusy;
  if (isBusy) fill(byId("upload-outcome"));
}

function showProgress(sent, total) {
  const isSent = sent === total;
  const bar = html("progress", { "aria-label": "Upload", max: total, value: !isSent && sent });
  const text = isSent ? "The database reads and commits the facts…" : `${Math.floor((100 * sent) / total)}% sent`;
  fill(byId("upload-outcome"), bar, html("p", { class: "muted" }, text));
}
