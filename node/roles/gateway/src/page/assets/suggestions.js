// The list of completions below the caret. No key waits for it: the completions of the data join the list when they arrive.

import {
  Prec,
  acceptCompletion,
  autocompletion,
  keymap,
  pickedCompletion,
  selectedCompletionIndex,
  startCompletion,
} from "./codemirror.js";
import { COMPLETIONS_MAX, asksTheData, fittingCompletions, knownCompletions, resourceCompletions, wordAt } from "./completion.js";
import { html } from "./dom.js";
import { isAssisted } from "./highlight.js";
import { sleep } from "./poll.js";

/** Each search for resources scans all labels, so it waits for a pause in typing. */
const RESOURCES_DELAY_MS = 150;

/** @param {() => {union?: boolean, infer?: boolean}} options those of the query */
export function suggestions(options) {
  /** The text for which the user has closed the list. */
  let dismissed = null;

  async function fromData(context) {
    const word = wordOf(context);
    if (!word) return null;
    if (!asksTheData(word)) return listOf(word, await resources(word, context));

    const { completions, better } = await fittingCompletions(word, options());
    const { view, state } = context;
    better?.then(() => {
      const isSame = view.state.doc === state.doc && view.state.selection.eq(state.selection);
      const isUntouched = dismissed !== state.doc && !selectedCompletionIndex(view.state);
      if (isSame && isUntouched && view.hasFocus) startCompletion(view);
    });
    return listOf(word, completions);
  }

  const dismiss = ({ state }) => {
    dismissed = state.doc;
    return false;
  };
  const keys = [
    { key: "Escape", run: dismiss },
    { key: "Tab", run: acceptCompletion },
  ];
  const addToOptions = [{ position: 90, render: ({ note }) => html("span", { class: "muted" }, note) }];
  const list = { override: [fromData, fromText], icons: false, activateOnTypingDelay: 20, addToOptions };
  const activateOnCompletion = ({ label }) => label.endsWith(":");
  return [Prec.highest(keymap.of(keys)), autocompletion({ ...list, activateOnCompletion })];
}

function fromText(context) {
  const word = wordOf(context);
  return word && listOf(word, knownCompletions(word));
}

function wordOf({ state, pos, explicit }) {
  return isAssisted(state) ? wordAt(state.doc.toString(), pos, explicit) : null;
}

async function resources(word, context) {
  if (word.token?.kind !== "name") return [];
  const request = new AbortController();
  context.addEventListener("abort", () => request.abort(), { onDocChange: true });
  await sleep(RESOURCES_DELAY_MS);
  return request.signal.aborted ? [] : resourceCompletions(word, request.signal);
}

/** @type {(word: import("./completion.js").Word, completions: import("./completion.js").Completion[]) => object | null} */
function listOf({ start, end }, completions) {
  const section = completions.length >= COMPLETIONS_MAX ? `The first ${COMPLETIONS_MAX}. Type on to find others.` : undefined;
  const optionOf = ({ text, label, note, prologue = "" }) => ({ label: text, detail: label, note, prologue, section, apply });
  return completions.length > 0 ? { from: start, to: end, filter: false, options: completions.map(optionOf) } : null;
}

function apply(view, option, from, to) {
  const { label, prologue } = option;
  view.dispatch({
    changes: [
      { from: 0, insert: prologue },
      { from, to, insert: label },
    ],
    selection: { anchor: prologue.length + from + label.length },
    annotations: pickedCompletion.of(option),
    userEvent: "input.complete",
    scrollIntoView: true,
  });
}
