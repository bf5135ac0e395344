// The query page: runs what is in the editor, and shows the outcome.

import { ofDatabase } from "./address.js";
import { copy } from "./clipboard.js";
import { changes, dataChanged, settings } from "./database.js";
import { mayEmpty } from "./destruction.js";
import { byId, fill, html } from "./dom.js";
import { Editor } from "./editor.js";
import { EXAMPLES, drawExamples, isExample } from "./examples.js";
import { count, duration } from "./format.js";
import { emptiedBy, query, update } from "./gateway.js";
import { emptyHint, noticeHint, recentHint, tagHint } from "./hints.js";
import { remember, startHistory } from "./history.js";
import { isUpdate } from "./lexer.js";
import { planView } from "./plan.js";
import { refusalView } from "./report.js";
import { parseResult } from "./result.js";
import { resultTabs } from "./result-tabs.js";
import { BOUNDED, linkedPosition, queryLink } from "./routes.js";
import { stored } from "./storage.js";
import { learnPredicates, sampleVocabulary } from "./vocabulary.js";

/**
 * `draw` makes the view, and again when the language changes.
 * @typedef {{summary: string, draw?: () => HTMLElement}} Outcome
 * @typedef {(request: import("./gateway.js").Request, signal: AbortSignal) => Promise<Outcome>} Send
 */

/** A longer link stays out of the address bar, where browsers may refuse it. */
const ADDRESS_CHARACTERS_MAX = 60_000;

const draft = stored("sessionStorage", ofDatabase("draft"), EXAMPLES["Some facts"]);
/** How the user has set the switch "all graphs". Null for the database's setting. */
const chosenUnion = stored("sessionStorage", ofDatabase("union"), null);
/** @type {boolean | null} The same, as the opened link says. */
let linkedUnion = null;
/** How the user or a link has set the switch "inference". Null for the database's setting. */
const chosenInference = stored("sessionStorage", ofDatabase("infer"), null);
/** @type {Editor} */
let editor;
/** Ends all that belongs to the last request: the request itself, its hints, and the measurement of its plan. */
let attempt = new AbortController();
let isRunning = false;
/** @type {import("./gateway.js").Request} What was run last, unless a link has replaced it since. */
let shown = { text: "", at: "" };
/** @type {Outcome | null} */
let outcome = null;

/** @returns {import("./main.js").Page} */
export function queryPage() {
  editor = new Editor((text) => {
    draft.set(text);
    fill(byId("run"), isUpdate(text) ? "Run update" : "Run");
    byId("explain").disabled = isUpdate(text);
  });
  editor.text = draft.get();
  startHistory();
  drawSwitches();

  byId("run").addEventListener("click", () => submit());
  byId("explain").addEventListener("click", () => submit(explain));
  byId("cancel").addEventListener("click", cancel);
  byId("share").addEventListener("click", share);
  byId("union").addEventListener("change", ({ target }) => chooseUnion(target.checked));
  byId("infer").addEventListener("change", ({ target }) => chosenInference.set(target.checked));
  byId("at").addEventListener("change", showPositionField);
  byId("query").addEventListener("click", ({ target }) => {
    // A link to the current address fires no `hashchange`, but the text may have been edited since.
    if (target.closest("a")?.href === location.href) dispatchEvent(new HashChangeEvent("hashchange"));
  });
  changes.addEventListener("settings", drawSwitches);
  changes.addEventListener("data", () => sampleVocabulary(true));
  changes.addEventListener("language", () => {
    if (outcome) show(outcome);
    sampleVocabulary();
  });
  return visit;
}

/** @type {import("./main.js").Page} */
function visit(parameters, left) {
  addEventListener("keydown", shortcut, { signal: left });
  changes.addEventListener("data", drawExamples, { signal: left });
  drawExamples();
  sampleVocabulary();
  if (matchMedia("(pointer: fine)").matches) byId("source").focus();
  if (parameters.has("q")) openLink(parameters);
}

function shortcut(event) {
  if (event.target.closest("dialog, #look-up")) return;
  if (event.key === "Escape") cancel();
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.target.closest("a")) {
    event.preventDefault();
    if (!event.repeat) submit();
  }
}

function cancel() {
  if (isRunning) attempt.abort();
}

function openLink(parameters) {
  const text = parameters.get("q");
  const isDraft = ![text, shown.text].includes(editor.text) && !isExample(editor.text);
  if (isDraft) remember(editor.text);
  editor.text = text;
  setPosition(linkedPosition(parameters));
  linkedUnion = parameters.has("union") ? parameters.get("union") === "true" : null;
  if (parameters.has("infer")) chosenInference.set(parameters.get("infer") === "true");
  drawSwitches();
  if (isUpdate(text)) {
    begin({ text: "", at: "" });
    const notice = "Opening an update does not run it. Read it, then choose Run update.";
    finish({ summary: "", draw: () => html("p", { class: "notice" }, notice) });
  } else if (linkOf(currentRequest()) !== linkOf(shown)) {
    editor.declarePrefixes();
    run(runQuery);
  }
}

/** @param {Send} [send] */
function submit(send) {
  // A double click must not send an update twice.
  if (isRunning && isUpdate(shown.text)) return;
  if (!editor.text.trim() || (!byId("version").hidden && !byId("version").reportValidity())) return;
  editor.declarePrefixes();
  const link = linkOf(currentRequest());
  if (!send && link !== location.hash)
    history.pushState(null, "", link.length <= ADDRESS_CHARACTERS_MAX ? link : "#/query");
  run(send ?? (isUpdate(editor.text) ? runUpdate : runQuery));
}

function share() {
  editor.declarePrefixes();
  copy(new URL(linkOf(currentRequest()), location.href).href, "Link");
}

/** @param {Send} send */
async function run(send) {
  const request = currentRequest();
  const signal = begin(request);
  remember(request.text, request.at, request.union);
  const ended = await send(request, signal).catch((error) => {
    if (signal.aborted) return { summary: "Cancelled." };
    if (editor.text === request.text) editor.markError(error);
    return { summary: "", draw: () => refusalView(error) };
  });
  if (signal === attempt.signal) finish(ended);
}

function begin(request) {
  attempt.abort();
  attempt = new AbortController();
  shown = request;
  outcome = null;
  setRunning(true);
  fill(byId("summary"), "Running…");
  fill(byId("advice"));
  return attempt.signal;
}

function finish(ended) {
  outcome = ended;
  setRunning(false);
  show(ended);
}

/** @type {Send} */
async function runQuery(request, signal) {
  const { text, at, union, infer } = request;
  const start = performance.now();
  const waiting = new AbortController();
  if (at === "latest") advise(recentHint(readRecent, AbortSignal.any([signal, waiting.signal])), signal);
  const answer = await query(text, { at, union, infer, notice: true, signal });
  waiting.abort();
  fill(byId("advice"));
  const elapsed = duration(performance.now() - start);
  const result = parseResult(answer);
  learnPredicates(result.rows);
  advise(noticeHint(result) ?? tagHint(answer) ?? emptyHint(request, result, runWithUnion, signal), signal);
  if (byId("version").hidden) byId("version").value = answer.version ?? "";
  const rows = `${answer.isTruncated ? "The first " : ""}${count(result.rows.length, result.kind)}`;
  return {
    summary: `${result.kind === "boolean" ? "Answered" : rows} in ${elapsed} · version ${answer.version}`,
    draw: () => resultTabs(request, answer, result, signal),
  };
}

/** @type {Send} */
async function explain(request, signal) {
  return { summary: "", draw: () => html("div", { class: "card" }, planView(request, false, signal)) };
}

/** @type {Send} */
async function runUpdate({ text, union, infer }, signal) {
  const words = { title: "This update empties graphs", verb: "Run the update" };
  if (!(await mayEmpty(await emptiedBy(text, signal), words, signal))) return { summary: "The update was not run." };
  const start = performance.now();
  const committed = await update(text, { union, infer, signal }).catch((error) => {
    if (!signal.aborted) throw error;
  });
  if (!committed) return { summary: "Cancelled. The update may still commit." };
  const { version, inserted, deleted, exact, notice } = committed;
  const effects = Object.entries({ inserted, deleted })
    .filter(([, facts]) => facts)
    .map(([verb, facts]) => `${exact ? "" : "up to "}${count(facts, "fact")} ${verb}`);
  if (inserted === 0 && deleted === 0) effects.push("no facts changed");
  const done = effects.length > 0 ? `Done: ${effects.join(", ")}.` : "Done.";
  dataChanged();
  return {
    summary: `Committed in ${duration(performance.now() - start)} · version ${version}`,
    draw: () => html("p", { class: notice ? "notice" : "notice good" }, notice ? `${done}\n${notice.message}` : done),
  };
}

async function advise(hint, signal) {
  const view = await hint;
  if (view && !signal.aborted) fill(byId("advice"), view);
}

function readRecent() {
  setPosition("recent");
  runAgain();
}

function runWithUnion(union) {
  chooseUnion(union);
  runAgain();
}

/** A hint's button runs a query, but never an update that the user has typed since. */
function runAgain() {
  if (!isUpdate(editor.text)) submit();
}

function setRunning(isOn) {
  isRunning = isOn;
  byId("cancel").hidden = !isOn;
  byId("result").setAttribute("aria-busy", String(isOn));
}

function show({ summary, draw }) {
  fill(byId("summary"), summary);
  fill(byId("result"), draw?.());
}

function currentRequest() {
  const typed = { exact: byId("version").value.trim(), bounded: BOUNDED + byId("max-age").value.trim() };
  const at = typed[byId("at").value] ?? byId("at").value;
  const union = linkedUnion ?? chosenUnion.get() ?? undefined;
  return { text: editor.text, at, union, infer: chosenInference.get() ?? undefined };
}

function linkOf({ text, at, union, infer }) {
  return queryLink(text, at, union, infer);
}

function chooseUnion(union) {
  chosenUnion.set(union === settings.union_default_graph ? null : union);
  linkedUnion = null;
  drawSwitches();
}

function drawSwitches() {
  byId("union").checked = currentRequest().union ?? settings.union_default_graph;
  byId("infer").checked = currentRequest().infer ?? settings.inference !== "none";
}

function setPosition(at) {
  if (at === "latest" || at === "recent") {
    byId("at").value = at;
  } else if (at.startsWith(BOUNDED)) {
    byId("at").value = "bounded";
    byId("max-age").value = at.slice(BOUNDED.length);
  } else {
    byId("at").value = "exact";
    byId("version").value = at;
  }
  showPositionField();
}

function showPositionField() {
  byId("version").hidden = byId("at").value !== "exact";
  byId("max-age").hidden = byId("at").value !== "bounded";
}
