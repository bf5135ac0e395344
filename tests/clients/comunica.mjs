// Comunica with Beam as its source and its destination.

import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryEngine } from "@comunica/query-sparql";

const WORLD = "https://example.org/world/";
const WHERE = 'WHERE { ?s ?p "Österreich"@de }';
const beam = { type: "sparql", value: `${process.env.BEAM_URL}/sparql` };
const engine = new QueryEngine();
const from = (...sources) => ({ sources, httpAuth: `beam:${process.env.BEAM_TOKEN}` });

async function subjects(query, context) {
  await engine.invalidateHttpCache();
  const rows = await engine.queryBindings(query, context);
  return rows.map((row) => row.get("s").value).toArray();
}

test("it recognizes the endpoint by its service description", async () => {
  assert.deepEqual(await subjects(`SELECT ?s ${WHERE}`, from(beam.value)), [`${WORLD}Austria`]);
});

test("CONSTRUCT", async () => {
  const quads = await engine.queryQuads(`CONSTRUCT ${WHERE}`, from(beam));
  assert.deepEqual(await quads.map(({ object }) => [object.value, object.language]).toArray(), [["Österreich", "de"]]);
});

test("a join with another source", async () => {
  const other = { type: "serialized", mediaType: "text/turtle", value: `<urn:trip> <urn:to> <${WORLD}Portugal> .` };
  const query = `SELECT ?s { <urn:trip> <urn:to> ?country . ?country <${WORLD}capital> ?s }`;
  assert.deepEqual(await subjects(query, from(beam, other)), [`${WORLD}Lisbon`]);
});

test("updates", async () => {
  const fact = '{ GRAPH <urn:comunica> { <urn:a> <urn:p> "ä+&" } }';
  await engine.queryVoid(`INSERT DATA ${fact}`, from(beam));
  assert.equal(await engine.queryBoolean(`ASK ${fact}`, from(beam)), true);
  await engine.queryVoid("DELETE WHERE { GRAPH <urn:comunica> { ?s ?p ?o } }", from(beam));
  assert.equal(await engine.queryBoolean(`ASK ${fact}`, from(beam)), false);
});

test("a wrong token is refused", async () => {
  await assert.rejects(subjects(`SELECT ?s ${WHERE}`, { ...from(beam), httpAuth: "beam:wrong" }), /401/);
});
