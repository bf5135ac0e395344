// Makes assets/world.js, the base map, from the npm package world-atlas 2.0.2:
//
//     npm pack world-atlas@2.0.2 && tar xzf world-atlas-2.0.2.tgz && node make-world.mjs package > assets/world.js
//
// The package has TopoJSON on a sphere, where a ring may cross the antimeridian or go round a pole. The page draws in a plane.

import { readFileSync } from "node:fs";
import { join } from "node:path";

const STEPS_PER_DEGREE = 100;

const read = (name) => readFileSync(join(process.argv[2], name), "utf8");
const { arcs, transform, objects } = JSON.parse(read("countries-110m.json"));

const ringsOf = ({ geometries }) => geometries.flatMap(({ type, arcs }) => (type === "Polygon" ? arcs : arcs.flat()));
const forward = (index) => (index < 0 ? ~index : index);

/** A negative index names an arc in reverse. */
function pointsOf(index) {
  const sum = [0, 0];
  const place = (delta) =>
    delta.map((step, axis) => (sum[axis] += step) * transform.scale[axis] + transform.translate[axis]);
  const points = arcs[forward(index)].map(place);
  return index < 0 ? points.reverse() : points;
}

/** Longitudes go on beyond 180° instead of jumping. */
function continuous(points) {
  let last = points[0][0];
  return points.map(([x, y]) => [(last = x + 360 * Math.round((last - x) / 360)), y]);
}

function planarRing(indexes) {
  const points = continuous(indexes.flatMap(pointsOf));
  const start = points[0][0];
  const end = points.at(-1)[0];
  const circlesThePole = Math.abs(end - start) > 180;
  return circlesThePole ? [...points, [end, -90], [start, -90], points[0]] : points;
}

function encoded(points) {
  const steps = points.map((point) => point.map((degrees) => Math.round(degrees * STEPS_PER_DEGREE)));
  const deltas = steps.map((point, i) => point.map((step, axis) => step - (steps[i - 1]?.[axis] ?? 0)));
  return `[${deltas.filter((delta, i) => i === 0 || delta.some(Boolean))}],\n`;
}

const uses = ringsOf(objects.countries).flat().map(forward);
const shared = uses.filter((index, i) => uses.indexOf(index) < i);

console.log(`// The base map. Do not edit: ../make-world.mjs has made it. A path is its first longitude and latitude, and then differences.
//
// Made with Natural Earth 4.1.0 (1:110m, naturalearthdata.com), which is in the public domain, as packaged in world-atlas 2.0.2:
//
${read("LICENSE").trim().replace(/^/gm, "// ").replace(/ $/gm, "")}

export const STEPS_PER_DEGREE = ${STEPS_PER_DEGREE};

export const LAND = [
${ringsOf(objects.land).map(planarRing).map(encoded).join("")}];

export const BORDERS = [
${shared.map(pointsOf).map(continuous).map(encoded).join("")}];`);
