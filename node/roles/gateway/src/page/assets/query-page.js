// The query page: runs what is in the editor, and shows the outcome. Each tab has its own, and its query runs on behind the others.

import { ofDatabase } from "./address.js";
import { copy } from "./clipboard.js";
import { changes, dataChanged, settings } from "./database.js";
import { mayEmpty } from "./destruction.js";
import { assign, byId, fill, html } from "./dom.js";
import { Editor } from "./editor.js";
import { EXAMPLES, drawExamples, isExample } from "./examples.js";
import { count, duration } from "./format.js";
import { emptiedBy, query, update } from "./gateway.js";
import { emptyHint, noticeHint, recentHint } from "./hints.js";
import { remember, startHistory } from "./history.js";
import { isUpdate } from "./lexer.js";
import { planView } from "./plan.js";
import { Problem, problemView } from "./problem.js";
import { QueryTabs } from "./query-tabs.js";
import { refusalView } from "./report.js";
import { parseResult } from "./result.js";
import { resultTabs } from "./result-tabs.js";
import { BOUNDED, linkedPosition, queryLink, savedLink } from "./routes.js";
import { askToDelete, askToSave, maySave } from "./save-dialog.js";
import { mayWriteQueries, savedQueries } from "./saved.js";
import { stored } from "./storage.js";
import { toast } from "./toast.js";
import { learnPredicates, sampleVocabulary } from "./vocabulary.js";

/**
 * `draw` makes the view, and again when the language changes.
 * @typedef {{summary: string, draw?: () => HTMLElement}} Outcome
 * @typedef {(run: Run) => Promise<Outcome>} Send
 * @typedef {object} Run The last request of a tab.
 * @property {import("./gateway.js").Request} request
 * @property {AbortController} attempt ends the request, its hints, and the measurement of its plan
 * @property {Outcome} [outcome] none while it runs
 * @property {HTMLElement} [view] of the outcome, once it was drawn
 * @property {HTMLElement} [advice]
 */

/** A longer link stays out of the address bar, where browsers may refuse it. */
const ADDRESS_CHARACTERS_MAX = 60_000;

/** How the user has set the switch "all graphs". Null for the database's setting. */
const chosenUnion = stored("sessionStorage", ofDatabase("union"), null);
/** @type {boolean | null} The same, as the opened link says. */
let linkedUnion = null;
/** How the user or a link has set the switch "inference". Null for the database's setting. */
const chosenInference = stored("sessionStorage", ofDatabase("infer"), null);
/** @type {Editor} */
let editor;
/** @type {QueryTabs} */
let tabs;
/** @type {Map<import("./query-tabs.js").Tab, Run>} */
const runs = new Map();

/** @returns {import("./main.js").Page} */
export function queryPage() {
  editor = new Editor(onEdit, currentRequest);
  tabs = new QueryTabs(editor, EXAMPLES["Some facts"], { onSelect: drawRun, onClose: forget });
  tabs.select(tabs.current);
  startHistory();
  drawSwitches();

  byId("run").addEventListener("click", () => submit());
  byId("explain").addEventListener("click", () => submit(explain));
  byId("cancel").addEventListener("click", cancel);
  byId("format").addEventListener("click", () => editor.format());
  byId("save").addEventListener("click", save);
  byId("delete-saved").addEventListener("click", deleteSaved);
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
    for (const run of runs.values()) run.view = undefined;
    drawRun();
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
  if (matchMedia("(pointer: fine)").matches) editor.focus();
  if (parameters.has("saved")) openSaved(parameters.get("saved"), left);
  else if (parameters.has("q")) openLink(parameters);
}

function onEdit(text) {
  tabs.update({ text });
  fill(byId("run"), isUpdate(text) ? "Run update" : "Run");
  byId("explain").disabled = isUpdate(text);
  drawSavedButtons();
}

function drawSavedButtons() {
  const { saved } = tabs.current;
  byId("save").hidden = !maySave(saved);
  byId("delete-saved").hidden = !saved || !mayWriteQueries(saved.graph);
}

/** The text of a closed tab stays among the recent queries. */
function forget(tab) {
  runs.get(tab)?.attempt.abort();
  runs.delete(tab);
  if (!tab.text.trim() || isExample(tab.text) || tab.text === tab.saved?.text) return;
  remember(tab.text);
  toast("The text of that tab stays among the recent queries.");
}

function shortcut(event) {
  if (event.target.closest("dialog, #look-up")) return;
  if (event.key === "Escape" && !event.defaultPrevented) cancel();
  if (!event.ctrlKey && !event.metaKey) return;
  const action = { Enter: !event.target.closest("a") && submit, s: !byId("save").hidden && save }[event.key];
  if (!action) return;
  event.preventDefault();
  if (!event.repeat) action();
}

function isRunning() {
  return runs.has(tabs.current) && !runs.get(tabs.current).outcome;
}

function cancel() {
  if (isRunning()) runs.get(tabs.current).attempt.abort();
}

function openLink(parameters) {
  const switchOf = (name) => (parameters.has(name) ? parameters.get(name) === "true" : undefined);
  const text = parameters.get("q");
  if (text !== editor.text) place(text);
  start({ at: linkedPosition(parameters), union: switchOf("union"), infer: switchOf("infer") });
}

async function openSaved(iri, left) {
  try {
    const [saved] = await savedQueries(iri);
    if (left.aborted) return;
    if (!saved) throw new Problem({ title: "No such query", detail: "It was deleted, or you may not read its graph." });
    const isOpen = (tab) => tab.saved?.iri === iri && tab.text === saved.text;
    if (tabs.all.some(isOpen) && !isOpen(tabs.current)) tabs.select(tabs.all.find(isOpen));
    if (!isOpen(tabs.current)) place(saved.text, saved);
    start({ ...saved, at: "latest" });
  } catch (error) {
    showInstead(() => problemView(error));
  }
}

/** A text replaces that of the current tab, unless that would lose work. */
function place(text, saved = undefined) {
  const { text: own, saved: opened } = tabs.current;
  const isKept = opened ? own === opened.text : isExample(own) || own === runs.get(tabs.current)?.request.text;
  if (own.trim() && (!isKept || isRunning())) return tabs.add(text, saved);
  tabs.update({ saved });
  editor.text = text;
  drawSavedButtons();
}

/** Runs the query that a link has opened, but never an update. */
function start({ at, union, infer }) {
  setPosition(at);
  linkedUnion = union ?? null;
  if (infer !== undefined) chosenInference.set(infer);
  drawSwitches();

  const last = runs.get(tabs.current)?.request;
  if (isUpdate(editor.text)) {
    const notice = "Opening an update does not run it. Read it, then choose Run update.";
    showInstead(() => html("p", { class: "notice" }, notice));
  } else if (!last || linkOf(currentRequest()) !== linkOf(last)) {
    editor.declarePrefixes();
    run(runQuery);
  }
}

/** @param {Send} [send] */
function submit(send) {
  // A double click must not send an update twice.
  if (isRunning() && isUpdate(runs.get(tabs.current).request.text)) return;
  if (!editor.text.trim() || (!byId("version").hidden && !byId("version").reportValidity())) return;
  editor.declarePrefixes();
  const link = currentLink();
  if (!send && link !== location.hash)
    history.pushState(null, "", link.length <= ADDRESS_CHARACTERS_MAX ? link : "#/query");
  run(send ?? (isUpdate(editor.text) ? runUpdate : runQuery));
}

function share() {
  editor.declarePrefixes();
  copy(new URL(currentLink(), location.href).href, "Link");
}

/** The link to a saved query is short, and follows its later changes. */
function currentLink() {
  const { saved } = tabs.current;
  const isAsSaved = saved && linkOf({ ...saved, at: "latest" }) === linkOf(currentRequest());
  return isAsSaved ? savedLink(saved.iri) : linkOf(currentRequest());
}

async function save() {
  editor.declarePrefixes();
  const tab = tabs.current;
  tab.saved = (await askToSave(currentRequest(), tab.saved)) ?? tab.saved;
  onEdit(editor.text);
}

async function deleteSaved() {
  const tab = tabs.current;
  if (await askToDelete(tab.saved)) tab.saved = undefined;
  onEdit(editor.text);
}

/** @param {Send} send */
async function run(send) {
  const request = currentRequest();
  const run = begin(request);
  remember(request.text, request.at, request.union);
  run.outcome = await send(run).catch((error) => {
    if (run.attempt.signal.aborted) return { summary: "Cancelled." };
    if (editor.text === request.text) editor.markError(error);
    return { summary: "", draw: () => refusalView(error) };
  });
  if (isShown(run)) drawRun();
}

/** The former result stays, faded, until the new one arrives. */
function begin(request) {
  const former = runs.get(tabs.current);
  former?.attempt.abort();
  runs.set(tabs.current, { request, attempt: new AbortController() });
  drawRun();
  fill(byId("result"), former?.view);
  return runs.get(tabs.current);
}

function showInstead(draw) {
  begin({ text: "", at: "" }).outcome = { summary: "", draw };
  drawRun();
}

function isShown(run) {
  return run === runs.get(tabs.current);
}

/** @type {Send} */
async function runQuery(run) {
  const { request } = run;
  const { signal } = run.attempt;
  const { text, at, union, infer } = request;
  const start = performance.now();
  const waiting = new AbortController();
  if (at === "latest") advise(run, recentHint(readRecent, AbortSignal.any([signal, waiting.signal])));
  const answer = await query(text, { at, union, infer, notice: true, signal });
  waiting.abort();
  run.advice = undefined;
  const elapsed = duration(performance.now() - start);
  const result = parseResult(answer);
  learnPredicates(result.rows);
  advise(run, noticeHint(result) ?? emptyHint(request, result, runWithUnion, signal));
  if (byId("version").hidden) byId("version").value = answer.version ?? "";
  const rows = `${answer.isTruncated ? "The first " : ""}${count(result.rows.length, result.kind)}`;
  return {
    summary: `${result.kind === "boolean" ? "Answered" : rows} in ${elapsed} · version ${answer.version}`,
    draw: () => resultTabs(request, answer, result, signal),
  };
}

/** @type {Send} */
async function explain({ request, attempt: { signal } }) {
  return { summary: "", draw: () => html("div", { class: "card" }, planView(request, false, signal)) };
}

/** @type {Send} */
async function runUpdate({ request: { text, union, infer }, attempt: { signal } }) {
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

async function advise(run, hint) {
  const view = await hint;
  if (!view || run.attempt.signal.aborted) return;
  run.advice = view;
  if (isShown(run)) fill(byId("advice"), view);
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

function drawRun() {
  const run = runs.get(tabs.current);
  if (run) run.view ??= run.outcome?.draw?.();
  byId("cancel").hidden = !isRunning();
  assign(byId("result"), { "aria-busy": run && String(isRunning()) });
  fill(byId("summary"), isRunning() ? "Running…" : run?.outcome.summary);
  fill(byId("advice"), run?.advice);
  fill(byId("result"), run ? run.view : html("p", { class: "empty" }, "Run a query, or choose an example."));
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
