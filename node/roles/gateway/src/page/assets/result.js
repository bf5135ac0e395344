// Turns the gateway's answer into rows, also if only its beginning was read.

import { query } from "./gateway.js";
import { parseTriples } from "./ntriples.js";
import { sleep } from "./poll.js";

/**
 * @typedef {Record<string, import("./terms.js").Term>} Row
 * @typedef {{kind: "row" | "fact" | "boolean", columns: string[], rows: Row[], notice?: string}} Result
 */

/** A token may allow fewer requests at once than the page sends. */
const BUSY_PAUSE_MS = 250;
const BUSY_ATTEMPTS_MAX = 20;

/** @type {(answer: import("./gateway.js").Answer) => Result} */
export function parseResult({ text, type, isTruncated }) {
  if (type === "application/n-triples") {
    const lines = isTruncated ? text.slice(0, text.lastIndexOf("\n") + 1) : text;
    const [facts, notice] = lines.split(/(?<=^|\n)# notice: /, 2);
    return { kind: "fact", columns: ["subject", "predicate", "object"], rows: parseTriples(facts), notice };
  }
  const { head, results, boolean, ...rest } = JSON.parse(isTruncated ? closeAfterLastRow(text) : text);
  const notice = rest.notice?.message;
  if (!results) {
    const rows = [{ answer: { type: "literal", value: String(boolean) } }];
    return { kind: "boolean", columns: ["answer"], rows, notice };
  }
  // Without a prototype, an unbound ?constructor is undefined like any other variable.
  const rows = results.bindings.map((row) => Object.setPrototypeOf(row, null));
  return { kind: "row", columns: head.vars, rows, notice };
}

/**
 * The rows of a query that the page itself asks. By default it reads all graphs at a recent version, which needs no leader.
 * @type {(text: string, options?: import("./gateway.js").Options) => Promise<Row[]>}
 */
export async function select(text, options) {
  return parseResult(await read(text, options)).rows;
}

/** @type {(text: string, options?: import("./gateway.js").Options) => Promise<import("./gateway.js").Answer>} As `select`, but unparsed. */
export async function read(text, options) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await query(text, { at: "recent", union: true, infer: false, ...options });
    } catch (error) {
      if (error.status !== 429 || attempt === BUSY_ATTEMPTS_MAX) throw error;
      await sleep(BUSY_PAUSE_MS);
    }
  }
}

/** Rows are the values at depth 3: `{"results": {"bindings": [ROW, …`. */
function closeAfterLastRow(json) {
  let end = 0;
  let depth = 0;
  let isInString = false;
  for (let i = 0; i < json.length; i++) {
    const character = json[i];
    if (character === "\\") i++;
    else if (character === '"') isInString = !isInString;
    else if (!isInString && "{[]}".includes(character)) {
      depth += "{[".includes(character) ? 1 : -1;
      if (depth === 3) end = i + 1;
    }
  }
  return `${json.slice(0, end)}]}}`;
}
