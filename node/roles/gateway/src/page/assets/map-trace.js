// Turns a path of any length into the few pixels that a canvas needs to draw it.

import { screenX, screenY } from "./map-camera.js";
import { isClosed } from "./parts.js";

/** A path is clipped this far outside of the canvas, so that no stroke along the cut shows. */
export const MARGIN_PX = 12;
/** A point that is nearer to the point before it is skipped. */
const STEP_PX = 0.75;

/** A longer path covers the canvas with its tangle. The time to fill it grows with the square of its edges. */
const LENGTH_PX_MAX = 400_000;

/**
 * The x and y of the pixels of a path, without those that make no visible difference.
 * @param {import("./map-camera.js").Camera} camera
 * @param {number[]} path
 * @param {number} shift is added to each x
 * @param {number} stride keeps only one of so many visible points, which does change the picture
 */
export function trace(camera, path, shift, stride = 1) {
  const right = camera.width + MARGIN_PX;
  const bottom = camera.height + MARGIN_PX;
  // The canvas is the region 0, and eight others surround it. No edge within one of those can be seen.
  const regionOf = (x, y) => (x < -MARGIN_PX ? 1 : x > right ? 2 : 0) + (y < -MARGIN_PX ? 3 : y > bottom ? 6 : 0);
  const pixels = [];
  let lastRegion = -1;
  let run = 0;
  let visible = 0;
  let leaves = false;
  for (let i = 0; i < path.length; i += 2) {
    const x = screenX(camera, path[i] + shift);
    const y = screenY(camera, path[i + 1]);
    const region = regionOf(x, y);
    const end = pixels.length;
    run = region === lastRegion ? run + 1 : 0;
    lastRegion = region;
    leaves ||= region !== 0;
    if (region !== 0 && run > 1) {
      pixels[end - 2] = x;
      pixels[end - 1] = y;
    } else if (region !== 0 || run === 0 || i === path.length - 2) {
      pixels.push(x, y);
    } else if (Math.abs(x - pixels[end - 2]) + Math.abs(y - pixels[end - 1]) >= STEP_PX && visible++ % stride === 0) {
      pixels.push(x, y);
    }
  }
  if (!leaves) return pixels;
  const across = clipped(clipped(pixels, 0, -MARGIN_PX, -1), 0, right, 1);
  return clipped(clipped(across, 1, -MARGIN_PX, -1), 1, bottom, 1);
}

/**
 * Cuts off what lies beyond `limit` on an axis, as Sutherland and Hodgman do. A canvas computes with 32 bits, and would
 * misplace an edge whose ends are millions of pixels away. A ring stays closed.
 */
function clipped(pixels, axis, limit, outward) {
  const kept = [];
  const isInside = (i) => (pixels[i + axis] - limit) * outward <= 0;
  for (let i = 0; i < pixels.length; i += 2) {
    if (i > 0 && isInside(i) !== isInside(i - 2)) {
      const share = (limit - pixels[i - 2 + axis]) / (pixels[i + axis] - pixels[i - 2 + axis]);
      const between = (j) => pixels[j - 2] + share * (pixels[j] - pixels[j - 2]);
      kept.push(between(i), between(i + 1));
    }
    if (isInside(i)) kept.push(pixels[i], pixels[i + 1]);
  }
  if (kept.length > 0 && isClosed(pixels)) kept.push(kept[0], kept[1]);
  return kept;
}

/** @type {(pixels: number[]) => number[]} The same array, unless the path is so long that only some of its points can be drawn. */
export function untangled(pixels) {
  let length = 0;
  for (let i = 2; i < pixels.length; i++) length += Math.abs(pixels[i] - pixels[i - 2]);
  const stride = Math.ceil(length / LENGTH_PX_MAX);
  return stride > 1 ? pixels.filter((_, i) => (i >> 1) % stride === 0 || i >= pixels.length - 2) : pixels;
}

/** @type {(context: CanvasPath, pixels: number[]) => void} Adds pixels to the current path of a canvas. */
export function follow(context, pixels) {
  if (pixels.length > 0) context.moveTo(pixels[0], pixels[1]);
  for (let i = 2; i < pixels.length; i += 2) context.lineTo(pixels[i], pixels[i + 1]);
}
