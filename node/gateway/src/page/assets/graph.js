// A graph of neighbours. A dot adds the neighbours of its resource; a name opens it.

import { assign, fill, html, onWidth, svg } from "./dom.js";
import { clip, count } from "./format.js";
import { layOut } from "./layout.js";
import { neighbours } from "./neighbours.js";
import { Network } from "./network.js";
import { resourceLink } from "./routes.js";
import { shortText } from "./terms.js";

/** With more edges, their labels would cover each other, and are tooltips only. */
const LABELLED_EDGES_MAX = 70;
/** Below this, names cannot be read; the graph scrolls instead. */
const FITTED_SCALE_MIN = 0.7;
const HINT = "A dot adds its neighbours, a name opens the resource.";

/** @type {(links: import("./network.js").Link[], centre?: string) => HTMLElement} */
export function graphView(links, centre) {
  if (links.length === 0) return html("p", { class: "empty" }, "There are no resources to draw.");
  const network = new Network();
  const picture = svg("svg", { role: "group", "aria-label": "Graph of neighbours" });
  const frame = html("div", { class: "graph", onpointermove: pan }, picture);
  const note = html("span", { class: "muted", role: "status" });
  let scale = 1;

  function add(links, near) {
    const omitted = network.add(links, near);
    fill(note, omitted > 0 && `${count(omitted, "link")} not drawn. `, HINT);
  }

  function draw(focused) {
    if (frame.clientWidth === 0) return;
    layOut(network, frame.clientWidth / frame.clientHeight);
    const vertices = [...network.vertices.values()];
    const views = vertices.map((vertex) => vertexView(vertex, vertex.term.value === centre, () => expand(vertex)));
    const edges = [...network.edges.values()].map((edge) => edgeView(edge, network.edges.size <= LABELLED_EDGES_MAX));
    fill(picture, edges, views);
    const { x, y, width, height } = picture.getBBox();
    assign(picture, { viewBox: `${x - 20} ${y - 20} ${width + 40} ${height + 40}` });
    const fitted = Math.min(frame.clientWidth / (width + 44), frame.clientHeight / (height + 44), 1.15);
    zoom(Math.max(FITTED_SCALE_MIN, fitted));
    views[vertices.indexOf(focused)]?.querySelector("circle").focus();
  }

  async function expand(vertex) {
    fill(note, "Loading…");
    try {
      add((await neighbours(vertex.term.value)).links, vertex);
      vertex.isExpanded = true;
      draw(vertex);
    } catch (error) {
      fill(note, error.message);
    }
  }

  function zoom(wanted) {
    scale = Math.min(3, Math.max(0.2, wanted));
    const { width, height } = picture.viewBox.baseVal;
    assign(picture, { width: width * scale, height: height * scale });
    frame.scrollTo((frame.scrollWidth - frame.clientWidth) / 2, (frame.scrollHeight - frame.clientHeight) / 2);
  }

  function pan({ pointerType, buttons, movementX, movementY }) {
    if (pointerType === "mouse" && buttons === 1) frame.scrollBy(-movementX, -movementY);
  }

  add(links);
  onWidth(frame, () => draw(null));
  const zoomOut = html("button", { class: "end", "aria-label": "Zoom out", onclick: () => zoom(scale / 1.3) }, "−");
  const zoomIn = html("button", { "aria-label": "Zoom in", onclick: () => zoom(scale * 1.3) }, "+");
  return html("div", {}, html("div", { class: "bar unbroken" }, note, zoomOut, zoomIn), frame);
}

function vertexView({ term, x, y, isExpanded }, isCentre, expand) {
  const name = clip(shortText(term), 24);
  const text = svg("text", { y: 24 }, name);
  const transform = `translate(${x} ${y})`;
  if (term.type !== "uri") {
    const square = svg("rect", { x: -5, y: -5, width: 10, height: 10, rx: 2 });
    return svg("g", { class: "vertex", transform }, svg("title", {}, clip(shortText(term), 500)), square, text);
  }
  const onkeydown = (event) => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    expand();
  };
  const button = { role: "button", tabindex: 0, "aria-label": `Add the neighbours of ${name}` };
  return svg(
    "g",
    { class: isExpanded || isCentre ? "vertex expanded" : "vertex", transform },
    svg("title", {}, term.value),
    svg("circle", { r: 9, ...button, onclick: expand, onkeydown }),
    svg("a", { href: resourceLink(term.value) }, text),
  );
}

/** Drawn along the x axis around its middle, from left to right so that the label is upright, then turned. */
function edgeView({ from, to, labels, isMutual }, isLabelled) {
  const [left, right] = from.x <= to.x ? [from, to] : [to, from];
  const half = Math.hypot(right.x - left.x, right.y - left.y) / 2 - 13;
  const degrees = (Math.atan2(right.y - left.y, right.x - left.x) * 180) / Math.PI;
  let d = `M${-half} 0H${half}`;
  if (isMutual || to === right) d += `M${half - 6} -3l6 3l-6 3`;
  if (isMutual || to === left) d += `M${6 - half} -3l-6 3l6 3`;
  if (from === to) d = "M-6 -8a12 12 0 1 1 12 0";
  const label = [...labels].join(", ");
  const transform = `translate(${(from.x + to.x) / 2} ${(from.y + to.y) / 2}) rotate(${degrees})`;
  return svg(
    "g",
    { class: "edge", transform },
    svg("title", {}, label),
    svg("path", { d }),
    isLabelled && svg("text", { y: from === to ? -34 : -4 }, clip(label, 22)),
  );
}
