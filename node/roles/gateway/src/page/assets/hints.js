// Explains two outcomes of a query that surprise: no rows although there is data, and no answer although nodes are up.

import { databaseOption } from "./address.js";
import { info, readSettings, settings } from "./database.js";
import { fill, html } from "./dom.js";
import { count } from "./format.js";
import { get, query, setSetting } from "./gateway.js";
import { significantTokens } from "./lexer.js";
import { sleep } from "./poll.js";
import { problemView } from "./problem.js";

/** A query that has no answer by then may be waiting for the log. An election takes less. */
const PATIENCE_MS = 1500;
const PROBE_TIMEOUT_S = 2;
/** A relation of GeoSPARQL, with one of its usual prefixes or as a whole IRI. */
const RELATION = /^(geo:|geosparql:|gsp:|ogc:|<http:\/\/www\.opengis\.net\/ont\/geosparql#)(sf[A-Z]|eh[A-Z]|rcc8)/;

/**
 * Says why a query found nothing: spatial relations are off, or the default graph is empty. Null if the reason is another, or unknown.
 * @param {import("./gateway.js").Request} request
 * @param {import("./result.js").Result} result
 * @param {(union: boolean | null) => void} runAgain with the union, or as the database's setting says
 * @param {AbortSignal} signal
 */
export async function emptyHint({ text, union }, result, runAgain, signal) {
  if (foundNothing(result) && (await comparesNoGeometries(text))) return relationsHint();
  const namesGraphs = significantTokens(text).some((token) => /^(from|graph)$/i.test(token.text));
  if (union || namesGraphs || !foundNothing(result)) return null;
  const where = await get(`api/where${union === false ? "?union-default-graph=false" : ""}`, signal).catch(() => null);
  if (!where) return null;
  const reason =
    info.read?.default === false ? "This token may not read the default graph" : "The default graph is empty";
  const facts = `${count(where.facts, "fact")} ${where.facts === 1 ? "is" : "are"}`;
  const size = `${where.exact ? "" : "At least "}${facts} in ${count(where.graphs, "named graph")}`;
  const makeDefault = async () => {
    try {
      await setSetting("union-default-graph", "true");
      await readSettings();
      runAgain(null);
    } catch (error) {
      fill(hint, problemView(error));
    }
  };
  const command = `beam config set${databaseOption} union-default-graph true`;
  const always = { name: "union-always", title: command, onclick: makeDefault };
  const hint = hintView(`${reason}, and the query read only that graph. ${size}.`, [
    html("button", { class: "primary", name: "union", onclick: () => runAgain(true) }, "Query all graphs"),
    info.configures && html("button", always, "Always, for all clients"),
  ]);
  return hint;
}

/** Whether a query has a relation of GeoSPARQL as a predicate while the setting `spatial-relations` is off. */
async function comparesNoGeometries(text) {
  if (!significantTokens(text).some((token) => RELATION.test(token.text))) return false;
  await readSettings("latest");
  return !settings.spatial_relations;
}

function relationsHint() {
  const reason = "Relations such as geo:sfWithin match only stored facts, because the setting spatial-relations is off.";
  const command = `beam config set${databaseOption} spatial-relations true`;
  return hintView(`${reason} To compare geometries, an admin runs:`, html("code", {}, command));
}

/** No rows, a false ASK, or one row of aggregates over nothing. */
function foundNothing({ kind, rows }) {
  if (kind === "boolean") return rows[0].answer.value === "false";
  return rows.length === 0 || (rows.length === 1 && Object.values(rows[0]).every(({ value }) => /^0?$/.test(value)));
}

/**
 * Offers the recent version if the latest one cannot be read, but the recent one can. Null otherwise.
 * @type {(readRecent: () => void, signal: AbortSignal) => Promise<HTMLElement | null>}
 */
export async function recentHint(readRecent, signal) {
  await sleep(PATIENCE_MS);
  const probe = (at) => query("ASK {}", { at, timeoutS: PROBE_TIMEOUT_S, signal });
  const [latest, recent] = await Promise.allSettled([probe("latest"), probe("recent")]);
  if (latest.reason?.status !== 503 || recent.reason) return null;
  const button = html("button", { class: "primary", name: "recent", onclick: readRecent }, "Read the recent version");
  const reason = "The latest version needs a majority of the log nodes, and these do not answer.";
  return hintView(`${reason} The recent version can be read at once, but may lack the last writes.`, button);
}

function hintView(message, buttons) {
  return html("div", { class: "notice hint" }, html("p", {}, message), buttons);
}

/** @type {(result: {notice?: string}) => HTMLElement | undefined} Why rows may be missing. */
export function noticeHint({ notice }) {
  return notice ? hintView(notice) : undefined;
}
