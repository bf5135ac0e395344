// The thread that reads, paints and searches the geometries of one map, so that no geometry can freeze the page.

import { readGeometry } from "./geometry.js";
import { extentOf } from "./map-extent.js";
import { paint } from "./map-paint.js";
import { pick } from "./map-pick.js";
import { EARTH, NotDrawn, OFF_EARTH, POINTS_MAX } from "./parts.js";

/**
 * @typedef {{text: string, format: string, series: number}} Literal
 * @typedef {{drawn: number, omitted: Map<string, number>, system?: string, extent?: import("./parts.js").Box}} Summary
 */

/** @type {(import("./map-paint.js").Feature & {literal: number})[]} Each with the index of its literal. */
let features = [];

const CALLS = {
  read,
  paint({ camera, style, only }) {
    return paint(style.isHighlight ? features.filter(({ literal }) => literal === only) : features, camera, style);
  },
  pick: ({ camera, at }) => pick(features, camera, at).map((index) => features[index].literal),
};

addEventListener("message", ({ data: { name, argument } }) => {
  const answer = CALLS[name](argument);
  postMessage(answer, answer.image ? [answer.image] : []);
});

/** @type {(literals: Literal[]) => Summary} `omitted` counts the literals that are not drawn by the reason. */
function read(literals) {
  const omitted = new Map();
  const omit = (reason, more = 1) => omitted.set(reason, (omitted.get(reason) ?? 0) + more);
  const readable = [];
  let room = POINTS_MAX;
  literals.forEach(({ text, format, series }, literal) => {
    try {
      const { system, parts, box, points } = readGeometry(text, format);
      if (points === 0) return omit("empty");
      if (points > room) return omit(`beyond the limit of ${POINTS_MAX / 1e6} million points`);
      room -= points;
      readable.push({ system, parts, box, series, literal });
    } catch (error) {
      if (!(error instanceof NotDrawn)) throw error;
      omit(error.message);
    }
  });
  if (readable.length === 0) return { drawn: 0, omitted };

  const systems = Map.groupBy(readable, ({ system }) => system);
  features = systems.get(EARTH) ?? [...systems.values()].reduce((most, own) => (own.length > most.length ? own : most));
  const { system } = features[0];
  for (const [other, { length }] of systems) if (other !== system) omit(reasonFor(other), length);
  return { drawn: features.length, omitted, system, extent: extentOf(features, system === EARTH) };
}

function reasonFor(system) {
  return system === OFF_EARTH ? "beyond the range of longitudes and latitudes" : "in another reference system";
}
