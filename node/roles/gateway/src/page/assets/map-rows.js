// Shows the rows behind the geometries of a map: a name at the pointer, and the whole row after a click.

import { fill, html } from "./dom.js";
import { clip, number } from "./format.js";
import { isGeometry } from "./datatypes.js";
import { loadLabelsOf } from "./labels.js";
import { latestOnly } from "./map-thread.js";
import { displayName, nameView } from "./terms.js";

const TIP_VALUES_MAX = 3;
const TIP_CHARACTERS_MAX = 60;
const TIP_OFFSET_PX = 14;
/** Of the rows at one place. A country that is joined with its cities is in thousands. */
const CHOSEN_MAX = 100;

/**
 * @param {import("./map-canvas.js").MapCanvas} map
 * @param {import("./map-thread.js").MapThread} thread
 * @param {{columns: string[], rowsOf: import("./result.js").Row[][]}} data with the rows of each literal
 * @param {import("./prefixes.js").Prefixes} prefixes
 */
export function rowViews(map, thread, { columns, rowsOf }, prefixes) {
  const tip = html("div", { class: "map-tip", "aria-hidden": "true", hidden: true });
  const details = html("div", {
    class: "map-row card",
    role: "region",
    "aria-label": "Selected geometry",
    "aria-live": "polite",
  });
  let pointed = null;
  let chosen = null;

  const literalsAt = (at) => (at ? thread.call("pick", { camera: map.camera, at }) : []);

  const onPoint = latestOnly(async (at) => {
    [pointed = null] = await literalsAt(at);
    map.highlight(chosen ?? pointed);
    tip.hidden = pointed === null || pointed === chosen;
    map.element.classList.toggle("pointing", pointed !== null);
    if (!tip.hidden) showTip(pointed, at);
  });

  function showTip(literal, { x, y }) {
    const [row] = rowsOf[literal];
    const terms = columns.map((column) => row[column]).filter((term) => term && !isGeometry(term));
    const shown = terms.slice(0, TIP_VALUES_MAX);
    const draw = () => {
      if (literal !== pointed) return;
      const names = new Set(shown.map((term) => clip(displayName(term), TIP_CHARACTERS_MAX)));
      fill(tip, names.size > 0 ? [...names].map((name) => html("bdi", {}, name)) : "Click to see the row");
      const isLeft = x + TIP_OFFSET_PX + tip.offsetWidth > map.camera.width;
      tip.style.left = `${isLeft ? Math.max(0, x - TIP_OFFSET_PX - tip.offsetWidth) : x + TIP_OFFSET_PX}px`;
      tip.style.top = `${Math.min(y + TIP_OFFSET_PX, map.camera.height - tip.offsetHeight)}px`;
    };
    draw();
    loadLabelsOf(shown).then(draw);
  }

  const onChoose = latestOnly(async (at) => {
    const hitsOf = (literal) => rowsOf[literal].slice(0, CHOSEN_MAX).map((row) => ({ literal, row }));
    const hits = (await literalsAt(at)).flatMap(hitsOf).slice(0, CHOSEN_MAX);
    if (hits.length === 0) return close();
    details.classList.toggle("left", at.x > map.camera.width / 2);
    showHits(hits);
  });

  function showHits(hits) {
    const position = html("span", { class: "muted" });
    const values = html("dl");
    let index = 0;
    const step = (by) => {
      index = (index + by + hits.length) % hits.length;
      const { literal, row } = hits[index];
      const entry = (column) => [
        html("dt", { class: "muted" }, column),
        html("dd", {}, nameView(row[column], prefixes)),
      ];
      const total = hits.length === CHOSEN_MAX ? `the first ${CHOSEN_MAX}` : number(hits.length);
      fill(position, hits.length > 1 && `${index + 1} of ${total} here`);
      fill(values, columns.filter((column) => row[column]).map(entry));
      chosen = literal;
      map.highlight(chosen);
    };
    const button = (name, text, onclick) => html("button", { class: "small", "aria-label": name, onclick }, text);
    const steps = hits.length > 1 && [
      button("Previous row", "‹", () => step(-1)),
      button("Next row", "›", () => step(1)),
    ];
    const closeButton = button("Close", "×", () => {
      close();
      map.element.focus({ preventScroll: true });
    });
    step(0);
    tip.hidden = true;
    fill(details, html("div", { class: "buttons" }, position, steps, closeButton), values);
  }

  function close() {
    chosen = null;
    map.highlight(null);
    fill(details);
  }

  return { tip, details, onPoint, onChoose };
}
