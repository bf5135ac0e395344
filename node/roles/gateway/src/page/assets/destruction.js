// The question before an update or an upload empties graphs that have facts.

import { html } from "./dom.js";
import { count } from "./format.js";
import { REVERT, ask } from "./question.js";
import { select } from "./result.js";
import { iriRef } from "./syntax.js";

/** @typedef {{kind: "default" | "named" | "matched" | "graph", iri?: string}} Emptied As `api/emptied` returns it. */

const LISTED_MAX = 10;
const COUNT_TIMEOUT_S = 3;
const NAMES = { default: "The default graph", named: "All named graphs", matched: "The named graphs that match" };

/**
 * Resolves to whether the user agrees, or to true if these graphs have no facts.
 * @type {(emptied: Emptied[], words: {title: string, verb: string}, signal?: AbortSignal) => Promise<boolean>}
 */
export async function mayEmpty(emptied, { title, verb }, signal) {
  const listed = emptied.slice(0, LISTED_MAX);
  const counted = await Promise.all(
    listed.map(async (graphs) => ({ ...graphs, facts: await factsIn(graphs, signal) })),
  );
  signal?.throwIfAborted();
  const losses = counted.filter(({ facts }) => facts !== 0);
  const others = emptied.length - listed.length;
  if (losses.length + others === 0) return true;
  const content = [
    html("ul", { class: "sizes" }, losses.map(lossView), others > 0 && html("li", {}, count(others, "more graph"))),
    html("p", { class: "muted" }, REVERT),
    html(
      "div",
      { class: "buttons" },
      html("button", { value: "", autofocus: true }, "Keep the facts"),
      html("button", { value: "yes", class: "danger" }, verb),
    ),
  ];
  return (await ask(title, content, signal)) === "yes";
}

/** Null if they cannot be counted in time. */
async function factsIn({ kind, iri }, signal) {
  const graph = kind === "graph" ? iriRef(iri) : "?g";
  const pattern = kind === "default" ? "?s ?p ?o" : `GRAPH ${graph} { ?s ?p ?o }`;
  const options = { signal, at: "latest", union: false, timeoutS: COUNT_TIMEOUT_S };
  const rows = await select(`SELECT (COUNT(*) AS ?facts) { ${pattern} }`, options).catch(() => null);
  return rows && Number(rows[0].facts.value);
}

function lossView({ kind, iri, facts }) {
  const size = facts === null ? "not counted" : `${kind === "matched" ? "up to " : ""}${count(facts, "fact")}`;
  return html("li", {}, html("span", {}, iri ?? NAMES[kind]), html("strong", {}, size));
}
