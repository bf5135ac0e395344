// Makes points of latitudes and longitudes, so that the map draws them as it draws geometry literals.

import { GEO } from "./datatypes.js";
import { allPatterns } from "./patterns.js";
import { knownPrefixes } from "./prefixes.js";
import { termKey } from "./terms.js";

/** @typedef {Pick<import("./result.js").Result, "columns" | "rows">} Table */

const WGS84 = "http://www.w3.org/2003/01/geo/wgs84_pos#";
const SCHEMAS = ["http://schema.org/", "https://schema.org/"];

export const LATITUDES = [`${WGS84}lat`, ...SCHEMAS.map((schema) => `${schema}latitude`)];
export const LONGITUDES = [`${WGS84}long`, ...SCHEMAS.map((schema) => `${schema}longitude`)];
/** These lead from a resource to the one that has its coordinates. */
export const TO_PLACE = [`${WGS84}location`, ...SCHEMAS.map((schema) => `${schema}geo`)];

/** The word in the name of a column, as in `lat`, `birthLatitude` and `from_lng`. */
const LATITUDE_WORD = /(?<![a-z])lat(itude)?(?![a-z])|(?<![A-Z])LAT(ITUDE)?(?![A-Z])|Lat(itude)?(?![a-z])/;
const LONGITUDE_WORD = /(?<![a-z])(lng|lon(g|gitude)?)(?![a-z])|(?<![A-Z])(LNG|LON(G|GITUDE)?)(?![A-Z])|(Lng|Lon(g|gitude)?)(?![a-z])/;
const NUMBER = /^\s*[+-]?(\d+[.,]?\d*|\.\d+)(e[+-]?\d+)?\s*$/i;

/** @type {(table: Table, query?: string) => Table} With a further column for each pair of coordinates. */
export function withPoints(table, query = "") {
  const pairs = new Map([...pairsByName(table.columns), ...pairsByPattern(table.columns, query)]);
  if (pairs.size === 0) return withPointsOfFacts(table);

  const nameOf = (pair) => pair.map((column) => `?${column}`).join(" ");
  const pointsOf = (row) => [...pairs].map((pair) => [nameOf(pair), pointOf(row[pair[0]], row[pair[1]])]);
  const rows = table.rows.map((row) => Object.assign(Object.create(null), row, Object.fromEntries(pointsOf(row))));
  return { columns: [...table.columns, ...[...pairs].map(nameOf)], rows };
}

/** Columns whose names differ only in that word. */
function pairsByName(columns) {
  const restOf = (column, word) => word.test(column) && column.replace(word, " ");
  const longitudeOf = (latitude) => columns.find((other) => restOf(other, LONGITUDE_WORD) === restOf(latitude, LATITUDE_WORD));
  const latitudes = columns.filter((column) => LATITUDE_WORD.test(column));
  return latitudes.map((latitude) => [latitude, longitudeOf(latitude)]).filter(([, longitude]) => longitude);
}

/** Columns that the query has bound to the coordinates of one subject. */
function pairsByPattern(columns, query) {
  const { patterns, variables } = allPatterns(query);
  const prefixes = knownPrefixes(query);
  const columnOf = (variable) => columns.find((column) => variables.get(`?${column}`) === variable);
  const lastStep = ({ path }) => {
    const step = path.split(" / ").at(-1);
    return step.startsWith("<") ? step.slice(1, -1) : step.replace(/^([^:]*):/, (_, name) => prefixes.get(name));
  };
  const bound = (properties) => patterns.filter((pattern) => properties.includes(lastStep(pattern)) && columnOf(pattern.object));
  return bound(LATITUDES).flatMap((latitude) => {
    const longitude = bound(LONGITUDES).find(({ subject }) => subject === latitude.subject);
    return longitude ? [[columnOf(latitude.object), columnOf(longitude.object)]] : [];
  });
}

/** Where rows are facts, the two coordinates of a subject are in two rows. The row of its latitude gets the point. */
function withPointsOfFacts({ columns, rows }) {
  const position = columns.findIndex((column) => rows.some((row) => LATITUDES.includes(row[column]?.value)));
  const [subject, predicate, object] = [-1, 0, 1].map((step) => columns[position + step]);
  if (!predicate || !object) return { columns, rows };

  const keyOf = (row) => (row[subject] ? termKey(row[subject]) : "");
  const rowsOf = (properties) => Map.groupBy(rows.filter((row) => properties.includes(row[predicate]?.value)), keyOf);
  const [latitudes, longitudes] = [rowsOf(LATITUDES), rowsOf(LONGITUDES)];
  const withPoint = (row) => {
    if (!LATITUDES.includes(row[predicate]?.value)) return row;
    const [own, others = []] = [latitudes.get(keyOf(row)), longitudes.get(keyOf(row))];
    const isClear = [own, others].every((same) => new Set(same.map((other) => numberOf(other[object]))).size === 1);
    const point = isClear ? pointOf(row[object], others[0][object]) : { ...pointOf(row[object], row[object]), value: "unpaired" };
    return Object.assign(Object.create(null), row, { "the point": point });
  };
  return { columns: [...columns, "the point"], rows: rows.map(withPoint) };
}

/** If the values are no coordinates, the literal is invalid, so that the map counts it as not drawn. */
function pointOf(latitude, longitude) {
  if (!latitude || !longitude) return undefined;
  const [y, x] = [latitude, longitude].map(numberOf);
  const isValid = Math.abs(y) <= 90 && Math.abs(x) <= 360;
  const value = isValid ? `POINT(${x} ${y})` : `${latitude.value} ${longitude.value}`;
  return { type: "literal", value, datatype: `${GEO}wktLiteral` };
}

/** Some publishers write a decimal comma. */
function numberOf(term) {
  return term?.type === "literal" && NUMBER.test(term.value) ? Number(term.value.replace(",", ".")) : NaN;
}
