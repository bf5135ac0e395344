// The box that a map shows at first. On the earth, it may lie across the antimeridian.

import { boxAround } from "./parts.js";

/** If no run of empty longitudes is as long, the data is all over the world, which is shown as usual. */
const GAP_DEGREES_MIN = 70;

/** @type {(geometries: import("./geometry.js").Geometry[], isEarth: boolean) => import("./parts.js").Box} */
export function extentOf(geometries, isEarth) {
  const box = boxAround(geometries.map((geometry) => geometry.box));
  if (!isEarth || box.right - box.left <= 180) return box;

  const gap = widestGap(geometries);
  if (gap.degrees < GAP_DEGREES_MIN) return { ...box, left: -180, right: 180 };

  // The world is cut open in the middle of the gap.
  const cut = gap.end - gap.degrees / 2;
  const extent = { ...box, left: Infinity, right: -Infinity };
  eachSpan(geometries, (left, right) => {
    const shift = 360 * Math.ceil((cut - left) / 360);
    extent.left = Math.min(extent.left, left + shift);
    extent.right = Math.max(extent.right, right + shift);
  });
  return extent;
}

/** The longest run of whole degrees of longitude without data, and the longitude at its eastern end. */
function widestGap(geometries) {
  const isUsed = new Uint8Array(360);
  eachSpan(geometries, (left, right) => {
    for (let degree = Math.floor(left); degree <= right; degree++) isUsed[(degree + 720) % 360] = 1;
  });
  let widest = { degrees: 0, end: 0 };
  let degrees = 0;
  for (let end = 1; end <= 720; end++) {
    degrees = isUsed[(end - 1) % 360] ? 0 : degrees + 1;
    if (degrees > widest.degrees) widest = { degrees, end };
  }
  return widest;
}

/** Visits the westernmost and the easternmost longitude of each dot, line and area. */
function eachSpan(geometries, visit) {
  for (const { parts } of geometries) {
    for (const { kind, paths, box } of parts) {
      if (kind !== "dots") visit(box.left, box.right);
      else for (let i = 0; i < paths[0].length; i += 2) visit(paths[0][i], paths[0][i]);
    }
  }
}
