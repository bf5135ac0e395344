// Every request to the gateway. Failures are thrown as `Problem`, cancellations as the signal's reason.

import { Problem } from "./problem.js";
import { askForToken, token } from "./token.js";

/** @typedef {{text: string, type: string, version: string | null, isTruncated: boolean}} Answer */

/** Of one response: some 30,000 rows of three IRIs, which parse without a noticeable pause. */
export const READ_MIB_MAX = 8;

const QUERY = "application/sparql-query";
const UPDATE = "application/sparql-update";
const PARSED_FORMATS = "application/sparql-results+json, application/n-triples";

/** @type {(path: string, signal?: AbortSignal) => Promise<any>} */
export async function get(path, signal) {
  return (await send(path, { signal, cache: "no-store" })).json();
}

/**
 * Never changes data: the gateway refuses an update that is sent as a query.
 * @param {string} text
 * @param {{at?: string, accept?: string, signal?: AbortSignal}} options
 * @returns {Promise<Answer>}
 */
export async function query(text, { at = "latest", accept = PARSED_FORMATS, signal }) {
  const headers = { "Content-Type": QUERY, Accept: accept };
  const response = await send(`sparql?${new URLSearchParams({ at })}`, { method: "POST", headers, body: text, signal });
  const type = (response.headers.get("Content-Type") ?? "").split(";")[0];
  try {
    return { type, version: response.headers.get("Beam-Version"), ...(await readCapped(response)) };
  } catch {
    signal?.throwIfAborted();
    const detail = "The query failed, or the connection broke, after the first rows. Run it again, or add a LIMIT.";
    throw new Problem({ title: "Incomplete result", detail });
  }
}

/**
 * @param {string} text
 * @param {AbortSignal} signal
 * @returns {Promise<{version: string, inserted: number | null, deleted: number | null, exact: boolean}>}
 */
export async function update(text, signal) {
  const headers = { "Content-Type": UPDATE, Prefer: "return=representation" };
  return (await send("sparql", { method: "POST", headers, body: text, signal })).json();
}

/** @type {(text: string, isUpdate: boolean, signal: AbortSignal) => Promise<void>} */
export async function checkSyntax(text, isUpdate, signal) {
  const headers = { "Content-Type": isUpdate ? UPDATE : QUERY };
  await send("api/check", { method: "POST", headers, body: text, signal });
}

/** @type {(datacenter: string, action: "stop" | "start") => Promise<void>} */
export async function control(datacenter, action) {
  await send(`api/datacenters/${encodeURIComponent(datacenter)}/${action}`, { method: "POST" });
}

async function send(path, request) {
  for (;;) {
    const sent = token.get();
    const headers = { ...request.headers, "X-Requested-With": "beam" };
    if (sent) headers.Authorization = `Bearer ${sent}`;
    const response = await fetch(path, { ...request, headers }).catch(() => {
      request.signal?.throwIfAborted();
      const doubt = path === "sparql" && headers["Content-Type"] === UPDATE ? " The update may have committed." : "";
      throw new Problem({ title: "No connection", detail: `The gateway does not respond.${doubt}` });
    });
    if (response.ok) return response;
    // A proxy in between may answer with something other than a problem document.
    const document = await response.json().catch(() => ({}));
    if (response.status === 401 && (token.get() !== sent || (await askForToken()))) continue;
    throw new Problem({ title: `HTTP ${response.status}`, ...document });
  }
}

async function readCapped(response) {
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  for (let room = READ_MIB_MAX * 2 ** 20; room >= 0;) {
    const { done, value } = await reader.read();
    if (done) return { text, isTruncated: false };
    text += decoder.decode(value.subarray(0, room), { stream: true });
    room -= value.length;
  }
  await reader.cancel();
  return { text, isTruncated: true };
}
