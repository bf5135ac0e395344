// Reads a geometry object of GeoJSON (RFC 7946, section 3.1), or a Feature around one.

import { DEPTH_MAX, EARTH, NotDrawn, addPart, invalid, tooDeep } from "./parts.js";
import { systemNamed } from "./wkt.js";

/** @type {(text: string) => {system: string, parts: import("./parts.js").Part[]}} Throws `NotDrawn`. */
export function readGeoJson(text) {
  const parts = [];
  const geometry = parsed(text);
  addGeometry(parts, geometry, 0);
  // Before the RFC, an object could name its system. The longitude came first in any case.
  const name = (geometry.crs ?? geometry.geometry?.crs)?.properties?.name;
  return { system: typeof name === "string" ? systemNamed(name).system : EARTH, parts };
}

function parsed(text) {
  try {
    return JSON.parse(text.trimStart());
  } catch {
    throw invalid();
  }
}

function addGeometry(parts, geometry, depth) {
  const coordinates = () => list(geometry.coordinates);
  const addLine = (positions) => addPart(parts, "line", [pathOf(positions)]);
  const addPolygon = (rings) => addPart(parts, "area", list(rings).map(pathOf));
  switch (typeof geometry?.type === "string" && geometry.type.toLowerCase()) {
    case "point":
      return addPart(parts, "dots", coordinates().length > 0 ? [pathOf([coordinates()])] : []);
    case "multipoint":
      return addPart(parts, "dots", [pathOf(coordinates())]);
    case "linestring":
      return addLine(coordinates());
    case "multilinestring":
      return coordinates().forEach(addLine);
    case "polygon":
      return addPolygon(coordinates());
    case "multipolygon":
      return coordinates().forEach(addPolygon);
    case "geometrycollection":
      if (depth === DEPTH_MAX) throw tooDeep();
      return list(geometry.geometries).forEach((member) => addGeometry(parts, member, depth + 1));
    case "feature":
      if (depth === DEPTH_MAX) throw tooDeep();
      if (geometry.geometry !== null) addGeometry(parts, geometry.geometry, depth + 1);
      return;
    case "featurecollection":
      throw new NotDrawn("of the type FeatureCollection");
    default:
      throw invalid();
  }
}

function pathOf(positions) {
  const path = [];
  for (const position of list(positions)) {
    const [x, y] = list(position);
    if (typeof x !== "number" || typeof y !== "number") throw invalid();
    path.push(x, y);
  }
  return path;
}

function list(value) {
  if (!Array.isArray(value)) throw invalid();
  return value;
}
