// Lays out SPARQL: one pattern or clause in a line, indented by its groups. It changes only white space and the case of keywords.
//
// Tokens that touch stay together, except around braces, dots, commas and semicolons. So operators, paths and the syntax of
// extensions need no rules of their own.

import { significantTokens, tokens } from "./lexer.js";

export const INDENT = "  ";

const CLAUSES = new Set(
  `PREFIX BASE VERSION SELECT CONSTRUCT ASK DESCRIBE FROM WHERE GROUP ORDER HAVING LIMIT OFFSET VALUES OPTIONAL MINUS FILTER BIND
  SERVICE LATERAL INSERT DELETE WITH USING LOAD CLEAR DROP CREATE ADD MOVE COPY`.split(/\s+/),
);
/** After one of these, WHERE stays in the line. */
const BEFORE_WHERE = ["CONSTRUCT", "ASK", "DELETE"];
const CLOSING = { "}": "{", ")": "(", "]": "[" };

/**
 * @typedef {import("./lexer.js").Token & {gap: string}} Spaced With the white space before it.
 * @typedef {"lines" | "rows" | "inline"} Layout What a pair of brackets has: patterns, rows of VALUES, or anything else.
 */

/** @type {(source: string) => string | null} Null if its brackets or quotes are not closed. */
export function format(source) {
  const all = spaced(source);
  const writer = new Writer();
  const isBalanced = all.every((token, i) => writer.add(token, all[i + 1])) && writer.isClosed;
  const texts = (list) => JSON.stringify(list.map(textOf));
  return isBalanced && texts(spaced(writer.text)) === texts(all) ? writer.text : null;
}

/** @type {(source: string) => number} How deep the line after a text is indented. */
export function depthAfter(source) {
  const texts = significantTokens(source).map(({ text }) => text);
  const depth = texts.filter((text) => text === "{").length - texts.filter((text) => text === "}").length;
  return depth + Number(depth > 0 && [";", ","].includes(texts.at(-1)));
}

/** @returns {Spaced[]} */
function spaced(source) {
  const withGap = (token, i, all) => ({ ...token, gap: all[i - 1]?.kind === "space" ? all[i - 1].text : "" });
  return [...tokens(source)].map(withGap).filter(({ kind }) => kind !== "space");
}

function textOf({ kind, text }) {
  if (kind === "comment") return text.trimEnd();
  return kind === "keyword" && text !== "a" ? text.toUpperCase() : text;
}

class Writer {
  text = "";
  /** @type {{bracket: string, layout: Layout}[]} */
  #open = [];
  /** The last token but comments, and the keyword of its clause. */
  #last = "";
  #clause = "";
  /** The next token begins a line. */
  #breaks = false;
  /** The line goes on with the subject of the one before. */
  #continues = false;

  get isClosed() {
    return this.#open.length === 0;
  }

  get #layout() {
    return this.#open.at(-1)?.layout ?? "lines";
  }

  /** @type {(token: Spaced, next?: Spaced) => boolean} Returns false for a bracket that closes none. */
  add(token, next) {
    const text = textOf(token);
    if (token.kind === "comment") {
      this.#comment(text, token.gap);
      return true;
    }

    if (Object.hasOwn(CLOSING, text)) {
      if (this.#open.at(-1)?.bracket !== CLOSING[text]) return false;
      this.#close(text, token.gap, next);
    } else if (Object.values(CLOSING).includes(text)) this.#begin(text, token.gap, next);
    else if (this.#layout === "lines" && [".", ";"].includes(text)) this.#separate(text);
    else this.#word(text, token);
    this.#last = text;
    return true;
  }

  #comment(text, gap) {
    if (this.text && !gap.includes("\n")) this.text += ` ${text}`;
    else this.#line(text, gap);
    this.#breaks = true;
  }

  #word(text, { kind, gap }) {
    const isGraph = text === "GRAPH" && !this.isClosed;
    const staysInLine = text === "WHERE" && BEFORE_WHERE.includes(this.#last);
    if (kind === "keyword" && this.#layout === "lines" && (CLAUSES.has(text) || isGraph)) {
      this.#clause = text;
      this.#continues = false;
      this.#breaks ||= !staysInLine;
    }
    this.#write(text, text === "," && !this.#breaks ? "" : gap);
  }

  #separate(text) {
    // A dot may follow a group or a filter.
    if (this.#breaks && !/#.*$/.test(this.text)) this.#breaks = false;
    this.#write(text, " ");
    this.#breaks = true;
    this.#continues = text === ";" && !this.isClosed;
    this.#clause = "";
  }

  #begin(bracket, gap, next) {
    const layout = bracket === "{" ? this.#layoutOfBrace(gap, next) : "inline";
    this.#write(bracket, layout === "inline" ? gap : gap || " ");
    this.#open.push({ bracket, layout });
    if (layout === "inline") return;
    this.#breaks = true;
    this.#continues = false;
    this.#clause = "";
  }

  /** A brace also begins an annotation, `{|`, and the repetition of a path, `{2,3}`. */
  #layoutOfBrace(gap, next) {
    if (this.#clause === "VALUES") return this.#last === ")" ? "rows" : "inline";
    const isRepetition = !gap && (next?.kind === "number" || next?.text === ",");
    return isRepetition || ["|", "}"].includes(next?.text) ? "inline" : "lines";
  }

  #close(bracket, gap, next) {
    const { layout } = this.#open.pop();
    if (layout !== "inline") {
      this.#continues = false;
      this.#breaks = true;
    }
    this.#write(bracket, layout === "inline" ? gap : "");

    const endsGroup = bracket === "}" && (layout !== "inline" || this.#clause === "VALUES");
    const endsExpression = bracket === ")" && ["FILTER", "BIND"].includes(this.#clause);
    if (this.#layout === "inline" || !(endsGroup || endsExpression || this.#layout === "rows")) return;
    this.#breaks = next?.text.toUpperCase() !== "UNION";
    this.#clause = "";
  }

  #write(text, gap) {
    const isSpaced = gap || (["}", ","].includes(this.#last) && /^[\p{L}?$<"':]/u.test(text));
    if (this.#breaks || !this.text) this.#line(text, gap);
    else this.text += isSpaced ? ` ${text}` : text;
    this.#breaks = false;
  }

  /** An empty line of the author stays. */
  #line(text, gap) {
    const depth = this.#open.filter(({ layout }) => layout !== "inline").length;
    const hanging = this.#continues || this.#layout === "inline";
    if (this.text) this.text += /\n\s*\n/.test(gap) ? "\n\n" : "\n";
    this.text += INDENT.repeat(depth + Number(hanging)) + text;
  }
}
