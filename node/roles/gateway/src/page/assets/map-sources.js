// The two maps of the page: that of a result, and that of a resource.

import { LATITUDES, LONGITUDES, TO_PLACE, withPoints } from "./coordinates.js";
import { fill, html } from "./dom.js";
import { count } from "./format.js";
import { GEOMETRY_MIB_MAX, query } from "./gateway.js";
import { FORMATS, GEO, isGeometry } from "./datatypes.js";
import { FACTS_MAX, subjectOf } from "./neighbours.js";
import { knownPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { parseResult, read } from "./result.js";
import { iriRef } from "./syntax.js";

/** `geo:hasGeometry`, its subproperties, and the name that GeoSPARQL 1.0 had for one of them. */
const TO_GEOMETRY = ["hasGeometry", "hasDefaultGeometry", "hasCentroid", "hasBoundingBox", "defaultGeometry"].map(
  (name) => GEO + name,
);

/** A resource with more properties than its page shows may have a geometry among the others. The page waits so long for one. */
const SEARCH_TIMEOUT_S = 2;

/**
 * If only the beginning of the result was read, the map offers to run the query again and to read more.
 * @param {import("./gateway.js").Request} request
 * @param {import("./result.js").Result} result
 * @param {boolean} isTruncated
 * @param {AbortSignal} signal
 */
export function resultMap({ text, at, union, infer }, result, isTruncated, signal) {
  const prefixes = knownPrefixes(text);
  const replaced = new AbortController();
  const map = mapView(withPoints(result, text), prefixes, AbortSignal.any([signal, replaced.signal]));
  if (!isTruncated) return map;

  async function readMore() {
    more.disabled = true;
    try {
      const answer = await query(text, { at, union, infer, signal, mibMax: GEOMETRY_MIB_MAX });
      const longer = parseResult(answer);
      const whole = `The map has all ${count(longer.rows.length, longer.kind)} of version ${answer.version}.`;
      const note = answer.isTruncated ? `${partial(longer)} Add a FILTER or a LIMIT to see the others.` : whole;
      replaced.abort();
      fill(
        view,
        html("p", { class: answer.isTruncated ? "notice" : "notice good", role: "status" }, note),
        mapView(withPoints(longer, text), prefixes, signal),
      );
    } catch (error) {
      more.disabled = false;
      if (!signal.aborted) fill(failure, problemView(error));
    }
  }

  const more = html(
    "button",
    { name: "more", title: "Runs the query again", onclick: readMore },
    `Read up to ${GEOMETRY_MIB_MAX} MiB`,
  );
  const failure = html("div");
  const view = html("div", {}, html("p", { class: "notice bar" }, partial(result), more), failure, map);
  return view;
}

/** @type {typeof import("./map.js").mapView} The scripts of the map are loaded when the first map is shown. */
function mapView(result, prefixes, signal) {
  const view = html("div");
  import("./map.js")
    .then((map) => fill(view, map.mapView(result, prefixes, signal)))
    .catch((error) => fill(view, problemView(error)));
  return view;
}

function partial({ rows, kind }) {
  if (rows.length === 0) return `The first ${kind} is too large, so the map has none.`;
  return `The map has only the first ${count(rows.length, kind)}.`;
}

/**
 * The map of a resource's own geometry literals and coordinates, and of those of its geometries and places, with its query. Null if there are none.
 * @param {import("./terms.js").Term} resource
 * @param {import("./neighbours.js").Facts} outgoing its properties
 * @param {AbortSignal} signal
 * @returns {Promise<{query: string, view: any} | null>}
 */
export async function resourceMap(resource, outgoing, signal) {
  const isSpatial = ({ predicate, other }) =>
    isGeometry(other) || [...TO_GEOMETRY, ...TO_PLACE, ...LATITUDES].includes(predicate.value);
  const isKnown = outgoing.rows.some(isSpatial);
  if (!isKnown && !outgoing.isCut) return null;

  const { binding, name } = subjectOf(resource);
  const text = `SELECT DISTINCT ?geometry ?property ?literal
WHERE {
  { ${binding}${name} ?property ?literal }
  UNION
  { ${binding}${name} ${[...TO_GEOMETRY, ...TO_PLACE].map(iriRef).join("|")} ?geometry .
    ?geometry ?property ?literal }
  FILTER (DATATYPE(?literal) IN (${[...FORMATS.keys()].map(iriRef).join(", ")})
    || ?property IN (${[...LATITUDES, ...LONGITUDES].map(iriRef).join(", ")}))
}`;
  const options = { signal, mibMax: GEOMETRY_MIB_MAX, timeoutS: isKnown ? undefined : SEARCH_TIMEOUT_S };
  const answer = await read(`${text}\nLIMIT ${FACTS_MAX + 1}`, options).catch((error) => {
    if (isKnown) throw error;
  });
  if (!answer) return null;
  const { columns, rows } = parseResult(answer);
  if (rows.length === 0) return null;

  const shown = rows.slice(0, FACTS_MAX);
  const hasMore = answer.isTruncated || rows.length > FACTS_MAX;
  const notice =
    hasMore && html("p", { class: "notice" }, `The map has only the first ${count(shown.length, "literal")}.`);
  return { query: text, view: [notice, mapView(withPoints({ columns, rows: shown }), knownPrefixes(), signal)] };
}
