// Turns the gateway's answer into rows, also if only its beginning was read.

import { query } from "./gateway.js";
import { parseTriples } from "./ntriples.js";

/**
 * @typedef {Record<string, import("./terms.js").Term>} Row
 * @typedef {{kind: "row" | "fact" | "boolean", columns: string[], rows: Row[]}} Result
 */

/** @type {(answer: import("./gateway.js").Answer) => Result} */
export function parseResult({ text, type, isTruncated }) {
  if (type === "application/n-triples") {
    const lines = isTruncated ? text.slice(0, text.lastIndexOf("\n") + 1) : text;
    return { kind: "fact", columns: ["subject", "predicate", "object"], rows: parseTriples(lines) };
  }
  const { head, results, boolean } = JSON.parse(isTruncated ? closeAfterLastRow(text) : text);
  if (!results) {
    return { kind: "boolean", columns: ["answer"], rows: [{ answer: { type: "literal", value: String(boolean) } }] };
  }
  // Without a prototype, an unbound ?constructor is undefined like any other variable.
  return { kind: "row", columns: head.vars, rows: results.bindings.map((row) => Object.setPrototypeOf(row, null)) };
}

/**
 * The rows of a query that the page itself asks. It reads a recent version, which needs no leader.
 * @type {(text: string, signal?: AbortSignal) => Promise<Row[]>}
 */
export async function select(text, signal) {
  return parseResult(await query(text, { at: "recent", signal })).rows;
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
