// Moves a map by mouse, wheel, fingers and keys.

import { assign } from "./dom.js";

/** @typedef {{x: number, y: number, reach: number}} Place A pixel, and how far from it a geometry counts as meant. */

export const ZOOM_STEP = 2;
const KEY_STEP_PX = 80;
/** A pointer that has moved less was clicked. */
const SLIP_PX = 4;
const REACH_PX = { mouse: 7, finger: 16 };
/** The wheel doubles the scale in so many of its pixels. A pinch on a touchpad comes as small turns with Ctrl. */
const DOUBLING_PX = { wheel: 200, pinch: 70 };
const LINE_PX = 33;

/** @type {(map: import("./map-canvas.js").MapCanvas, factor: number) => void} */
export function zoom(map, factor) {
  map.move(centreOf(map), centreOf(map), factor);
}

/**
 * @param {import("./map-canvas.js").MapCanvas} map
 * @param {{onPoint: (at: Place | null) => void, onChoose: (at: Place | null) => void}} listeners get null for "nothing"
 */
export function addGestures(map, { onPoint, onChoose }) {
  /** Where the pressed pointers are, by their ids. */
  const pressed = new Map();
  let travelled = 0;

  function placeOf({ offsetX, offsetY, pointerType }) {
    return { x: offsetX, y: offsetY, reach: pointerType === "touch" ? REACH_PX.finger : REACH_PX.mouse };
  }

  function onpointerdown(event) {
    if (event.button !== 0) return;
    map.element.setPointerCapture(event.pointerId);
    travelled = pressed.size === 0 ? 0 : Infinity;
    pressed.set(event.pointerId, placeOf(event));
  }

  function onpointermove(event) {
    if (!pressed.has(event.pointerId)) return onPoint(placeOf(event));
    const before = gripOf([...pressed.values()]);
    pressed.set(event.pointerId, placeOf(event));
    const after = gripOf([...pressed.values()]);
    travelled += Math.hypot(after.x - before.x, after.y - before.y);
    onPoint(null);
    map.move(before, after, after.spread / before.spread);
  }

  function onpointerup(event) {
    if (pressed.delete(event.pointerId) && travelled < SLIP_PX) onChoose(placeOf(event));
  }

  function onwheel(event) {
    event.preventDefault();
    const pixels = event.deltaY * (event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? 1 : LINE_PX);
    onPoint(null);
    map.move(placeOf(event), placeOf(event), 2 ** (-pixels / (event.ctrlKey ? DOUBLING_PX.pinch : DOUBLING_PX.wheel)));
  }

  function onkeydown(event) {
    const centre = centreOf(map);
    const pan = (right, down) => map.move({ x: centre.x + right, y: centre.y + down }, centre, 1);
    const action = {
      ArrowLeft: () => pan(-KEY_STEP_PX, 0),
      ArrowRight: () => pan(KEY_STEP_PX, 0),
      ArrowUp: () => pan(0, -KEY_STEP_PX),
      ArrowDown: () => pan(0, KEY_STEP_PX),
      "+": () => zoom(map, ZOOM_STEP),
      "=": () => zoom(map, ZOOM_STEP),
      "-": () => zoom(map, 1 / ZOOM_STEP),
      0: () => map.fit(),
      Enter: () => onChoose({ ...centre, reach: Math.hypot(centre.x, centre.y) }),
      Escape: () => onChoose(null),
    }[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  }

  assign(map.element, {
    onpointerdown,
    onpointermove,
    onpointerup,
    onpointercancel: ({ pointerId }) => pressed.delete(pointerId),
    onpointerleave: () => onPoint(null),
    ondblclick: (event) => map.move(placeOf(event), placeOf(event), ZOOM_STEP),
    onwheel,
    onkeydown,
  });
}

function centreOf({ camera }) {
  return { x: camera.width / 2, y: camera.height / 2 };
}

/** The middle between the first two pointers, and their distance. */
function gripOf([first, second = first]) {
  const spread = Math.max(1, Math.hypot(first.x - second.x, first.y - second.y));
  return { x: (first.x + second.x) / 2, y: (first.y + second.y) / 2, spread };
}
