// The colours and the indentation of SPARQL in the editor, from the tokens of `lexer.js`.

import { Decoration, EditorState, ViewPlugin, indentOnInput, indentService } from "./codemirror.js";
import { INDENT, depthAfter } from "./formatter.js";
import { tokens } from "./lexer.js";

/** A longer text is edited without colours, completion and checks, which would delay each key. */
const ASSISTED_CHARACTERS_MAX = 30_000;
const KINDS = ["comment", "iri", "string", "variable", "name", "number", "keyword"];
const MARKS = new Map(KINDS.map((kind) => [kind, Decoration.mark({ class: kind })]));

/** @type {(state: EditorState) => boolean} */
export const isAssisted = (state) => state.doc.length <= ASSISTED_CHARACTERS_MAX;

class Colours {
  constructor({ state }) {
    this.marks = marksOf(state);
  }

  update({ docChanged, state }) {
    if (docChanged) this.marks = marksOf(state);
  }
}

function marksOf(state) {
  const coloured = isAssisted(state) ? [...tokens(state.doc.toString())].filter(({ kind }) => MARKS.has(kind)) : [];
  return Decoration.set(coloured.map(({ kind, start, end }) => MARKS.get(kind).range(start, end)));
}

function indentation(context, position) {
  if (!isAssisted(context.state)) return undefined;
  const closes = /^\s*\}/.test(context.textAfterPos(position));
  const before = context.state.sliceDoc(0, position);
  return INDENT.length * Math.max(0, depthAfter(closes ? `${before}}` : before));
}

const LANGUAGE = { commentTokens: { line: "#" }, indentOnInput: /^\s*\}$/, closeBrackets: { brackets: ["(", "[", "{"] } };

export const sparql = [
  ViewPlugin.fromClass(Colours, { decorations: ({ marks }) => marks }),
  indentService.of(indentation),
  indentOnInput(),
  EditorState.languageData.of(() => [LANGUAGE]),
];
