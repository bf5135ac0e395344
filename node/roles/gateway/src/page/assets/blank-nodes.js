// Reads the facts of blank nodes, and of the blank nodes among their objects, a level at a time.
//
// SPARQL cannot write a stored blank node, so a function makes it of its label. The queries are ordinary ones about the
// present, and find only what the caller may read.

import { GEOMETRY_MIB_MAX } from "./gateway.js";
import { select } from "./result.js";
import { blankNodes } from "./syntax.js";

/**
 * @typedef {import("./terms.js").Term} Term
 * @typedef {{predicate: Term, other: Term}} Fact
 * @typedef {Map<string, Fact[]>} Descriptions All facts of blank nodes, by their labels. Those beyond a limit are missing.
 * @typedef {{top: Term, owner?: Term, predicate?: Term}} Use The outermost blank node around one, and what refers to that.
 */

export const RDF = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
/** Of blank nodes within each other. A list counts as one. */
export const DEPTH_MAX = 5;
/** Of a list, until the user asks for more. */
export const ITEMS_MAX = 20;

const NODES_PER_QUERY = 100;
const FACTS_PER_QUERY_MAX = 1000;
/** For all blank nodes that are drawn at one time. */
const QUERIES_MAX = 40;
const TIMEOUT_S = 10;
const REST = `${RDF}rest`;

export const isBlank = (term) => term?.type === "bnode";

/** @type {(label: string) => Promise<Descriptions>} They have this node, unless it has too many facts. */
export const describe = batched(readLevels);

/** @type {(label: string) => Promise<Map<string, Use>>} They have this node. */
export const findUse = batched(readUses);

/** @type {(facts: Fact[] | undefined) => {first: Term, rest: Term} | null} Null unless the facts are just those of a list. */
export function listCell(facts = []) {
  const own = facts.filter(({ predicate, other }) => predicate.value !== `${RDF}type` || other.value !== `${RDF}List`);
  const [first, rest] = [`${RDF}first`, REST].map((iri) => own.find(({ predicate }) => predicate.value === iri)?.other);
  return own.length === 2 && first && rest ? { first, rest } : null;
}

/** What the current task draws is read together. */
function batched(read) {
  let batch = null;
  const start = () => {
    const { labels } = batch;
    batch = null;
    return read([...labels]);
  };
  return (label) => {
    batch ??= { labels: new Set(), result: Promise.resolve().then(start) };
    batch.labels.add(label);
    return batch.result;
  };
}

async function readLevels(labels) {
  const descriptions = new Map();
  const asked = new Set();
  let queries = 0;

  async function readFacts(wanted) {
    if (wanted.length === 0 || ++queries > QUERIES_MAX) return;
    const text = `SELECT ?node ?predicate ?other { ${blankNodes(wanted, "?node")} ?node ?predicate ?other }`;
    const options = { timeoutS: TIMEOUT_S, mibMax: GEOMETRY_MIB_MAX };
    const rows = await select(`${text} LIMIT ${FACTS_PER_QUERY_MAX + 1}`, options);
    if (rows.length <= FACTS_PER_QUERY_MAX) {
      const found = Map.groupBy(rows, ({ node }) => node.value);
      for (const label of wanted) descriptions.set(label, found.get(label) ?? []);
    } else if (wanted.length > 1) {
      // One large node must not hide the others.
      for (const half of chunks(wanted, Math.ceil(wanted.length / 2))) await readFacts(half);
    }
  }

  async function readNew(wanted) {
    const fresh = [...new Set(wanted)].filter((label) => !asked.has(label));
    for (const label of fresh) asked.add(label);
    for (const chunk of chunks(fresh, NODES_PER_QUERY)) await readFacts(chunk);
    return fresh;
  }

  let level = labels;
  for (let depth = 0; depth < DEPTH_MAX && level.length > 0; depth++) {
    const nodes = await readNew(level);
    const lists = nodes.filter((label) => isBlank(listCell(descriptions.get(label))?.rest));
    const cells = await readNew(await followingCells(lists.slice(0, NODES_PER_QUERY)));
    const objectsOf = (label) => {
      const facts = descriptions.get(label) ?? [];
      return listCell(facts) ? [listCell(facts).first] : facts.map(({ other }) => other);
    };
    level = labelsOf([...nodes, ...cells].flatMap(objectsOf));
  }
  return descriptions;
}

/** Takes a fixed number of steps, because `rdf:rest*` would return the cells of a long list in any order. */
async function followingCells(lists) {
  if (lists.length === 0) return [];
  const step = (i) => (i < ITEMS_MAX ? `OPTIONAL { ?c${i - 1} <${REST}> ?c${i} ${step(i + 1)} }` : "");
  const text = `SELECT * { ${blankNodes(lists, "?c0")} ${step(1)} } LIMIT ${NODES_PER_QUERY}`;
  return labelsOf((await select(text, { timeoutS: TIMEOUT_S })).flatMap(Object.values));
}

/** Walks from each node towards a resource with an IRI. If several facts refer to a node, one with an IRI is followed. */
async function readUses(labels) {
  const uses = new Map(labels.map((value) => [value, { top: { type: "bnode", value } }]));
  let open = [...uses.values()];
  for (let depth = 0; depth < DEPTH_MAX && open.length > 0; depth++) {
    const referrers = await referrersOf([...new Set(open.map(({ top }) => top.value))]);
    for (const use of open) {
      const rows = referrers.get(use.top.value) ?? [];
      const row = rows.find(({ subject }) => !isBlank(subject)) ?? rows[0];
      if (isBlank(row?.subject)) use.top = row.subject;
      else if (row) Object.assign(use, { top: row.head, owner: row.subject, predicate: row.predicate });
      use.isKnown = !isBlank(row?.subject);
    }
    open = open.filter(({ isKnown }) => !isKnown);
  }
  return uses;
}

/** The facts that refer to each node, or to the beginning of its list. */
async function referrersOf(labels) {
  const rows = [];
  for (const chunk of chunks(labels, NODES_PER_QUERY)) {
    const pattern = `?head <${REST}>* ?node . ?subject ?predicate ?head FILTER (?predicate != <${REST}>)`;
    const text = `SELECT * { ${blankNodes(chunk, "?node")} ${pattern} } LIMIT ${FACTS_PER_QUERY_MAX}`;
    rows.push(...(await select(text, { timeoutS: TIMEOUT_S })));
  }
  return Map.groupBy(rows, ({ node }) => node.value);
}

function labelsOf(terms) {
  return terms.filter(isBlank).map(({ value }) => value);
}

function chunks(items, size) {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
}
