// Finds the geometries at a pixel of the map.

import { eachCopy, screenX, screenY, visibleBox } from "./map-camera.js";
import { DOT_PX, sizeOnScreen } from "./map-paint.js";

/** So many geometries at one place can be looked through. */
const HITS_MAX = 100;

/**
 * The indexes of the features within `reach` pixels: the nearest dots and lines first, then areas from the smallest.
 * @type {(features: import("./map-paint.js").Feature[], camera: import("./map-camera.js").Camera, at: {x: number, y: number, reach: number}) => number[]}
 */
export function pick(features, camera, { x, y, reach }) {
  // This camera has the pixel at its origin.
  const view = visibleBox(camera);
  const lens = { ...camera, x: view.left + x / camera.scaleX, y: view.top - y / camera.scaleY, width: 0, height: 0 };
  const near = visibleBox(lens, reach);

  const hits = [];
  features.forEach(({ parts, box }, index) => {
    const size = sizeOnScreen(camera, box);
    let best = null;
    const test = (part, shift) => {
      const distance = distanceTo(lens, part, shift);
      const hit = { index, isArea: part.kind === "area" && size >= DOT_PX, distance, size };
      if (distance <= reach && (!best || compare(hit, best) < 0)) best = hit;
    };
    for (const part of parts) eachCopy(camera, near, part.box, (shift) => test(part, shift));
    if (best) hits.push(best);
  });
  const best = hits.sort(compare).slice(0, HITS_MAX);
  return best.map(({ index }) => index);
}

function compare(a, b) {
  return a.isArea - b.isArea || a.distance - b.distance || a.size - b.size;
}

/** In pixels from the origin. The origin is within an area if a ray from it crosses an odd number of edges. */
function distanceTo(lens, { kind, paths }, shift) {
  let least = Infinity;
  let isInside = false;
  for (const path of paths) {
    for (let i = 0; i < path.length; i += 2) {
      const before = kind === "dots" ? i : Math.max(0, i - 2);
      const x = screenX(lens, path[before] + shift);
      const y = screenY(lens, path[before + 1]);
      const dx = screenX(lens, path[i] + shift) - x;
      const dy = screenY(lens, path[i + 1]) - y;
      const share = Math.min(1, Math.max(0, -(x * dx + y * dy) / (dx * dx + dy * dy) || 0));
      least = Math.min(least, (x + share * dx) ** 2 + (y + share * dy) ** 2);
      if (y > 0 !== y + dy > 0 && x - (y * dx) / dy > 0) isInside = !isInside;
    }
  }
  return kind === "area" && isInside ? 0 : Math.sqrt(least);
}
