// The geometry literals of some rows on a map. The map needs no other server, and says what it does not draw.
//
// `map-worker.js` reads and paints the geometries in a thread of its own. `map-canvas.js` puts its images on the base map,
// `map-gestures.js` moves the camera, and `map-rows.js` shows the rows behind a geometry.

import { FORMATS, isGeometry } from "./datatypes.js";
import { assign, fill, html, refresh } from "./dom.js";
import { clip, number } from "./format.js";
import { loadWorld } from "./map-base.js";
import { MapCanvas, SERIES } from "./map-canvas.js";
import { ZOOM_STEP, addGestures, zoom } from "./map-gestures.js";
import { rowViews } from "./map-rows.js";
import { MapThread } from "./map-thread.js";
import { EARTH, OFF_EARTH } from "./parts.js";

const NONE =
  "There are no geometries to draw. The map shows GeoSPARQL's literals of WKT and GeoJSON, and pairs of columns such as ?lat ?long.";
const KEYS =
  "Arrow keys move the map, + and - zoom, 0 fits it to the data, and Enter selects what is nearest to its centre.";
const THINNED = " Lines are simplified at this scale: zoom in for their details.";

/**
 * @param {Pick<import("./result.js").Result, "columns" | "rows">} result
 * @param {import("./prefixes.js").Prefixes} prefixes
 * @param {AbortSignal} signal frees the map's thread
 */
export function mapView({ columns, rows }, prefixes, signal) {
  const { literals, rowsOf, drawnColumns } = literalsOf(columns, rows);
  if (literals.length === 0) return html("p", { class: "empty" }, NONE);
  const view = html("div", { class: "map" }, html("p", { class: "empty" }, "Reading the geometries…"));
  const fail = (reason) =>
    fill(view, html("p", { class: "problem" }, `The map could not be drawn: ${reason}. Reload the page.`));
  const thread = new MapThread(signal, fail);

  async function draw() {
    const summary = await thread.call("read", literals);
    if (summary.drawn === 0) return fill(view, html("p", { class: "empty", role: "status" }, account(summary)));
    const isEarth = summary.system === EARTH;
    const world = isEarth ? await loadWorld() : null;

    const thinned = html("span");
    const onThinned = (isThinned) => refresh(thinned, isThinned && THINNED);
    const map = new MapCanvas(thread, { extent: summary.extent, isEarth }, world, { signal, onThinned });
    const { tip, details, ...listeners } = rowViews(map, thread, { columns, rowsOf }, prefixes);
    const name = `Map of ${geometries(summary.drawn)}`;
    assign(map.element, { tabindex: 0, role: "application", "aria-label": name, "aria-description": KEYS });
    addGestures(map, listeners);

    const credit = isEarth && html("small", { class: "map-credit" }, "Natural Earth");
    const frame = html("div", { class: "map-frame" }, map.element, map.scaleBar, credit, tip);
    const note = html("span", { class: "muted", role: "status" }, account(summary), thinned);
    const bar = html(
      "div",
      { class: "bar" },
      note,
      drawnColumns.length > 1 && drawnColumns.map(legendEntry),
      buttonsFor(map),
    );
    fill(view, frame, details, bar);
  }

  draw().catch((error) => fail(error.message));
  return view;
}

/** Each literal of a column is drawn once, however many rows have it. Each column with geometries is a series. */
function literalsOf(columns, rows) {
  const literals = [];
  const rowsOf = [];
  const drawnColumns = columns.filter((column) => rows.some((row) => isGeometry(row[column])));
  drawnColumns.forEach((column, series) => {
    const filled = rows.filter((row) => isGeometry(row[column]));
    for (const [format, ofFormat] of Map.groupBy(filled, (row) => FORMATS.get(row[column].datatype))) {
      for (const [text, same] of Map.groupBy(ofFormat, (row) => row[column].value)) {
        literals.push({ text, format, series });
        rowsOf.push(same);
      }
    }
  });
  return { literals, rowsOf, drawnColumns };
}

/** @param {import("./map-worker.js").Summary} summary */
function account({ drawn, omitted, system }) {
  const reasons = [...omitted].map(([reason, literals]) => `${number(literals)} ${reason}`);
  const sentences = [
    drawn > 0 ? `${geometries(drawn)}.` : "No geometry can be drawn.",
    reasons.length > 0 && `Not drawn: ${reasons.join(", ")}.`,
    system === OFF_EARTH &&
      "There is no base map, because the coordinates are beyond the range of longitudes and latitudes.",
    system &&
      ![EARTH, OFF_EARTH].includes(system) &&
      `There is no base map for the reference system <${clip(system, 100)}>.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

function geometries(n) {
  return n === 1 ? "1 geometry" : `${number(n)} geometries`;
}

function legendEntry(column, series) {
  const entry = html("span", { class: "map-series" }, column);
  entry.style.setProperty("--series", `var(--map-series-${series % SERIES})`);
  return entry;
}

function buttonsFor(map) {
  const button = (name, text, onclick) =>
    html("button", { class: "small", "aria-label": name, title: name, onclick }, text);
  return html(
    "div",
    { class: "buttons end" },
    button("Fit to the data", "Fit", () => map.fit()),
    button("Zoom out", "−", () => zoom(map, 1 / ZOOM_STEP)),
    button("Zoom in", "+", () => zoom(map, ZOOM_STEP)),
  );
}
