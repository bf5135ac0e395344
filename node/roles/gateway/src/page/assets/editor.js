// The SPARQL editor, which is CodeMirror. It marks syntax errors while the user types.

import {
  EditorState,
  EditorView,
  bracketMatching,
  closeBrackets,
  closeBracketsKeymap,
  defaultKeymap,
  history,
  historyKeymap,
  isolateHistory,
  keymap,
  lineNumbers,
  setDiagnostics,
} from "./codemirror.js";
import { assign, byId, fill } from "./dom.js";
import { format } from "./formatter.js";
import { checkSyntax } from "./gateway.js";
import { isAssisted, sparql } from "./highlight.js";
import { isUpdate, significantTokens } from "./lexer.js";
import { sleep } from "./poll.js";
import { missingDeclarations, surprisingName } from "./prefixes.js";
import { suggestions } from "./suggestions.js";
import { toast } from "./toast.js";
import { vocabulary } from "./vocabulary.js";

/** @typedef {{from: number, to: number, message: string, severity: "error" | "warning"}} Remark */

const CHECK_DELAY_MS = 600;

export class Editor {
  #view;
  #check = new AbortController();
  /** @type {Remark | null} */
  #remark = null;
  #extensions;
  #onChange;

  /**
   * @param {(text: string) => void} onChange
   * @param {() => {union?: boolean, infer?: boolean}} options those of the query, which its completions use, too
   */
  constructor(onChange, options) {
    this.#onChange = onChange;
    // The page handles the first key, wherever the focus is.
    const keys = [
      { key: "Mod-Enter", run: () => true },
      { key: "Shift-Alt-f", run: () => this.format() ?? true },
    ];
    this.#extensions = [
      keymap.of([...keys, ...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap]),
      [sparql, suggestions(options), history(), lineNumbers(), bracketMatching(), closeBrackets()],
      EditorView.lineWrapping,
      EditorView.cspNonce.of(document.querySelector("script[nonce]").nonce),
      EditorView.contentAttributes.of({ id: "source", "aria-label": "SPARQL query or update", "aria-describedby": "hint" }),
      EditorView.updateListener.of(({ docChanged }) => docChanged && this.#changed()),
    ];
    this.#view = new EditorView({ parent: byId("editor"), extensions: this.#extensions });
    byId("syntax").addEventListener("click", () => {
      this.#view.dispatch({ selection: { anchor: this.#remark.from }, scrollIntoView: true });
      this.focus();
    });
  }

  get text() {
    return this.#view.state.doc.toString();
  }

  /** The change can be undone. */
  set text(text) {
    if (text !== this.text) this.#change({ changes: { from: 0, to: this.#view.state.doc.length, insert: text } });
  }

  /** The text with its caret and its history of changes. */
  get state() {
    return this.#view.state;
  }

  /** @param {EditorState | string} content */
  open(content) {
    const isNew = typeof content === "string";
    this.#view.setState(isNew ? EditorState.create({ doc: content, extensions: this.#extensions }) : content);
    this.#changed();
  }

  focus() {
    this.#view.focus();
  }

  /** Declares the known prefixes that the text uses. */
  declarePrefixes() {
    const insert = missingDeclarations(this.text);
    const anchor = this.#view.state.selection.main.head + insert.length;
    if (insert) this.#change({ changes: { from: 0, insert }, selection: { anchor } });
  }

  /** The caret stays at its token. */
  format() {
    const formatted = format(this.text);
    if (formatted === null) return toast("Close all brackets and quotes first.");
    const caret = this.#view.state.selection.main.head;
    const before = significantTokens(this.text).filter(({ end }) => end <= caret).length;
    const anchor = significantTokens(formatted)[before - 1]?.end ?? 0;
    this.#change({ changes: { from: 0, to: this.text.length, insert: formatted }, selection: { anchor } });
  }

  /**
   * Marks the place of a problem, if it has one.
   * @param {import("./problem.js").Problem} problem
   * @param {number} addedLines sent before the editor's text
   */
  markError(problem, addedLines = 0) {
    if (!problem.line) return;
    const lines = this.text.split("\n").slice(0, Math.max(1, problem.line - addedLines));
    // The gateway counts characters, JavaScript UTF-16 units.
    lines.push([...lines.pop()].slice(0, problem.column - 1).join(""));
    // The reason may name further places, such as that of an opening bracket.
    const reason = problem.reason.replace(/(?<=line )\d+(?=, column)/g, (line) => String(Number(line) - addedLines));

    const offset = lines.join("\n").length;
    const all = significantTokens(this.text);
    const { start = 0, end = 0 } = all.find((token) => token.end > offset) ?? all.at(-1) ?? {};
    const message = `Line ${lines.length}, column ${problem.column}: ${reason}`;
    this.#show({ from: start, to: end, message, severity: "error" });
  }

  #change(change) {
    this.#view.dispatch({ ...change, annotations: isolateHistory.of("full"), scrollIntoView: true });
  }

  #changed() {
    this.#check.abort();
    this.#check = new AbortController();
    this.#checkSoon(this.#check.signal);
    this.#onChange(this.text);
  }

  /** @param {Remark | null} remark */
  #show(remark) {
    this.#remark = remark;
    this.#view.dispatch(setDiagnostics(this.#view.state, remark ? [remark] : []));
    assign(fill(byId("syntax"), remark?.message), { class: remark?.severity }).hidden = !remark;
    assign(this.#view.contentDOM, { "aria-invalid": String(remark?.severity === "error") });
  }

  async #checkSoon(signal) {
    // CodeMirror takes no change while it reports one.
    await null;
    if (this.#remark) this.#show(null);
    await sleep(CHECK_DELAY_MS);
    if (signal.aborted || !isAssisted(this.#view.state) || significantTokens(this.text).length === 0) return;

    const prologue = missingDeclarations(this.text);
    try {
      await checkSyntax(prologue + this.text, isUpdate(this.text), signal);
      if (!signal.aborted && !this.#remark) this.#show(this.#warning());
    } catch (error) {
      if (!signal.aborted) this.markError(error, prologue.split("\n").length - 1);
    }
  }

  #warning() {
    const isInData = (iri) => vocabulary.predicates.has(iri) || vocabulary.classes.has(iri);
    const found = surprisingName(this.text, isInData);
    if (!found) return null;
    const { token, prefix, namespace, usual } = found;
    const message = `In this database, ${prefix}: stands for <${namespace}>. For its usual meaning, write PREFIX ${prefix}: <${usual}>`;
    return { from: token.start, to: token.end, message, severity: "warning" };
  }
}
