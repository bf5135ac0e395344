// Two columns of a result as bars, a line or points.

import { axis, gridLines } from "./axis.js";
import { choice, fill, html, onWidth, svg } from "./dom.js";
import { clip, number, rounded } from "./format.js";
import { loadLabelsOf } from "./labels.js";
import { resourceLink } from "./routes.js";
import { displayName, numberOf, timeOf } from "./terms.js";

const BARS_MAX = 100;
const POINTS_MAX = 2000;
const KINDS = Object.entries({ bars: "Bars", line: "Line", points: "Points" });

/** @param {import("./result.js").Result} result */
export function chartView({ columns, rows }) {
  const numeric = columns.filter((column) => rows.some((row) => numberOf(row[column]) !== null));
  if (columns.length < 2 || numeric.length === 0) {
    return html("p", { class: "empty" }, "A chart needs two columns, one of them with numbers.");
  }
  const options = (names) => names.map((name) => [name, name]);
  const y = choice("y", options(numeric), numeric.at(-1), draw);
  const x = choice(
    "x",
    options(columns),
    columns.find((column) => column !== y.value),
    draw,
  );
  const kind = choice("kind", KINDS, magnitude(rows[0][x.value]) === null ? "bars" : "line", draw);
  const note = html("span", { class: "muted end" });
  const figure = html("div", { class: "chart" });
  let drawings = 0;

  async function draw() {
    const usable = rows
      .map((row) => ({ term: row[x.value], value: numberOf(row[y.value]) }))
      .filter(({ term, value }) => term && value !== null);
    const points = usable.slice(0, kind.value === "bars" ? BARS_MAX : POINTS_MAX);
    const drawing = ++drawings;
    await loadLabelsOf(points.map(({ term }) => term));
    if (drawing !== drawings) return;
    fill(note, points.length < rows.length && `${number(points.length)} of ${number(rows.length)} rows are drawn.`);
    if (points.length === 0) fill(figure, html("p", { class: "empty" }, "No row has both values."));
    else if (kind.value === "bars") fill(figure, bars(points));
    else fill(figure, plot(points, figure.clientWidth, kind.value === "line", `${y.value} by ${x.value}`));
  }

  onWidth(figure, draw);
  const controls = [html("label", {}, "Show", y), html("label", {}, "by", x), html("label", {}, "as", kind)];
  return html("div", {}, html("div", { class: "bar" }, controls, note), figure);
}

function magnitude(term) {
  return numberOf(term) ?? timeOf(term);
}

function bars(points) {
  const { place } = axis([0, ...points.map(({ value }) => value)], 0, 100, 50);
  const row = ({ term, value }) => {
    const bar = html("div", { class: "mark" });
    bar.style.marginLeft = `${place(Math.min(0, value))}%`;
    bar.style.width = `${Math.abs(place(value) - place(0))}%`;
    const text = clip(displayName(term), 200);
    const label = term.type === "uri" ? html("a", { href: resourceLink(term.value) }, text) : text;
    return [
      html("span", { title: text }, label),
      html("span", { class: "muted" }, number(value)),
      html("div", {}, bar),
    ];
  };
  return html("div", { class: "bars" }, points.map(row));
}

function plot(points, width, isJoined, title) {
  const [left, right, height] = [64, width - 36, 380];
  const { values, label } = horizontal(points.map(({ term }) => term));
  const x = axis(values, left, right, Math.max(2, Math.floor(width / 150)));
  const y = axis(
    points.map(({ value }) => value),
    height - 30,
    12,
  );
  const placed = points.map((point, i) => ({ ...point, cx: x.place(values[i]), cy: y.place(point.value) }));
  placed.sort((a, b) => a.cx - b.cx);
  const dot = ({ cx, cy, term, value }) =>
    svg("circle", { class: "mark", cx, cy, r: 3.5 }, svg("title", {}, `${displayName(term)}: ${number(value)}`));
  return svg(
    "svg",
    { width, height, role: "img", "aria-label": title },
    gridLines(y, left, right, tickText),
    x.ticks.map((tick) => svg("text", { x: x.place(tick), y: height - 8, "text-anchor": "middle" }, label(tick))),
    isJoined && svg("polyline", { class: "curve", points: placed.map(({ cx, cy }) => `${cx},${cy}`).join(" ") }),
    placed.map(dot),
  );
}

/** Numbers and times are placed by value, other terms by their row. */
function horizontal(terms) {
  const numbers = terms.map(numberOf);
  if (!numbers.includes(null)) return { values: numbers, label: tickText };
  const times = terms.map(timeOf);
  if (!times.includes(null)) {
    const days = (Math.max(...times) - Math.min(...times)) / 86_400_000;
    const method = days > 0 && days < 2 ? "toLocaleTimeString" : "toLocaleDateString";
    return { values: times, label: (time) => new Date(time)[method]() };
  }
  return { values: terms.map((_, i) => i), label: (i) => (terms[i] ? clip(displayName(terms[i]), 12) : "") };
}

function tickText(value) {
  return Math.abs(value) < 1e6 ? String(value) : rounded(value);
}
