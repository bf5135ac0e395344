// Reads a geometry literal of GeoSPARQL as parts to draw.

import { readGeoJson } from "./geojson.js";
import { EARTH, NotDrawn, OFF_EARTH, boxAround } from "./parts.js";
import { readWkt } from "./wkt.js";

/**
 * `system` is `EARTH`, `OFF_EARTH` or the IRI of another reference system. An empty geometry has no parts.
 * @typedef {{system: string, parts: import("./parts.js").Part[], box: import("./parts.js").Box, points: number}} Geometry
 */

const READERS = { WKT: readWkt, GeoJSON: readGeoJson };

/** Data of the Pacific often goes on beyond 180°, and converted data overshoots a pole by a rounding error. */
const LONGITUDE_MAX = 540;
const LATITUDE_MAX = 90.001;

/** @type {(text: string, format: string) => Geometry} Throws `NotDrawn`. */
export function readGeometry(text, format) {
  const isEmpty = !/\S/.test(text);
  if (!isEmpty && !READERS[format]) throw new NotDrawn(`in ${format}`);
  const { system, parts } = isEmpty ? { system: EARTH, parts: [] } : READERS[format](text);

  const box = boxAround(parts.map((part) => part.box));
  const isInRange = Math.max(-box.left, box.right) <= LONGITUDE_MAX && Math.max(-box.bottom, box.top) <= LATITUDE_MAX;
  let points = 0;
  for (const { paths } of parts) for (const path of paths) points += path.length / 2;
  return { system: system === EARTH && !isInRange ? OFF_EARTH : system, parts, box, points };
}
