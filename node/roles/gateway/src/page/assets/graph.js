// A graph of neighbours. A dot adds the neighbours of its resource; a name opens it.

import { assign, fill, html, onWidth, svg } from "./dom.js";
import { clip, count } from "./format.js";
import { loadLabelsOf } from "./labels.js";
import { FORK_FONT_PX, NODE_FONT_PX, ROW, layOut } from "./layout.js";
import { neighbours } from "./neighbours.js";
import { Network } from "./network.js";
import { queryLink, termLink } from "./routes.js";
import { displayName } from "./terms.js";

const ROOTS_MAX = 100;
const MORE_CHILDREN = 40;
/** With more edges outside of the tree, each is drawn only while the pointer is on one of its ends. */
const CROSSINGS_SHOWN_MAX = 30;
/** Below this, names cannot be read; the graph scrolls instead. */
const FITTED_SCALE_MIN = 0.85;
const MARGIN = 16;
const NODE_HEIGHT = ROW - 6;
const HINT = "A dot adds neighbours, a name opens the resource.";

/** @type {(links: import("./network.js").Link[], centre?: import("./terms.js").Term) => HTMLElement} */
export function graphView(links, centre) {
  if (links.length === 0) return html("p", { class: "empty" }, "There are no resources to draw.");
  const network = new Network();
  const picture = svg("svg", { role: "group", "aria-label": "Graph of neighbours" });
  const frame = html("div", { class: "graph", onpointermove: pan }, picture);
  const note = html("span", { class: "muted", role: "status" }, "Loading…");
  let scale = 1;
  let hasTwoSides = false;

  async function add(links, near) {
    const omitted = network.add(links, near);
    const labels = [...network.edges.values()].flatMap(({ links }) => links.map(({ label }) => label));
    await loadLabelsOf([...[...network.vertices.values()].map(({ term }) => term), ...labels]);
    const isCapped = network.roots.length > ROOTS_MAX && `The first ${ROOTS_MAX} groups are drawn. `;
    fill(note, isCapped, omitted > 0 && `${count(omitted, "link")} not drawn. `, HINT);
  }

  function fit() {
    const room = frame.clientWidth - 2 * MARGIN;
    const widthOf = ({ left, right }) => right - left;
    hasTwoSides = network.roots.length === 1 && widthOf(layOut(network.roots, true)) * FITTED_SCALE_MIN <= room;
    const width = widthOf(layOut(network.roots.slice(0, ROOTS_MAX), hasTwoSides));
    scale = Math.max(FITTED_SCALE_MIN, Math.min(1, room / (width + 2 * MARGIN)));
    draw();
  }

  function draw(focused) {
    const { nodes, forks, left, right, height } = layOut(network.roots.slice(0, ROOTS_MAX), hasTwoSides);
    const crossings = crossingsOf(network, nodes);
    const views = nodes.map((node) => (node.more ? moreView(node, showMore) : vertexView(node, crossings, expand)));
    fill(
      picture,
      crossings.map(({ view }) => view),
      forks.map(forkView),
      views,
    );
    const width = Math.max(right, ...crossings.map(({ reach }) => reach)) - left;
    const viewBox = `${left - MARGIN} ${-MARGIN} ${width + 2 * MARGIN} ${height + 2 * MARGIN}`;
    assign(picture, { viewBox, class: crossings.length > CROSSINGS_SHOWN_MAX && "dense" });
    zoom(scale);
    const index = nodes.findIndex(({ vertex }) => vertex && vertex === focused);
    views[index]?.querySelector("circle")?.focus({ preventScroll: true });
    views[index]?.scrollIntoView({ block: "nearest", inline: nodes[index].side === 1 ? "start" : "end" });
  }

  async function expand(vertex) {
    fill(note, "Loading…");
    try {
      await add((await neighbours(vertex.term)).links, vertex.term);
      vertex.isExpanded = true;
      draw(vertex);
    } catch (error) {
      fill(note, error.message);
    }
  }

  function showMore(branch) {
    branch.limit += MORE_CHILDREN;
    draw();
  }

  function zoom(wanted) {
    scale = Math.min(3, Math.max(0.2, wanted));
    const { width, height } = picture.viewBox.baseVal;
    assign(picture, { width: width * scale, height: height * scale });
  }

  function pan({ pointerType, buttons, movementX, movementY }) {
    if (pointerType === "mouse" && buttons === 1) frame.scrollBy(-movementX, -movementY);
  }

  add(links, centre).then(() => {
    if (centre) network.roots[0].isExpanded = true;
    onWidth(frame, fit);
  });
  const zoomButton = (name, text, factor) =>
    html("button", { class: "small", "aria-label": name, onclick: () => zoom(scale * factor) }, text);
  const zooming = html(
    "div",
    { class: "buttons end" },
    zoomButton("Zoom out", "−", 1 / 1.3),
    zoomButton("Zoom in", "+", 1.3),
  );
  return html("div", {}, frame, html("div", { class: "bar unbroken" }, note, zooming));
}

function vertexView(node, crossings, expand) {
  const { vertex, text, x, y, width, side } = node;
  const { term, isExpanded } = vertex;
  const left = Math.min(x, x + side * width);
  const own = crossings.filter(({ ends }) => ends.includes(node));
  const light = (isOn) => () => own.forEach(({ view }) => view.classList.toggle("lit", isOn));
  const pointing = {
    onpointerenter: light(true),
    onpointerleave: light(false),
    onfocusin: light(true),
    onfocusout: light(false),
  };
  const isResource = term.type === "uri" || term.type === "bnode";
  const box = { x: left, y: y - NODE_HEIGHT / 2, width, height: NODE_HEIGHT, rx: isResource ? NODE_HEIGHT / 2 : 3 };
  const middle = left + width / 2 - (isResource ? side * 7 : 0);
  const name = svg("text", { x: middle, y, "font-size": NODE_FONT_PX }, text);
  const title = svg("title", {}, clip(displayName(term), 500), term.type === "uri" && `\n${term.value}`);
  if (!isResource) return svg("g", { class: "vertex value", ...pointing }, title, svg("rect", box), name);
  const dot = { cx: x + side * (width - NODE_HEIGHT / 2), cy: y, r: 6 };
  return svg(
    "g",
    { class: isExpanded ? "vertex expanded" : "vertex", ...pointing },
    title,
    svg("rect", box),
    svg("circle", { ...dot, ...asButton(`Add the neighbours of ${text}`, () => expand(vertex)) }),
    svg("a", { href: termLink(term) }, name),
  );
}

/** Once all that was read is drawn, it leads to a query for the rest. */
function moreView({ more, hidden, text, x, y, width, side }, showMore) {
  const place = { class: "more", x: x + (side * width) / 2, y, "font-size": NODE_FONT_PX };
  if (hidden === 0) return svg("a", { href: queryLink(more.unread.query, "latest", true) }, svg("text", place, text));
  return svg("text", { ...place, ...asButton(`Show ${text}`, () => showMore(more)) }, text);
}

/** @type {(name: string, action: () => void) => object} The attributes that make a shape a button. */
export function asButton(name, action) {
  const onkeydown = (event) => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    action();
  };
  return { role: "button", tabindex: 0, "aria-label": name, onclick: action, onkeydown };
}

/** From the parent along the name of the link to each child. Arrows point at the objects. */
function forkView({ branch, parent, children, text, x, y, end, side }) {
  const isAway = parent.side === side;
  const [start, columnEnd] = isAway ? [parent.x + side * parent.width, parent.end] : [parent.x, parent.x];
  const trunk = `M${start} ${parent.y}H${columnEnd}${curve(columnEnd, parent.y, x, y)}H${end}`;
  const twigs = children.map((child) => `M${end} ${y}${curve(end, y, child.x - side * 5, child.y)}H${child.x}`);
  const targets = children.filter(({ vertex }) => vertex);
  const arrows = branch.isOutgoing
    ? targets.map((child) => arrow(child.x, child.y, side))
    : [arrow(x - side * 3, y, -side)];
  return svg(
    "g",
    { class: "edge" },
    svg("title", {}, branch.labels.map(displayName).join(", ")),
    svg("path", { d: trunk + twigs.join("") }),
    svg("path", { class: "arrows", d: arrows.join("") }),
    svg("text", { x: (x + end) / 2, y: y - 8, "font-size": FORK_FONT_PX }, text),
  );
}

function curve(fromX, fromY, toX, toY) {
  const middle = (fromX + toX) / 2;
  return `C${middle} ${fromY} ${middle} ${toY} ${toX} ${toY}`;
}

function arrow(x, y, direction) {
  return `M${x} ${y}l${-6 * direction} -3.5v7z`;
}

/** The edges between drawn vertices that are not in the tree. They are named while the pointer is on one of their ends. */
function crossingsOf(network, nodes) {
  const drawn = new Map(nodes.map((node) => [node.vertex, node]));
  const edges = [...network.edges.values()].filter(
    ({ from, to, isInTree }) => !isInTree && drawn.has(from) && drawn.has(to),
  );
  return edges.map(({ from, to, links }) => {
    const [a, b] = [drawn.get(from), drawn.get(to)];
    const [fromX, toX] = [edgeTowards(a, b), edgeTowards(b, a)];
    // Within one column, an edge bows outward.
    const bow =
      a.x === b.x ? a.end + a.side * Math.min(a.side === 1 ? 60 : 20, 20 + Math.abs(a.y - b.y) / 5) : (fromX + toX) / 2;
    const loop = a === b ? ROW : 0;
    const d = `M${fromX} ${a.y}C${bow} ${a.y - loop} ${bow} ${b.y + loop} ${toX} ${b.y}`;
    const names = [...new Set(links.map(({ label }) => displayName(label)))].join(", ");
    const place = { x: (fromX + toX + 6 * bow) / 8, y: (a.y + b.y) / 2, "font-size": FORK_FONT_PX };
    const view = svg("g", { class: "crossing" }, svg("path", { d }), svg("text", place, clip(names, 30)));
    return { ends: [a, b], view, reach: bow };
  });
}

function edgeTowards(node, other) {
  const isInward = (other.x - node.x) * node.side < 0;
  return isInward ? node.x : node.x + node.side * node.width;
}
