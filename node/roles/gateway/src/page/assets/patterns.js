// Reads the triple patterns of a query that may be incomplete, and finds the place of the caret among them.
//
// It skips what it does not understand, such as collections and quoted triples. Patterns that are left out only make a context wider.

import { significantTokens } from "./lexer.js";

/**
 * All variables and blank nodes have new names, such as `?v3`.
 * @typedef {{text: string, variables: string[], subject?: string, path?: string, object?: string}} Pattern Or a VALUES block.
 * @typedef {object} Scope A group, with the groups that are simply joined to it.
 * @property {"joined" | "alone" | "template" | "service"} kind Only the first sees the patterns of its parent.
 * @property {Scope} [parent]
 * @property {Pattern[]} patterns
 * @property {Pattern[]} [filters]
 * @typedef {{scope: Scope, graph?: string}} Group
 * @typedef {Group & {position: "subject" | "predicate" | "object", subject?: string, path?: string[], object?: string}} Place
 */

const HOLE = { kind: "hole", text: "" };
const END = { kind: "end", text: "}" };
const TEMPLATES = ["CONSTRUCT", "INSERT", "DELETE", "DATA"];
const CLOSING = { "(": ")", "[": "]", "{": "}" };

/**
 * The place of the word from `start` to `end`, if a term of a pattern belongs there. For a predicate, `path` is what precedes it,
 * and `object` what follows it.
 * @type {(source: string, start: number, end: number) => Place | undefined}
 */
export function placeAt(source, start, end) {
  const lineEnd = /\n|$/.exec(source.slice(end)).index;
  const after = significantTokens(source.slice(end)).map((token) => ({ ...token, isInLine: token.start < lineEnd }));
  return new Reader([...significantTokens(source.slice(0, start)), HOLE, ...after]).place;
}

/** @type {(source: string) => {patterns: Pattern[], variables: Map<string, string>}} With the new name of each variable. */
export function allPatterns(source) {
  const { patterns, variables } = new Reader(significantTokens(source));
  return { patterns, variables };
}

/** @type {(scope: Scope, start: string) => Pattern[]} The patterns of a scope that are connected to a variable, and their filters. */
export function contextOf(scope, start) {
  const scopes = [scope];
  while (scopes.at(-1).kind === "joined" && scopes.at(-1).parent) scopes.push(scopes.at(-1).parent);
  const around = scopes.flatMap(({ patterns }) => patterns);

  const reached = new Set([start]);
  for (const variable of reached) {
    const sharing = around.filter(({ variables }) => variables.includes(variable));
    sharing.flatMap(({ variables }) => variables).forEach((other) => reached.add(other));
  }
  const connected = around.filter(({ variables }) => variables.some((variable) => reached.has(variable)));
  if (connected.length === 0) return [];

  const isBound = ({ variables }) => variables.length > 0 && variables.every((variable) => reached.has(variable));
  return [...connected, ...scopes.flatMap(({ filters = [] }) => filters).filter(isBound)];
}

/** @type {(graph: string | undefined, text: string) => string} */
export const inGraph = (graph, text) => (graph ? `GRAPH ${graph} { ${text} }` : text);

/** @param {string} term */
export const isVariable = (term) => term.startsWith("?");

class Reader {
  /** @type {Place | undefined} */
  place;
  /** @type {Pattern[]} */
  patterns = [];
  /** @type {Map<string, string>} */
  variables = new Map();
  #tokens;
  #next = 0;

  constructor(tokens) {
    this.#tokens = tokens;
    while (this.#peek() !== END) this.#clauses({ scope: { kind: "alone", patterns: [] } });
  }

  #peek(ahead = 0) {
    return this.#tokens[this.#next + ahead] ?? END;
  }

  #word(ahead = 0) {
    return this.#peek(ahead).text.toUpperCase();
  }

  #take(text = undefined) {
    return (text === undefined || this.#word() === text) && (this.#tokens[this.#next++] ?? END);
  }

  /** A query or a sub-select, up to its end. */
  #clauses({ scope, graph }) {
    while (!this.#take("}")) {
      const isTemplate = TEMPLATES.includes(this.#word(-1));
      const kind = scope.kind === "service" ? "service" : isTemplate ? "template" : "alone";
      if (this.#take("{")) this.#group({ scope: { kind, patterns: [] }, graph });
      else if (this.#take("VALUES")) this.#values({ scope });
      else this.#take();
    }
  }

  /** What follows an opening brace. */
  #group(group) {
    while (!this.#take("}")) {
      const { kind, text } = this.#peek();
      if (this.#take("SELECT")) return this.#clauses(group);
      if (text === "{") this.#nested(group);
      else if (this.#take("VALUES")) this.#values(group);
      else if (this.#take("FILTER")) this.#filter(group);
      else if (this.#take("BIND")) this.#expression(group);
      else if (this.#take("GRAPH")) this.#graph(group);
      else if (this.#take("SERVICE")) this.#service();
      else if (["keyword", "word"].includes(kind) || text === ".") this.#take();
      else this.#triples(group);
    }
  }

  #nested(group) {
    const follows = this.#word(-1);
    const isBranch = follows === "UNION" || this.#word(this.#balanced().length) === "UNION";
    const isJoined = !isBranch && !["OPTIONAL", "MINUS", "EXISTS"].includes(follows);
    const kind = ["service", "template"].includes(group.scope.kind) ? group.scope.kind : "joined";
    this.#take();
    this.#group(isJoined ? group : { ...group, scope: { kind, parent: group.scope, patterns: [] } });
  }

  #graph(group) {
    const graph = this.#simpleTerm();
    if (this.#take("{")) this.#group({ ...group, graph });
  }

  #service() {
    while (!["{", "}"].includes(this.#word())) this.#take();
    if (this.#take("{")) this.#group({ scope: { kind: "service", patterns: [] } });
  }

  /** Only a complete one without groups becomes part of a context. */
  #filter(group) {
    const first = this.#next;
    this.#expression(group);
    const tokens = this.#tokens.slice(first, this.#next);
    const countOf = (bracket) => tokens.filter(({ text }) => text === bracket).length;
    if (tokens.includes(HOLE) || countOf("{") > 0 || countOf("(") === 0 || countOf("(") !== countOf(")")) return;

    const renamed = tokens.map((token) => (token.kind === "variable" ? { ...token, text: this.#variable(token.text) } : token));
    const variables = renamed.filter(({ kind }) => kind === "variable").map(({ text }) => text);
    (group.scope.filters ??= []).push({ text: `FILTER ${joined(renamed)}`, variables });
  }

  /** It ends with its first pair of brackets, and may have groups of EXISTS. */
  #expression(group) {
    let depth = 0;
    while (this.#word() !== "}") {
      const text = this.#word();
      if (text === "{") this.#nested(group);
      else this.#take();
      depth += Number(text === "(") - Number(text === ")");
      if (depth <= 0 && ["{", ")"].includes(text)) return;
    }
  }

  #values({ scope }) {
    const head = this.#word() === "(" ? this.#takeBalanced() : [this.#take()];
    const rows = this.#word() === "{" ? this.#takeBalanced() : [];
    const variables = head.filter(({ kind }) => kind === "variable").map(({ text }) => this.#variable(text));
    if (rows.at(-1)?.text !== "}" || [...head, ...rows].includes(HOLE)) return;
    const names = head.length > 1 ? `(${variables.join(" ")})` : variables[0];
    scope.patterns.push({ text: `VALUES ${names} ${joined(rows)}`, variables });
  }

  #triples(group) {
    const before = this.#next;
    if (this.#takeHole({ ...group, position: "subject" })) return;
    const subject = this.#term(group);
    if (subject) this.#properties(group, subject);
    if (this.#next === before) this.#take();
  }

  #properties(group, subject) {
    do {
      const path = this.#path(group, subject);
      if (path) this.#objects(group, subject, path);
    } while (this.#take(";"));
  }

  #objects(group, subject, path) {
    do {
      if (this.#takeHole({ ...group, position: "object", subject, path })) continue;
      const object = this.#term(group);
      if (!object) return;
      const terms = { subject, path: path.join(" "), object };
      const text = inGraph(group.graph, Object.values(terms).join(" "));
      const pattern = { ...terms, text, variables: Object.values(terms).filter(isVariable) };
      group.scope.patterns.push(pattern);
      this.patterns.push(pattern);
    } while (this.#take(","));
  }

  /** Its steps and operators. A part in brackets is one step. */
  #path(group, subject) {
    const path = [];
    for (;;) {
      while (["^", "!"].includes(this.#word())) path.push(this.#take().text);
      if (this.#takeHole({ ...group, position: "predicate", subject, path })) return this.#skipObjects();
      const step = this.#step();
      if (!step) return null;
      path.push(["*", "+", "?"].includes(this.#word()) ? step + this.#take().text : step);
      if (!["/", "|"].includes(this.#word())) return path;
      path.push(this.#take().text);
    }
  }

  #step() {
    const { kind, text } = this.#peek();
    if (text === "(") {
      const tokens = this.#takeBalanced();
      return tokens.includes(HOLE) ? null : joined(tokens);
    }
    if (text === "a") return this.#take().text;
    return ["iri", "name", "variable"].includes(kind) ? this.#simpleTerm() : null;
  }

  /** What follows a predicate that is being typed belongs to it only within its line. */
  #skipObjects() {
    if (this.#peek().isInLine) this.place.object = this.#simpleTerm();
    while (this.#peek().isInLine && ![";", ".", "}", "]"].includes(this.#word())) this.#take();
    return null;
  }

  #term(group) {
    if (this.#take("[")) {
      const node = this.#variable(`[${this.#next}`);
      this.#properties(group, node);
      this.#take("]");
      return node;
    }
    const isQuoted = this.#word() === "<" && this.#word(1) === "<";
    if (this.#word() !== "(" && !isQuoted) return this.#simpleTerm();

    // Nothing is known of it, as of a variable that no other pattern has.
    if (isQuoted) this.#skipQuoted();
    else this.#takeBalanced();
    return this.#variable(`(${this.#next}`);
  }

  #skipQuoted() {
    let depth = 0;
    do {
      const { text } = this.#take();
      depth += Number(text === "<") - Number(text === ">");
    } while (depth > 0 && this.#word() !== "}");
  }

  #simpleTerm() {
    const { kind, text } = this.#peek();
    if (kind === "variable" || text.startsWith("_:")) return this.#variable(this.#take().text);
    if (["iri", "name", "number"].includes(kind)) return this.#take().text;
    if (["-", "+"].includes(text) && this.#peek(1).kind === "number") return this.#take().text + this.#take().text;
    if (kind !== "string") return undefined;

    const length = this.#word(1).startsWith("@") ? 2 : this.#word(1) + this.#word(2) === "^^" ? 4 : 1;
    return Array.from({ length }, () => this.#take().text).join("");
  }

  #variable(text) {
    const name = text.replace(/^\$/, "?");
    if (!this.variables.has(name)) this.variables.set(name, `?v${this.variables.size}`);
    return this.variables.get(name);
  }

  #takeHole(place) {
    if (this.#peek() !== HOLE) return false;
    this.place = place;
    this.#take();
    return true;
  }

  /** The tokens from an opening bracket to the one that closes it, or to the end. */
  #balanced() {
    const opening = this.#word();
    let [depth, length] = [0, 0];
    do {
      const { text } = this.#peek(length++);
      depth += Number(text === opening) - Number(text === CLOSING[opening]);
    } while (depth > 0 && this.#peek(length) !== END);
    return this.#tokens.slice(this.#next, this.#next + length);
  }

  #takeBalanced() {
    const tokens = this.#balanced();
    this.#next += tokens.length;
    return tokens;
  }
}

/** Tokens that have touched still do, as those of `"a"@en` and `^^` must. */
function joined(tokens) {
  return tokens.map(({ text, start }, i) => (i === 0 || tokens[i - 1].end === start ? text : ` ${text}`)).join("");
}
