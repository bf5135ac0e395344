// Places a graph as a tidy tree. Each leaf has a row of its own, and vertices and the names of links have columns of
// their own, so that no text covers another. A single root stands in the middle if there is room for two sides.
//
//   child ─┐                      ┌─ child
//   child ─┴─ link ─ ROOT ─ link ─┼─ child ─ link ─ child
//                                 └─ 12 more

import { clip, number } from "./format.js";
import { displayName } from "./terms.js";

/**
 * `x` is the edge towards the root, and `side` is 1 on the right and -1 on the left. `end` is the far edge of the column.
 * @typedef {{text: string, width: number, x: number, y: number, end: number, side: number}} Box
 * @typedef {Box & {vertex?: import("./network.js").Vertex, more?: import("./network.js").Branch, hidden?: number}} Node
 * @typedef {Box & {branch: import("./network.js").Branch, parent: Node, children: Node[]}} Fork
 */

export const ROW = 28;
export const NODE_FONT_PX = 13;
export const FORK_FONT_PX = 11.5;
/** The room for the curves between two columns. */
const GAP = 26;
const NODE_PADDING = 34;
const NODE_CHARACTERS_MAX = 28;
const FORK_CHARACTERS_MAX = 20;
/** The children of one vertex that are drawn at first, shared among its branches. */
const CHILDREN = 20;
const BRANCH_CHILDREN_MIN = 4;

const ruler = new OffscreenCanvas(1, 1).getContext("2d");

/**
 * @param {import("./network.js").Vertex[]} roots
 * @param {boolean} hasTwoSides
 * @returns {{nodes: Node[], forks: Fork[], left: number, right: number, height: number}}
 */
export function layOut(roots, hasTwoSides) {
  const trees = roots.map(nodeOf);
  const rootWidth = Math.max(...trees.map(({ width }) => width));
  const sides = new Map([1, -1].map((side) => [side, []]));
  let height = 0;
  for (const tree of trees) {
    const halves = hasTwoSides ? halve(tree.forks) : [tree.forks, []];
    const rows = Math.max(1, ...halves.map(rowsOf));
    [...sides.keys()].forEach((side, i) => {
      placeRows(halves[i], height + ((rows - rowsOf(halves[i])) * ROW) / 2);
      sides.get(side).push(...halves[i]);
    });
    Object.assign(tree, { x: 0, y: height + (rows * ROW) / 2, end: rootWidth, side: 1 });
    height += (rows + 0.4) * ROW;
  }
  const picture = { nodes: [...trees], forks: [], height: height - 0.4 * ROW };
  const right = placeColumns(sides.get(1), rootWidth, 1, picture);
  return { ...picture, right, left: placeColumns(sides.get(-1), 0, -1, picture) };
}

function nodeOf(vertex) {
  const text = clip(displayName(vertex.term), NODE_CHARACTERS_MAX);
  const node = { vertex, text, width: measure(text, NODE_FONT_PX) + NODE_PADDING };
  const limit = Math.max(BRANCH_CHILDREN_MIN, Math.floor(CHILDREN / vertex.branches.size));
  node.forks = [...vertex.branches.values()].map((branch) => forkOf(branch, node, limit));
  node.forks.sort((a, b) => b.branch.isOutgoing - a.branch.isOutgoing || a.text.localeCompare(b.text));
  return node;
}

function forkOf(branch, parent, firstLimit) {
  branch.limit ??= firstLimit;
  const named = branch.children.map((vertex) => ({ vertex, name: displayName(vertex.term) }));
  named.sort((a, b) => a.name.localeCompare(b.name));
  // A row that says "1 more" could as well show it.
  const limit = named.length === branch.limit + 1 ? named.length : branch.limit;
  // A hidden vertex hides all that hangs on it, so leaves are hidden first.
  const kept = new Set(named.toSorted((a, b) => b.vertex.branches.size - a.vertex.branches.size).slice(0, limit));
  const shown = named.filter((child) => kept.has(child));
  const children = shown.map(({ vertex }) => nodeOf(vertex));
  const [hidden, unread = 0] = [named.length - shown.length, branch.unread?.count];
  if (hidden + unread > 0) {
    const text = unread === Infinity ? `${number(hidden)}+ more` : `${number(hidden + unread)} more`;
    children.push({ more: branch, hidden, text, width: measure(text, NODE_FONT_PX) + NODE_PADDING / 2, forks: [] });
  }
  const text = clip(branch.labels.map(displayName).join(", "), FORK_CHARACTERS_MAX);
  return { branch, parent, children, text, width: measure(text, FORK_FONT_PX) + 8 };
}

/** @type {(text: string, px: number) => number} The width of a text in a picture. */
export function measure(text, px) {
  ruler.font = `${px}px system-ui, sans-serif`;
  return Math.ceil(ruler.measureText(text).width);
}

/** Right and left, of about the same height. Only the root's own children count, so that expanding one moves none. */
function halve(forks) {
  const sizes = [0, 0];
  const size = ({ branch }) => Math.min(branch.children.length, CHILDREN / 2);
  const halfOf = new Map();
  for (const fork of forks.toSorted((a, b) => size(b) - size(a))) {
    const half = sizes[1] < sizes[0] ? 1 : 0;
    sizes[half] += size(fork);
    halfOf.set(fork, half);
  }
  return [0, 1].map((half) => forks.filter((fork) => halfOf.get(fork) === half));
}

function rowsOf(forks) {
  return forks.flatMap(({ children }) => children).reduce((rows, child) => rows + Math.max(1, rowsOf(child.forks)), 0);
}

/** Sets `y`, and returns where the next row begins. */
function placeRows(forks, top) {
  let next = top;
  for (const fork of forks) {
    for (const child of fork.children) {
      const bottom = Math.max(next + ROW, placeRows(child.forks, next));
      child.y = (next + bottom) / 2;
      next = bottom;
    }
    fork.y = (fork.children[0].y + fork.children.at(-1).y) / 2;
  }
  return next;
}

/** Sets `x` level by level, adds the boxes to the picture, and returns the far edge. */
function placeColumns(forks, from, side, picture) {
  if (forks.length === 0) return from;
  const column = (boxes, edge) => {
    const x = edge + side * GAP;
    const end = x + side * Math.max(...boxes.map(({ width }) => width));
    for (const box of boxes) Object.assign(box, { x, end, side });
    return end;
  };
  const nodes = forks.flatMap(({ children }) => children);
  picture.forks.push(...forks);
  picture.nodes.push(...nodes);
  return placeColumns(
    nodes.flatMap((node) => node.forks),
    column(nodes, column(forks, from)),
    side,
    picture,
  );
}
