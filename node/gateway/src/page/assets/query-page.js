// The query page: runs what is in the editor, and shows the outcome.

import { copy } from "./clipboard.js";
import { byId, fill, html } from "./dom.js";
import { Editor } from "./editor.js";
import { EXAMPLES } from "./examples.js";
import { count, duration } from "./format.js";
import { query, update } from "./gateway.js";
import { remember, startHistory } from "./history.js";
import { isUpdate } from "./lexer.js";
import { problemView } from "./problem.js";
import { parseResult } from "./result.js";
import { resultTabs } from "./result-tabs.js";
import { queryLink } from "./routes.js";
import { stored } from "./storage.js";
import { learnPredicates, sampleVocabulary } from "./vocabulary.js";

/** A longer link stays out of the address bar, where browsers may refuse it. */
const ADDRESS_CHARACTERS_MAX = 60_000;

const draft = stored("sessionStorage", "draft", EXAMPLES["Some facts"]);
/** @type {Editor} */
let editor;
/** @type {AbortController | null} */
let running = null;
/** What was run last, unless a link has replaced it since. */
let shown = { text: "", at: "" };

/** @returns {import("./main.js").Page} */
export function queryPage() {
  editor = new Editor((text) => {
    draft.set(text);
    fill(byId("run"), isUpdate(text) ? "Run update" : "Run");
  });
  editor.text = draft.get();
  startHistory();
  const example = ([name, text]) => html("li", {}, html("a", { href: queryLink(text) }, name));
  fill(byId("examples"), Object.entries(EXAMPLES).map(example));

  byId("run").addEventListener("click", submit);
  byId("cancel").addEventListener("click", () => running?.abort());
  byId("share").addEventListener("click", share);
  byId("at").addEventListener("change", () => (byId("version").hidden = byId("at").value !== "exact"));
  byId("query").addEventListener("click", ({ target }) => {
    // A link to the current address fires no `hashchange`, but the text may have been edited since.
    if (target.closest("a")?.href === location.href) dispatchEvent(new HashChangeEvent("hashchange"));
  });
  return visit;
}

/** @type {import("./main.js").Page} */
function visit(parameters, left) {
  addEventListener("keydown", shortcut, { signal: left });
  sampleVocabulary();
  if (matchMedia("(pointer: fine)").matches) byId("source").focus();
  if (parameters.has("q")) openLink(parameters.get("q"), parameters.get("at") ?? "latest");
}

function shortcut(event) {
  if (event.key === "Escape") running?.abort();
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.target.closest("a")) {
    event.preventDefault();
    if (!event.repeat) submit();
  }
}

function openLink(text, at) {
  const isDraft = ![text, shown.text, ...Object.values(EXAMPLES)].includes(editor.text);
  if (isDraft) remember(editor.text);
  editor.text = text;
  setPosition(at);
  if (isUpdate(text)) {
    running?.abort();
    setRunning(null);
    shown = { text: "", at: "" };
    show("", html("p", { class: "notice" }, "Opening an update does not run it. Read it, then choose Run update."));
  } else if (text !== shown.text || at !== shown.at) {
    editor.declarePrefixes();
    run(runQuery);
  }
}

function submit() {
  // A double click must not send an update twice.
  if (running && isUpdate(shown.text)) return;
  if (!editor.text.trim() || (!byId("version").hidden && !byId("version").reportValidity())) return;
  editor.declarePrefixes();
  const link = queryLink(editor.text, position());
  if (link !== location.hash) history.pushState(null, "", link.length <= ADDRESS_CHARACTERS_MAX ? link : "#/query");
  run(isUpdate(editor.text) ? runUpdate : runQuery);
}

function share() {
  editor.declarePrefixes();
  copy(new URL(queryLink(editor.text, position()), location.href).href, "Link");
}

/** @param {typeof runQuery} send */
async function run(send) {
  running?.abort();
  const request = { text: editor.text, at: position() };
  const attempt = new AbortController();
  shown = request;
  setRunning(attempt);
  remember(request.text, request.at);
  fill(byId("summary"), "Running…");
  const { summary, view } = await send(request, attempt.signal).catch((error) => {
    if (attempt.signal.aborted) {
      return { summary: send === runUpdate ? "Cancelled. The update may still commit." : "Cancelled.", view: null };
    }
    if (editor.text === request.text) editor.markError(error);
    return { summary: "", view: problemView(error) };
  });
  if (running !== attempt) return;
  setRunning(null);
  show(summary, view);
}

async function runQuery({ text, at }, signal) {
  const start = performance.now();
  const answer = await query(text, { at, signal });
  const elapsed = duration(performance.now() - start);
  const result = parseResult(answer);
  learnPredicates(result.rows);
  if (byId("version").hidden) byId("version").value = answer.version ?? "";
  const size = result.kind === "boolean" ? "Answered" : count(result.rows.length, result.kind);
  return { summary: `${size} in ${elapsed} · version ${answer.version}`, view: resultTabs(text, answer, result) };
}

async function runUpdate({ text }, signal) {
  const start = performance.now();
  const { version, inserted, deleted, exact } = await update(text, signal);
  const changes = Object.entries({ inserted, deleted })
    .filter(([, facts]) => facts)
    .map(([verb, facts]) => `${exact ? "" : "up to "}${count(facts, "fact")} ${verb}`);
  if (inserted === 0 && deleted === 0) changes.push("no facts changed");
  sampleVocabulary(true);
  return {
    summary: `Committed in ${duration(performance.now() - start)} · version ${version}`,
    view: html("p", { class: "notice good" }, changes.length > 0 ? `Done: ${changes.join(", ")}.` : "Done."),
  };
}

function setRunning(attempt) {
  running = attempt;
  byId("cancel").hidden = !attempt;
  byId("result").setAttribute("aria-busy", String(Boolean(attempt)));
}

function show(summary, view) {
  fill(byId("summary"), summary);
  fill(byId("result"), view);
}

function position() {
  return byId("at").value === "exact" ? byId("version").value : byId("at").value;
}

function setPosition(at) {
  const isExact = at !== "latest" && at !== "recent";
  byId("at").value = isExact ? "exact" : at;
  byId("version").hidden = !isExact;
  if (isExact) byId("version").value = at;
}
