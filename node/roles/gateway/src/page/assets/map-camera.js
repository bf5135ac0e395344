// Which part of the plane a map shows. A camera never changes: each move makes a new one.
//
// The earth is drawn in the equirectangular projection, so an edge is the straight line that the relations of GeoSPARQL
// test, and the poles can be shown. The closer the view, the more longitudes shrink to their true size at its centre.

/**
 * @typedef {import("./parts.js").Box} Box
 * @typedef {object} Camera
 * @property {number} x at the centre. On the earth it may be beyond 180°: the world repeats to both sides.
 * @property {number} y at the centre
 * @property {number} scaleX in pixels for each unit
 * @property {number} scaleY in pixels for each unit
 * @property {number} width in pixels
 * @property {number} height in pixels
 * @property {boolean} isEarth
 * @property {Box} extent of the data
 */

const PADDING_PX = 28;
/** A pixel is then about a centimetre. */
const EARTH_SCALE_MAX = 1e7;
/** Around a single point, the base map shows enough to tell where it is. */
const POINT_SPAN_DEGREES = 12;
/** Longitudes shrink no further near a pole. */
const SHRINK_MIN = 0.15;

/** @type {(camera: Camera, x: number) => number} */
export const screenX = (camera, x) => camera.width / 2 + (x - camera.x) * camera.scaleX;
/** @type {(camera: Camera, y: number) => number} */
export const screenY = (camera, y) => camera.height / 2 - (y - camera.y) * camera.scaleY;

/** @type {(camera: Camera, marginPx?: number) => Box} */
export function visibleBox({ x, y, scaleX, scaleY, width, height }, marginPx = 0) {
  const across = (width / 2 + marginPx) / scaleX;
  const up = (height / 2 + marginPx) / scaleY;
  return { left: x - across, bottom: y - up, right: x + across, top: y + up };
}

/** @type {(camera: Camera, view: Box, box: Box, visit: (shift: number) => void) => void} For each copy of `box` in `view`. */
export function eachCopy({ isEarth }, view, box, visit) {
  if (box.top < view.bottom || box.bottom > view.top) return;
  if (isEarth) {
    for (let shift = 360 * Math.ceil((view.left - box.right) / 360); box.left + shift <= view.right; shift += 360)
      visit(shift);
  } else if (box.right >= view.left && box.left <= view.right) {
    visit(0);
  }
}

/** @type {(frame: Pick<Camera, "width" | "height" | "isEarth" | "extent">) => Camera} Shows all of the data. */
export function fitted(frame) {
  const { width, height, isEarth, extent } = frame;
  const x = (extent.left + extent.right) / 2;
  const y = (extent.bottom + extent.top) / 2;
  const room = (pixels) => Math.max(pixels / 2, pixels - 2 * PADDING_PX);
  const acrossScale = room(width) / (extent.right - extent.left);
  const upScale = room(height) / (extent.top - extent.bottom);
  const isPoint = Math.min(acrossScale, upScale) === Infinity;
  if (isPoint) return aimed(frame, x, y, height / (isEarth ? POINT_SPAN_DEGREES : sizeOf(extent) / 100));

  // Shrunk longitudes leave room for a larger scale.
  const { scaleX, scaleY } = aimed(frame, x, y, Math.min(acrossScale, upScale));
  return aimed(frame, x, y, Math.min((acrossScale * scaleY) / scaleX, upScale));
}

/** @type {(camera: Camera, width: number, height: number) => Camera} */
export function resized(camera, width, height) {
  return aimed({ ...camera, width, height }, camera.x, camera.y, camera.scaleY);
}

/**
 * Zooms by a factor, and brings what was at the pixel `from` to the pixel `to`.
 * @type {(camera: Camera, from: {x: number, y: number}, to: {x: number, y: number}, factor: number) => Camera}
 */
export function moved(camera, from, to, factor) {
  const { width, height } = camera;
  const heldX = camera.x + (from.x - width / 2) / camera.scaleX;
  const heldY = camera.y - (from.y - height / 2) / camera.scaleY;
  const scale = allowedScale(camera, camera.scaleY * factor);
  const next = aimed(camera, heldX, heldY + (to.y - height / 2) / scale, scale);
  return { ...next, x: heldX - (to.x - width / 2) / next.scaleX };
}

function aimed(frame, x, wantedY, wantedScale) {
  const scaleY = allowedScale(frame, wantedScale);
  if (!frame.isEarth) return { ...frame, x, y: wantedY, scaleX: scaleY, scaleY };

  const showsBothPoles = 180 * scaleY <= frame.height;
  const latitudeMax = showsBothPoles ? 0 : 90 - (frame.height / 2 - PADDING_PX) / scaleY;
  const y = clamp(wantedY, -latitudeMax, latitudeMax);
  const closeness = Math.max(0, 1 - (frame.height / scaleY / 180) ** 2);
  const shrink = Math.max(SHRINK_MIN, Math.cos((y * closeness * Math.PI) / 180));
  return { ...frame, x, y, scaleX: scaleY * shrink, scaleY };
}

function allowedScale({ width, height, isEarth, extent }, scale) {
  if (isEarth) return clamp(scale, Math.min(width / 360, height / 180), EARTH_SCALE_MAX);
  return clamp(scale, 10 / sizeOf(extent), 1e10 / sizeOf(extent));
}

/** The largest coordinate, which decides how fine a difference a double can hold. */
function sizeOf({ left, bottom, right, top }) {
  return Math.max(-left, -bottom, right, top, 1);
}

function clamp(value, min, max) {
  return Math.min(max, Math.max(min, value));
}
