// The vertices and edges of a drawn graph.

import { shortText, termKey } from "./terms.js";

/**
 * @typedef {import("./terms.js").Term} Term
 * @typedef {{from: Term, label?: Term, to?: Term}} Link Without `to`, a vertex alone.
 * @typedef {{term: Term, x: number, y: number, isExpanded: boolean}} Vertex
 * @typedef {{from: Vertex, to: Vertex, labels: Set<string>, isMutual: boolean}} Edge All links between two vertices.
 */

/** More cannot be read, and the layout takes quadratic time. */
export const VERTICES_MAX = 150;
const EDGES_MAX = 500;
/** Of one result or expansion, so that there is room for the next. */
const NEW_VERTICES_MAX = 60;
const GOLDEN_ANGLE = 2.39996;

export class Network {
  /** @type {Map<string, Vertex>} */
  vertices = new Map();
  /** @type {Map<string, Edge>} */
  edges = new Map();

  /** @type {(links: Link[], near?: {x: number, y: number}) => number} Returns how many links did not fit. */
  add(links, near = { x: 0, y: 0 }) {
    const limit = Math.min(VERTICES_MAX, this.vertices.size + NEW_VERTICES_MAX);
    let omitted = 0;
    for (const link of links) {
      const terms = [link.from, link.to].filter(Boolean);
      const keys = terms.map(termKey);
      const added = keys.filter((key) => !this.vertices.has(key)).length;
      if (this.vertices.size + added > limit || this.edges.size >= EDGES_MAX) {
        omitted++;
        continue;
      }
      const [from, to] = terms.map((term, i) => this.#vertex(keys[i], term, near));
      if (to) this.#connect(keys.sort().join(), from, to, shortText(link.label));
    }
    return omitted;
  }

  #vertex(key, term, near) {
    if (!this.vertices.has(key)) {
      // On a spiral: no two begin at one place, and the same data gives the same picture.
      const [radius, angle] = [30 * Math.sqrt(this.vertices.size), GOLDEN_ANGLE * this.vertices.size];
      const [x, y] = [near.x + radius * Math.cos(angle), near.y + radius * Math.sin(angle)];
      this.vertices.set(key, { term, x, y, isExpanded: false });
    }
    return this.vertices.get(key);
  }

  #connect(key, from, to, label) {
    const edge = this.edges.get(key) ?? { from, to, labels: new Set(), isMutual: false };
    edge.labels.add(label);
    edge.isMutual ||= edge.from !== from;
    this.edges.set(key, edge);
  }
}

/**
 * Rows are facts if the second column is named like a predicate. Otherwise the first resource of a row links to its
 * other values, by the names of their columns.
 * @type {(result: import("./result.js").Result) => Link[]}
 */
export function linksOf({ columns, rows }) {
  const named = columns.find((column) => /^(p|pred|predicate|prop|property)$/.test(column));
  const ends = columns.filter((column) => column !== named);
  const isSpo = ["s", "p", "o"].every((column) => columns.includes(column));
  const [subject, object] = isSpo ? ["s", "o"] : ends;
  const areFacts = isSpo || (named && columns[1] === named);
  return rows.flatMap((row) => {
    if (areFacts && row[subject] && row[named] && row[object]) {
      return [{ from: row[subject], label: row[named], to: row[object] }];
    }
    const bound = columns.filter((column) => row[column]);
    const first = bound.find((column) => row[column].type !== "literal");
    if (!first) return [];
    if (bound.length === 1) return [{ from: row[first] }];
    return bound
      .filter((column) => column !== first)
      .map((column) => ({ from: row[first], label: { type: "literal", value: column }, to: row[column] }));
  });
}
