// The vertices and edges of a drawn graph. Each vertex hangs on the one from which it was reached first, so the graph
// is a forest with some further edges, and a vertex keeps its place when others are added.

import { termKey } from "./terms.js";

/**
 * @typedef {import("./terms.js").Term} Term
 * @typedef {{count: number, query: string}} Unread The further links of a resource with one label. Infinity is an unknown number.
 * @typedef {{from: Term, label?: Term, to?: Term, unread?: Unread}} Link Without `to`, a vertex alone.
 * @typedef {{term: Term, edges: Edge[], branches: Map<string, Branch>, isPlaced: boolean, isExpanded: boolean}} Vertex
 * @typedef {{from: Vertex, to: Vertex, links: Link[], isInTree: boolean}} Edge All links between two vertices.
 * @typedef {{labels: Term[], isOutgoing: boolean, children: Vertex[], limit?: number, unread?: Unread}} Branch Children with equal links.
 */

/** Of one result or one expansion. */
const NEW_VERTICES_MAX = 2600;

export class Network {
  /** @type {Map<string, Vertex>} */
  vertices = new Map();
  /** @type {Map<string, Edge>} */
  edges = new Map();
  /** @type {Vertex[]} */
  roots = [];

  /** @type {(links: Link[], centre?: Term) => number} Returns how many links did not fit. */
  add(links, centre) {
    const limit = this.vertices.size + NEW_VERTICES_MAX;
    const fitting = links.filter((link) => this.vertices.size < limit && this.#connect(link));
    const outgoing = ({ term, edges }) => edges.filter(({ links }) => links.some(({ from }) => from === term)).length;
    const unplaced = [...this.vertices.values()].filter(({ isPlaced }) => !isPlaced);
    const sizes = new Map(unplaced.map((vertex) => [vertex, outgoing(vertex)]));
    if (centre) {
      const vertex = this.#vertex(termKey(centre), centre);
      this.#grow(vertex);
      noteUnread(vertex, links);
    }
    for (const vertex of unplaced.sort((a, b) => sizes.get(b) - sizes.get(a))) {
      if (!vertex.isPlaced) this.#grow(vertex);
    }
    return links.length - fitting.length;
  }

  #connect(link) {
    const fromKey = termKey(link.from);
    const from = this.#vertex(fromKey, link.from);
    if (!link.to) return true;
    // Equal values of different resources do not connect these.
    const toKey = termKey(link.to) + (link.to.type === "literal" ? fromKey : "");
    const to = this.#vertex(toKey, link.to);
    const key = [fromKey, toKey].sort().join();
    if (!this.edges.has(key)) {
      this.edges.set(key, { from, to, links: [], isInTree: false });
      for (const vertex of new Set([from, to])) vertex.edges.push(this.edges.get(key));
    }
    const { links } = this.edges.get(key);
    const isKnown = links.some((known) => known.from === from.term && known.label.value === link.label.value);
    if (!isKnown) links.push({ from: from.term, label: link.label, to: to.term });
    return true;
  }

  #vertex(key, term) {
    if (!this.vertices.has(key)) {
      this.vertices.set(key, { term, edges: [], branches: new Map(), isPlaced: false, isExpanded: false });
    }
    return this.vertices.get(key);
  }

  /** Places all that can be reached from a vertex, breadth first. */
  #grow(start) {
    if (!start.isPlaced) this.roots.push(start);
    start.isPlaced = true;
    const queue = [start];
    for (const parent of queue) {
      for (const edge of parent.edges) {
        const child = edge.from === parent ? edge.to : edge.from;
        if (child.isPlaced) continue;
        child.isPlaced = true;
        edge.isInTree = true;
        branchOf(parent, edge).children.push(child);
        queue.push(child);
      }
    }
  }
}

/** The links that were not read count for the branch that has their label, and the fewest others. */
function noteUnread({ term, branches }, links) {
  const fewestLabelsFirst = [...branches.values()].sort((a, b) => a.labels.length - b.labels.length);
  for (const [{ from, label, unread }] of Map.groupBy(links, ({ unread }) => unread).values()) {
    const isOutgoing = termKey(from) === termKey(term);
    const hasLabel = (branch) => branch.isOutgoing === isOutgoing && branch.labels.some(({ value }) => value === label.value);
    const branch = unread && fewestLabelsFirst.find(hasLabel);
    if (branch) branch.unread = unread;
  }
}

/** If links go both ways, as `narrower` and `broader` do, those from the parent name the branch. */
function branchOf(parent, { links }) {
  const outgoing = links.filter(({ from }) => from === parent.term);
  const isOutgoing = outgoing.length > 0;
  const labels = (isOutgoing ? outgoing : links).map(({ label }) => label);
  const key = JSON.stringify([isOutgoing, labels.map(({ value }) => value).sort()]);
  if (!parent.branches.has(key)) parent.branches.set(key, { labels, isOutgoing, children: [] });
  return parent.branches.get(key);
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
