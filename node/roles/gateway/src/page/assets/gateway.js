// Every request to the gateway. Failures are thrown as `Problem`, cancellations as the signal's reason.

import { databasePath } from "./address.js";
import { Problem } from "./problem.js";
import { isRenewalDue } from "./login.js";
import { positionParameters } from "./routes.js";
import { askForToken, renewToken, token } from "./token.js";

/**
 * @typedef {{text: string, type: string, version: string | null, isTruncated: boolean}} Answer
 * @typedef {{text: string, at: string, union?: boolean, infer?: boolean}} Request Without these two, the settings decide.
 * @typedef {{at?: string, union?: boolean, infer?: boolean, accept?: string, format?: string, timeoutS?: number, mibMax?: number, notice?: boolean, signal?: AbortSignal}} Options
 * @typedef {{after: string, until: string, graph?: string, subject?: string}} Span The changes between two versions.
 * @typedef {"refuse" | "skip" | "force"} OnConflict
 */

/**
 * @typedef {object} Updated What an update has changed.
 * @property {string} version
 * @property {number | null} inserted
 * @property {number | null} deleted
 * @property {boolean} exact
 * @property {{code: string, message: string}} [notice] why the update may not have done what was meant
 */

/**
 * @typedef {object} Reverted What a revert has changed, or would change.
 * @property {string | null} committed its version; null for a plan, and if there was nothing to undo
 * @property {number} inserted
 * @property {number} deleted
 * @property {{graph: string, changes: number}[] | null} not_undone the changes of shapes and settings that stay
 * @property {number} conflicts
 * @property {import("./difference.js").Change[]} listed_conflicts the first ones
 */

/** Of one response: some 30,000 rows of three IRIs, which parse without a noticeable pause. */
export const READ_MIB_MAX = 8;
/** Of a response that may have geometries: some 300,000 points with their IRIs, or one of the longest literals. */
export const GEOMETRY_MIB_MAX = 64;
const REPORT_MIB_MAX = 64;

/** Without this parameter, the endpoint of another database than `default` has Fuseki's meaning. */
const dialect = "beam";
const QUERY = "application/sparql-query";
const UPDATE = "application/sparql-update";
const PARSED_FORMATS = "application/sparql-results+json, application/n-triples";
const REPORT = { Prefer: "return=representation", Accept: "application/json, application/problem+json" };
const MAY_BE_DONE = " The change may have been made.";

/** The paths that are about the caller or the cluster, or name their database. All others are those of the page's database. */
const OF_CLUSTER = /^(api\/(info|status|activity|queries|datacenters|databases|copy)\b|db\/)/;

/** The version of this page's last write. A read of the recent version is at least as new, so it shows that write. */
let written = "";

/** @type {(path: string, signal?: AbortSignal) => Promise<any>} */
export async function get(path, signal) {
  return (await send(path, { signal, cache: "no-store" })).json();
}

/** @type {(signal: AbortSignal) => Promise<string[]>} The databases that the caller may use. */
export async function databaseNames(signal) {
  const { datasets } = await get("db/$/datasets", signal);
  return datasets.map((dataset) => dataset["ds.name"].slice(1));
}

/**
 * Never changes data: the gateway refuses an update that is sent as a query.
 * @type {(text: string, options: Options) => Promise<Answer>}
 */
export async function query(text, options) {
  const response = await queryResponse(text, options);
  const type = (response.headers.get("Content-Type") ?? "").split(";")[0];
  try {
    const version = response.headers.get("Beam-Version");
    return { type, version, ...(await readCapped(response, options.mibMax)) };
  } catch {
    options.signal?.throwIfAborted();
    const detail = "The query failed, or the connection broke, after the first rows. Run it again, or add a LIMIT.";
    throw new Problem({ title: "Incomplete result", detail });
  }
}

/** @type {(text: string, options: Options) => Promise<Response>} */
export function queryResponse(text, options) {
  const { at = "latest", union, infer, accept = PARSED_FORMATS, format, timeoutS, notice, signal } = options;
  const parameters = { "union-default-graph": union, infer, format, timeout: timeoutS, notice, dialect };
  const path = address("sparql", { ...positionParameters(at), ...parameters });
  return send(path, { method: "POST", headers: { "Content-Type": QUERY, Accept: accept }, body: text, signal });
}

/** @type {(iri: string | undefined, accept: string, signal: AbortSignal) => Promise<Response>} */
export function graphResponse(iri, accept, signal) {
  return send(graphAddress(iri), { headers: { Accept: accept }, signal, cache: "no-store" });
}

/** @type {(signal: AbortSignal) => Promise<string>} The recent version. */
export async function currentVersion(signal) {
  return (await query("ASK {}", { at: "recent", signal })).version;
}

/** @type {(request: Request, analyze: boolean, signal: AbortSignal) => Promise<{operators: any[]}>} */
export async function plan({ text, at, union, infer }, analyze, signal) {
  const path = address("api/plan", { ...positionParameters(at), "union-default-graph": union, infer, analyze });
  return (await send(path, { method: "POST", headers: { "Content-Type": QUERY }, body: text, signal })).json();
}

/**
 * @param {string} text
 * @param {{union?: boolean, infer?: boolean, signal: AbortSignal}} options
 * @returns {Promise<Updated>}
 */
export async function update(text, { union, infer, signal }) {
  const request = { method: "POST", headers: { "Content-Type": UPDATE, ...REPORT }, body: text, signal };
  const path = address("sparql", { "union-default-graph": union, infer, dialect });
  return outcomeOf(await send(path, { ...request, doubt: " The update may have committed." }));
}

/** @type {(text: string, signal: AbortSignal) => Promise<import("./destruction.js").Emptied[]>} Without running it. */
export async function emptiedBy(text, signal) {
  const request = { method: "POST", headers: { "Content-Type": UPDATE }, body: text, signal };
  return (await (await send("api/emptied", request)).json()).emptied;
}

/**
 * Without a graph, facts go where the files say, and only the default graph can be replaced.
 * @param {File[]} files none if the option `source-url` names the source
 * @param {{graph?: string, replaces: boolean, options: string[][], onProgress: (sent: number, total: number) => void, signal: AbortSignal}} options
 * @returns {Promise<{version: string, facts: number, warnings: string[]}>}
 */
export async function upload(files, { graph, replaces, options, onProgress, signal }) {
  const body = files.length > 0 ? formOf(files) : undefined;
  const target = graph || replaces ? graphAddress(graph) : "store?dataset";
  const all = replaces ? [...options, ["allow-empty", "false"]] : options;
  const path = all.length > 0 ? `${target}&${new URLSearchParams(all)}` : target;
  const doubt = " If all of the upload was sent, it may have committed.";
  const request = { method: replaces ? "PUT" : "POST", headers: REPORT, body, signal, onProgress, doubt };
  return outcomeOf(await send(path, request, fetchWithProgress));
}

/**
 * @param {import("./history-filter.js").Filter & {until?: string, limit: number}} wanted
 * @param {AbortSignal} signal
 * @returns {Promise<{transactions: import("./transaction.js").Transaction[], more_until: string | null}>}
 */
export function transactions(wanted, signal) {
  return get(address("api/history", wanted), signal);
}

/**
 * @param {Span & {limit: number}} wanted
 * @param {AbortSignal} signal
 * @returns {Promise<{changes: import("./difference.js").Change[], complete: boolean}>}
 */
export function difference(wanted, signal) {
  return get(address("api/difference", wanted), signal);
}

/** @type {(span: Span, conflicts: OnConflict, signal: AbortSignal) => Promise<Reverted>} Changes nothing. */
export async function planRevert(span, conflicts, signal) {
  return (await send(address("api/revert", { ...span, conflicts, plan: true }), { method: "POST", signal })).json();
}

/** @type {(span: Span, conflicts: OnConflict) => Promise<Reverted>} */
export async function revert(span, conflicts) {
  const request = { method: "POST", doubt: " The revert may have committed. It is safe to revert again." };
  const outcome = await (await send(address("api/revert", { ...span, conflicts }), request)).json();
  written = outcome.committed ?? written;
  return outcome;
}

/** @type {(text: string, isUpdate: boolean, signal: AbortSignal) => Promise<void>} */
export async function checkSyntax(text, isUpdate, signal) {
  const headers = { "Content-Type": isUpdate ? UPDATE : QUERY };
  await send("api/check", { method: "POST", headers, body: text, signal });
}

/** @type {(shapes: File[], options: object, signal: AbortSignal) => Promise<{text: string, isTruncated: boolean}>} The report. */
export async function validate(shapes, options, signal) {
  const request = { method: "POST", headers: { Accept: "application/n-triples" }, body: formOf(shapes), signal };
  return readCapped(await send(address("shacl", options), request), REPORT_MIB_MAX);
}

/** @type {(setting: string, value: string, database?: string) => Promise<object>} By the keys of `beam config`. */
export function setSetting(setting, value, database = undefined) {
  return administer("POST", database ? pathIn(database, "api/settings") : "api/settings", { setting, value });
}

/** @param {string} setting */
export function unsetSetting(setting) {
  return administer("DELETE", "api/settings", { setting });
}

/** @type {(url: string, file: File) => Promise<object>} */
export function setContext(url, file) {
  return administer("POST", "api/settings", { setting: `context.${url}` }, file);
}

/** @param {{kind: string, predicate: string, analyzer?: string}} index */
export function addIndex(index) {
  return administer("POST", "api/indexes", index);
}

/** @param {{kind: string, predicate: string}} index */
export function dropIndex(index) {
  return administer("DELETE", "api/indexes", index);
}

/** @type {(name: string, signal: AbortSignal) => Promise<{bytes: number, quota_bytes: number | null, quota: string | null, title: string | null}>} */
export function databaseSize(name, signal) {
  return get(pathIn(name, "api/size"), signal);
}

/** @param {string} name */
export async function createDatabase(name) {
  await send(address("db/$/datasets", { dbName: name, "language-tags": "lower" }), { method: "POST", doubt: MAY_BE_DONE });
}

/** @param {string} name */
export async function dropDatabase(name) {
  await send(`db/$/datasets/${encodeURIComponent(name)}`, { method: "DELETE", doubt: MAY_BE_DONE });
}

/** @type {(from: string, to: string, at?: string) => Promise<object>} The target must be new. */
export function copyDatabase(from, to, at) {
  return administer("POST", "api/copy", { from, to, at });
}

/** @param {string} id */
export async function cancelQuery(id) {
  await send(`api/queries/${encodeURIComponent(id)}`, { method: "DELETE" });
}

/** @type {(datacenter: string, action: "stop" | "start") => Promise<void>} */
export async function control(datacenter, action) {
  await send(`api/datacenters/${encodeURIComponent(datacenter)}/${action}`, { method: "POST" });
}

async function administer(method, path, parameters, body = undefined) {
  return outcomeOf(await send(address(path, parameters), { method, body, doubt: MAY_BE_DONE }));
}

function pathIn(database, path) {
  return `db/${encodeURIComponent(database)}/${path}`;
}

function formOf(files) {
  const form = new FormData();
  for (const file of files) form.append("file", file);
  return form;
}

function graphAddress(iri) {
  return iri ? address("store", { graph: iri }) : "store?default";
}

function address(path, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return given.length > 0 ? `${path}?${new URLSearchParams(given)}` : path;
}

async function outcomeOf(response) {
  const outcome = await response.json();
  written = outcome.version;
  return outcome;
}

async function send(path, request, transport = fetch) {
  const url = OF_CLUSTER.test(path) ? path : databasePath + path;
  let isRenewed = isRenewalDue() && (await renewToken());
  for (;;) {
    const sent = token.get();
    const session = /[?&]at=recent\b/.test(path) && written;
    const headers = { ...request.headers, "X-Requested-With": "beam" };
    if (sent) headers.Authorization = `Bearer ${sent}`;
    if (session) headers["Beam-Session"] = session;
    const response = await transport(url, { ...request, headers }).catch(() => {
      request.signal?.throwIfAborted();
      throw new Problem({ title: "No connection", detail: `The gateway does not respond.${request.doubt ?? ""}` });
    });
    if (response.ok) return response;
    // A proxy in between may answer with something other than a problem document.
    const document = await response.json().catch(() => ({}));
    const why = Boolean(sent) && `The token was refused: ${document.detail ?? "it is unknown"}.`;
    if (response.status === 401) {
      if (token.get() !== sent) continue;
      // The provider may have withdrawn its key, or given the user a role since.
      isRenewed = !isRenewed && (await renewToken());
      if (isRenewed || (await askForToken(why))) continue;
    }
    // The database was replaced or recovered, and no longer has that write.
    if (response.status === 409 && session) written = "";
    else throw new Problem({ title: `HTTP ${response.status}`, ...document, status: response.status });
  }
}

/** As `fetch`, which cannot report how much it has sent. */
function fetchWithProgress(path, { method, headers, body, signal, onProgress }) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open(method, path);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.upload.onprogress = ({ loaded, total }) => onProgress(loaded, total);
    request.onload = () => resolve(new Response(request.responseText || null, { status: request.status }));
    request.onerror = reject;
    request.onabort = reject;
    signal.addEventListener("abort", () => request.abort());
    request.send(body);
  });
}

async function readCapped(response, mibMax = READ_MIB_MAX) {
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  for (let room = mibMax * 2 ** 20; room >= 0;) {
    const { done, value } = await reader.read();
    if (done) return { text, isTruncated: false };
    text += decoder.decode(value.subarray(0, room), { stream: true });
    room -= value.length;
  }
  await reader.cancel();
  return { text, isTruncated: true };
}
