// What lies below and around the geometries of a map: land, borders, the graticule and the scale bar.

import { number } from "./format.js";
import { eachCopy, screenX, screenY, visibleBox } from "./map-camera.js";
import { MARGIN_PX, follow, trace } from "./map-trace.js";
import { addPart } from "./parts.js";

/**
 * @typedef {import("./map-camera.js").Camera} Camera
 * @typedef {{land: import("./parts.js").Part[], borders: import("./parts.js").Part[]}} World
 * @typedef {Record<"sea" | "land" | "border" | "grid" | "label" | "halo", string>} Palette
 */

const METRES_PER_DEGREE = (6_371_008.8 * Math.PI) / 180;
/** Between these scales, in pixels for a degree, the base map fades. Its coasts are some 20 km off, and would mislead. */
const FADING_SCALES = [200, 800];
const GRID_PX = 100;
const SCALE_BAR_PX_MIN = 70;
/** The steps of the graticule above 10° divide 90°. */
const WIDE_STEPS = [15, 30, 45, 90];
const FONT = "11px system-ui, sans-serif";

/** @type {() => Promise<World>} */
export async function loadWorld() {
  const { LAND, BORDERS, STEPS_PER_DEGREE } = await import("./world.js");
  const partsOf = (kind, encoded) => {
    const parts = [];
    for (const deltas of encoded) {
      const sum = [0, 0];
      addPart(parts, kind, [deltas.map((delta, i) => (sum[i % 2] += delta) / STEPS_PER_DEGREE)]);
    }
    return parts;
  };
  return { land: partsOf("area", LAND), borders: partsOf("line", BORDERS) };
}

/** @type {(context: CanvasRenderingContext2D, camera: Camera, world: World | null, palette: Palette) => void} */
export function paintGround(context, camera, world, palette) {
  const north = camera.isEarth ? Math.max(0, screenY(camera, 90)) : 0;
  const south = camera.isEarth ? Math.min(camera.height, screenY(camera, -90)) : camera.height;
  const cover = (colour) => {
    context.fillStyle = colour;
    context.fillRect(0, north, camera.width, south - north);
  };
  const [fadeStart, fadeEnd] = FADING_SCALES;
  const faded = world ? Math.min(1, Math.max(0, (camera.scaleY - fadeStart) / (fadeEnd - fadeStart))) : 1;
  context.lineWidth = 1;
  if (faded < 1) {
    cover(palette.sea);
    outline(context, camera, world.land);
    context.fillStyle = palette.land;
    context.fill("evenodd");
    outline(context, camera, world.borders);
    context.strokeStyle = palette.border;
    context.stroke();
  }
  context.globalAlpha = faded;
  cover(palette.land);
  context.globalAlpha = 1;

  const { meridians, parallels } = graticuleOf(camera);
  context.fillStyle = palette.grid;
  for (const { pixel } of meridians) context.fillRect(pixel, north, 1, south - north);
  for (const { pixel } of parallels) context.fillRect(0, pixel, camera.width, 1);
}

/** @type {(context: CanvasRenderingContext2D, camera: Camera, palette: Palette) => void} */
export function paintLabels(context, camera, palette) {
  const { meridians, parallels } = graticuleOf(camera);
  Object.assign(context, {
    font: FONT,
    fillStyle: palette.label,
    strokeStyle: palette.halo,
    lineWidth: 3,
    lineJoin: "round",
  });
  const write = (text, x, y) => {
    context.strokeText(text, x, y);
    context.fillText(text, x, y);
  };
  const fits = ({ pixel, label }) => pixel + 4 + context.measureText(label).width < camera.width;
  for (const { pixel, label } of meridians.filter(fits)) write(label, pixel + 4, 13);
  for (const { pixel, label } of parallels) if (pixel > 32 && pixel < camera.height - 40) write(label, 5, pixel - 4);
}

/** @type {(camera: Camera) => {pixels: number, label: string}} A round distance. On the earth, it holds from north to south. */
export function scaleBarOf({ scaleY, isEarth }) {
  const perPixel = (isEarth ? METRES_PER_DEGREE : 1) / scaleY;
  const length = roundAbove(SCALE_BAR_PX_MIN * perPixel);
  const metres = length < 1000 ? `${number(length)} m` : `${number(length / 1000)} km`;
  return {
    pixels: length / perPixel,
    label: isEarth ? metres : `${number(length)} ${length === 1 ? "unit" : "units"}`,
  };
}

function outline(context, camera, parts) {
  const view = visibleBox(camera, MARGIN_PX);
  context.beginPath();
  for (const { paths, box } of parts)
    eachCopy(camera, view, box, (shift) => follow(context, trace(camera, paths[0], shift)));
}

function graticuleOf(camera) {
  const { isEarth, scaleX, scaleY } = camera;
  const { left, bottom, right, top } = visibleBox(camera);
  const lines = (from, to, scale, place, hemispheres) => {
    const rough = GRID_PX / scale;
    const step = isEarth && rough > 10 ? (WIDE_STEPS.find((wide) => wide >= rough) ?? 90) : roundAbove(rough);
    const first = Math.ceil(from / step);
    const digits = Math.max(0, -Math.floor(Math.log10(step)));
    const label = (value) => (isEarth ? degrees(value, digits, hemispheres) : number(Number(value.toFixed(digits))));
    const line = (value) => ({ pixel: Math.floor(place(camera, value)), label: label(value) });
    return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, i) => line((first + i) * step));
  };
  const pole = isEarth ? 90 : Infinity;
  return {
    meridians: lines(left, right, scaleX, screenX, "WE"),
    parallels: lines(Math.max(bottom, -pole), Math.min(top, pole), scaleY, screenY, "SN"),
  };
}

function degrees(value, digits, [negative, positive]) {
  const wrapped = value - 360 * Math.round(value / 360);
  const text = Math.abs(wrapped).toFixed(digits);
  return Number(text) % 180 === 0 ? `${text}°` : `${text}°${wrapped < 0 ? negative : positive}`;
}

/** The least of 1, 2 and 5 times a power of ten that is not less than `rough`. */
function roundAbove(rough) {
  const power = 10 ** Math.floor(Math.log10(rough));
  return power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
}
