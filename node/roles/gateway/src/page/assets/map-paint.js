// Paints geometries: areas first, then lines, then dots. A geometry that is too small to be seen becomes a dot.

import { eachCopy, screenX, screenY, visibleBox } from "./map-camera.js";
import { MARGIN_PX, follow, trace, untangled } from "./map-trace.js";

/**
 * @typedef {import("./geometry.js").Geometry & {series: number}} Feature
 * @typedef {{colours: string[], halo: string, pixelRatio: number, isHighlight: boolean}} Style One colour for each series.
 */

/** A smaller geometry is a dot. */
export const DOT_PX = 6;
/** A smaller part of a large geometry, such as an island, is a speck. */
const SPECK_PX = 1.5;
/** Of the lines and areas of one picture. Beyond this, points are skipped: a canvas would take many seconds. */
const PIXELS_MAX = 200_000;
/** Shorter paths keep their points even then. */
const THINNED_POINTS_MIN = 200;
/** The more dots are visible, the smaller they are. */
const DOT_SIZES = [
  { dotsMax: 300, radius: 4.5 },
  { dotsMax: 3000, radius: 3 },
  { dotsMax: 15_000, radius: 2 },
  { dotsMax: Infinity, radius: 1 },
];

/**
 * `isThinned` says that the picture lacks detail that could be seen.
 * @type {(features: Feature[], camera: import("./map-camera.js").Camera, style: Style) => {image: ImageBitmap, isThinned: boolean}}
 */
export function paint(features, camera, style) {
  let marks = marksOf(features, camera, 1);
  if (marks.thinnable > PIXELS_MAX) marks = marksOf(features, camera, Math.ceil(marks.thinnable / PIXELS_MAX));

  const canvas = new OffscreenCanvas(
    Math.ceil(camera.width * style.pixelRatio),
    Math.ceil(camera.height * style.pixelRatio),
  );
  // This option keeps the work on this thread. In the browser's graphics process, it would delay the page.
  const context = canvas.getContext("2d", { willReadFrequently: true });
  context.scale(style.pixelRatio, style.pixelRatio);
  context.lineJoin = "round";
  context.lineCap = "round";
  for (const area of marks.area) paintArea(context, area, style);
  for (const line of marks.line) paintLine(context, line, style);
  paintDots(context, marks.specks, SPECK_PX / 2, style);
  const { radius } = DOT_SIZES.find(({ dotsMax }) => marks.dots.size <= dotsMax);
  paintDots(context, marks.dots, style.isHighlight ? radius + 1.5 : radius, style);
  return { image: canvas.transferToImageBitmap(), isThinned: marks.isThinned };
}

/** @type {(camera: import("./map-camera.js").Camera, box: import("./parts.js").Box) => number} The longer side in pixels. */
export function sizeOnScreen({ scaleX, scaleY }, { left, bottom, right, top }) {
  return Math.max((right - left) * scaleX, (top - bottom) * scaleY);
}

/** What is visible, in pixels. Of the dots on one pixel, the last is kept. */
function marksOf(features, camera, stride) {
  const view = visibleBox(camera, MARGIN_PX);
  const marks = { area: [], line: [], specks: new Map(), dots: new Map(), thinnable: 0, isThinned: stride > 1 };
  const addDot = (dots, series, x, y) => {
    if (x < view.left || x > view.right || y < view.bottom || y > view.top) return;
    const dot = { series, x: screenX(camera, x), y: screenY(camera, y) };
    dots.set(Math.round(dot.y) * (camera.width + 2 * MARGIN_PX) + Math.round(dot.x), dot);
  };
  const pixelsOf = (path, shift) => {
    const isThinnable = path.length / 2 >= THINNED_POINTS_MIN;
    const traced = trace(camera, path, shift, isThinnable ? stride : 1);
    const pixels = untangled(traced);
    marks.isThinned ||= pixels !== traced;
    if (isThinnable) marks.thinnable += pixels.length / 2;
    return pixels;
  };
  const addPart = ({ kind, paths, box }, series, shift) => {
    if (kind === "dots") {
      for (let i = 0; i < paths[0].length; i += 2) addDot(marks.dots, series, paths[0][i] + shift, paths[0][i + 1]);
    } else if (sizeOnScreen(camera, box) < SPECK_PX) {
      addDot(marks.specks, series, box.left + shift, box.top);
    } else {
      marks[kind].push({ series, traced: paths.map((path) => pixelsOf(path, shift)) });
    }
  };

  for (const { parts, box, series } of features) {
    const isDot = sizeOnScreen(camera, box) < DOT_PX;
    const addCentre = (shift) =>
      addDot(marks.dots, series, (box.left + box.right) / 2 + shift, (box.bottom + box.top) / 2);
    if (isDot) eachCopy(camera, view, box, addCentre);
    else for (const part of parts) eachCopy(camera, view, part.box, (shift) => addPart(part, series, shift));
  }
  return marks;
}

function paintArea(context, { series, traced }, { colours, isHighlight }) {
  context.beginPath();
  for (const ring of traced) follow(context, ring);
  context.fillStyle = context.strokeStyle = colours[series % colours.length];
  context.globalAlpha = 0.28;
  context.fill("evenodd");
  context.globalAlpha = 1;
  context.lineWidth = isHighlight && !isLong(traced) ? 2 : 1;
  context.stroke();
}

function paintLine(context, { series, traced }, { colours, isHighlight }) {
  context.beginPath();
  follow(context, traced[0]);
  context.strokeStyle = colours[series % colours.length];
  context.lineWidth = isLong(traced) ? 1 : isHighlight ? 3 : 2;
  context.stroke();
}

/** A canvas draws a line of one pixel many times faster than a wider one. */
function isLong(traced) {
  return traced.some(({ length }) => length > 20_000);
}

function paintDots(context, dots, radius, { colours, halo }) {
  context.strokeStyle = halo;
  context.lineWidth = 1;
  for (const { series, x, y } of dots.values()) {
    context.fillStyle = colours[series % colours.length];
    if (radius <= 1) {
      context.fillRect(x - radius, y - radius, 2 * radius, 2 * radius);
      continue;
    }
    context.beginPath();
    context.arc(x, y, radius, 0, 2 * Math.PI);
    context.fill();
    if (radius >= 3) context.stroke();
  }
}
