// What the map draws of a geometry: dots, lines and areas, each with the box around it.

/**
 * A path has the x and the y of each point in turn. The first path of an area is its outer ring, and the others are holes.
 * @typedef {{left: number, bottom: number, right: number, top: number}} Box
 * @typedef {{kind: "dots" | "line" | "area", paths: number[][], box: Box}} Part
 */

/** The system in which x is the longitude and y the latitude. No IRI has a space. */
export const EARTH = "on earth";

/** The system of a geometry that claims to have longitudes and latitudes, but has other numbers. */
export const OFF_EARTH = "off earth";

/** Of collections within each other, as in queries. */
export const DEPTH_MAX = 32;
/** Of the points of one map, which take 16 bytes each in a long path. */
export const POINTS_MAX = 4_000_000;
/** With larger coordinates, sizes and scales could overflow. */
const COORDINATE_MAX = 1e15;

/** Why a geometry is not on the map. The message follows a number, as in "3 invalid". */
export class NotDrawn extends Error {}

export const invalid = () => new NotDrawn("invalid");
export const tooDeep = () => new NotDrawn(`with collections nested more than ${DEPTH_MAX} deep`);

/** @type {(parts: Part[], kind: Part["kind"], paths: number[][]) => void} Adds nothing if the paths are empty. */
export function addPart(parts, kind, paths) {
  const filled = paths.filter((path) => path.length > 0);
  if (filled.length === 0) return;
  if (kind === "area" && !filled.every(isClosed)) throw invalid();
  const box = boxAround(filled.map(boxOfPath));
  const reach = Math.max(-box.left, -box.bottom, box.right, box.top);
  if (reach > COORDINATE_MAX) throw new NotDrawn("with coordinates that are too large");
  parts.push({ kind, paths: filled, box });
}

/** @type {(boxes: Box[]) => Box} */
export function boxAround(boxes) {
  if (boxes.length === 1) return boxes[0];
  const around = boxOfPath([]);
  for (const { left, bottom, right, top } of boxes) {
    extend(around, left, bottom);
    extend(around, right, top);
  }
  return around;
}

/** @type {(path: number[]) => boolean} */
export function isClosed(path) {
  return path[0] === path.at(-2) && path[1] === path.at(-1);
}

function boxOfPath(path) {
  const box = { left: Infinity, bottom: Infinity, right: -Infinity, top: -Infinity };
  for (let i = 0; i < path.length; i += 2) extend(box, path[i], path[i + 1]);
  return box;
}

function extend(box, x, y) {
  box.left = Math.min(box.left, x);
  box.bottom = Math.min(box.bottom, y);
  box.right = Math.max(box.right, x);
  box.top = Math.max(box.top, y);
}
