// Draws an excerpt of a schema: a box for each class, and an arrow with the names of its properties for each pair.
//
// Dagre places boxes and names in layers, so that no text covers another.

import { Graph, layout } from "./dagre.js";
import { svg } from "./dom.js";
import { clip, count, rounded } from "./format.js";
import { asButton } from "./graph.js";
import { FORK_FONT_PX, NODE_FONT_PX, measure } from "./layout.js";
import { resourceLink } from "./routes.js";
import { SUBCLASS } from "./schema.js";
import { displayName } from "./terms.js";

/**
 * @typedef {object} Drawing
 * @property {(iri: string) => string | undefined} sizeOf the text for the instances of a class
 * @property {string} mark follows each count of links
 * @property {string} [centre]
 * @property {(iri: string) => void} onCentre
 */

const LINE_PX = 16;
const PADDING_PX = 8;
const DOT_PX = 22;
const MARGIN_PX = 12;
const NAME_CHARACTERS_MAX = 24;
const PROPERTIES_SHOWN = 2;

/** The axis along which arrows run, and the one across it, each with the size of a box on it. */
const ACROSS = { along: "x", length: "width", beside: "y", breadth: "height" };
const DOWN = { along: "y", length: "height", beside: "x", breadth: "width" };

/**
 * The picture runs from left to right if that fits a width, and otherwise in the direction that is narrower.
 * @type {(excerpt: import("./schema-excerpt.js").Excerpt, drawing: Drawing, widthMax: number) => {view: SVGElement, width: number, height: number}}
 */
export function schemaPicture(excerpt, drawing, widthMax) {
  const [across, down] = ["LR", "TB"].map((direction) => laidOut(excerpt, drawing, direction));
  const graph = across.graph().width <= Math.max(widthMax, down.graph().width) ? across : down;
  const { width, height } = graph.graph();

  const arrows = graph.edges().map((edge) => {
    const arrow = graph.edge(edge);
    const way = wayOf(arrow, graph.node(edge.v), graph.node(edge.w), graph === across ? ACROSS : DOWN);
    return { ends: [edge.v, edge.w], line: lineView(arrow, way), names: namesView(arrow) };
  });
  const boxes = graph.nodes().map((key) => {
    const own = arrows.filter(({ ends }) => ends.includes(key)).flatMap(({ line, names }) => [line, names]);
    return boxView(graph.node(key), own, drawing);
  });
  const attributes = { viewBox: `0 0 ${width} ${height}`, role: "group", "aria-label": "Classes and their links" };
  const layers = [arrows.map(({ line }) => line), arrows.map(({ names }) => names), boxes];
  return { view: svg("svg", attributes, layers), width, height };
}

function laidOut({ classes, arrows, loops }, drawing, rankdir) {
  const graph = new Graph();
  graph.setGraph({ rankdir, nodesep: 14, edgesep: 10, ranksep: 64, marginx: MARGIN_PX, marginy: MARGIN_PX });
  classes.forEach((iri, i) => graph.setNode(String(i), boxOf(iri, loops.get(iri) ?? [], drawing)));
  for (const { from, to, links } of arrows) {
    const lines = propertyLines(links, drawing.mark);
    const size = { width: widthOf(lines, FORK_FONT_PX) + PADDING_PX, height: lines.length * LINE_PX };
    const ends = [from, to].map((iri) => String(classes.indexOf(iri)));
    graph.setEdge(...ends, { ...size, lines, links, labelpos: "c" });
  }
  layout(graph);
  return graph;
}

function boxOf(iri, loops, { sizeOf, mark }) {
  const name = clip(nameOf(iri), NAME_CHARACTERS_MAX);
  const notes = [sizeOf(iri), ...propertyLines(loops, mark).map((line) => `↻ ${line}`)].filter(Boolean);
  const width = Math.max(widthOf([name], NODE_FONT_PX), widthOf(notes, FORK_FONT_PX)) + 2 * PADDING_PX + DOT_PX;
  return { iri, name, notes, loops, width, height: (1 + notes.length) * LINE_PX + 2 * PADDING_PX };
}

/** A last line that says "1 more" could as well name it. */
function propertyLines(links, mark) {
  const shown = links.length <= PROPERTIES_SHOWN + 1 ? links : links.slice(0, PROPERTIES_SHOWN);
  const line = (link) => [clip(propertyName(link), NAME_CHARACTERS_MAX), link.count && rounded(link.count) + mark];
  const lines = shown.map((link) => line(link).filter(Boolean).join(" · "));
  return shown === links ? lines : [...lines, `${links.length - shown.length} more`];
}

function nameOf(iri) {
  return displayName({ type: "uri", value: iri });
}

function propertyName({ property, count }) {
  return property === SUBCLASS && !count ? "is a" : nameOf(property);
}

function widthOf(lines, fontPx) {
  return Math.max(0, ...lines.map((line) => measure(line, fontPx)));
}

function sentences(links) {
  const sentence = (link) =>
    `${nameOf(link.from)} ${propertyName(link)} ${nameOf(link.to)}${link.count ? `: ${count(link.count, "fact")}` : ""}`;
  return links.map(sentence).join("\n");
}

function boxView({ iri, name, notes, loops, x, y, width, height }, arrows, { centre, onCentre }) {
  const [left, top] = [x - width / 2, y - height / 2];
  const place = (line) => ({ x: x - DOT_PX / 2, y: top + PADDING_PX + (line + 0.5) * LINE_PX });
  const light = (isOn) => () => arrows.forEach((view) => view.classList.toggle("lit", isOn));
  const pointing = { onpointerenter: light(true), onpointerleave: light(false), onfocusin: light(true), onfocusout: light(false) };
  const dot = { cx: left + width - DOT_PX / 2 - 2, cy: place(0).y, r: 6 };
  return svg(
    "g",
    { class: iri === centre ? "vertex expanded" : "vertex", ...pointing },
    svg("title", {}, [nameOf(iri), iri, sentences(loops)].join("\n").trim()),
    svg("rect", { x: left, y: top, width, height, rx: 8 }),
    svg("a", { href: resourceLink(iri) }, svg("text", { ...place(0), "font-size": NODE_FONT_PX }, name)),
    notes.map((note, i) => svg("text", { ...place(i + 1), class: "note", "font-size": FORK_FONT_PX }, note)),
    svg("circle", { ...dot, ...asButton(`Show the links of ${name}`, () => onCentre(iri)) }),
  );
}

/** An arrow leaves and enters its boxes squarely, and runs straight through its names, so that it is clear whose they are. */
function wayOf(arrow, from, to, axes) {
  const { along, length, beside, breadth } = axes;
  const sign = Math.sign(to[along] - from[along]);
  const sideOf = (box, side, place = box[beside]) => ({ [along]: box[along] + (side * box[length]) / 2, [beside]: place });
  const isAtNames = ({ x, y }) => x === arrow.x && y === arrow.y;
  const inner = arrow.points.slice(1, -1).flatMap((point) => (isAtNames(point) ? [sideOf(arrow, -sign), sideOf(arrow, sign)] : point));

  // Arrows in different directions meet a box at different places.
  const towards = (box, point) => {
    const offset = point[beside] - box[beside];
    return box[beside] + ((box[breadth] / 2 - PADDING_PX) * offset) / (Math.abs(offset) + box[breadth]);
  };
  const points = [sideOf(from, sign, towards(from, inner[0])), ...inner, sideOf(to, -sign, towards(to, inner.at(-1)))];
  return { points, along, degrees: (along === "x" ? 90 : 180) - 90 * sign };
}

function lineView({ links }, { points, along, degrees }) {
  const at = ({ x, y }) => `${x} ${y}`;
  const curve = (end, i) => {
    const middle = { [along]: (points[i][along] + end[along]) / 2 };
    return `C${at({ ...points[i], ...middle })} ${at({ ...end, ...middle })} ${at(end)}`;
  };
  const isInheritance = links.every(({ property }) => property === SUBCLASS);
  return svg(
    "g",
    { class: isInheritance ? "edge inheritance" : "edge" },
    svg("path", { d: `M${at(points[0])}${points.slice(1).map(curve).join("")}` }),
    svg("path", { class: "arrows", d: "M0 0l-7 -3.5v7z", transform: `translate(${at(points.at(-1))}) rotate(${degrees})` }),
  );
}

function namesView({ lines, links, x, y, width, height }) {
  const top = y - height / 2;
  const line = (text, i) => svg("text", { x, y: top + (i + 0.5) * LINE_PX, "font-size": FORK_FONT_PX }, text);
  return svg(
    "g",
    { class: "edge", role: "img", "aria-label": sentences(links) },
    svg("title", {}, sentences(links)),
    svg("rect", { x: x - width / 2, y: top, width, height }),
    lines.map(line),
  );
}
