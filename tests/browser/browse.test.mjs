import assert from "node:assert/strict";
import { after, before } from "node:test";
import { ask, browse, run, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const GRAPH = "urn:test:browse";
const T = "https://museum.example/collections/2024/ontologies/core/";
const PREFIXES = `PREFIX t: <${T}> PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#>
PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> PREFIX owl: <http://www.w3.org/2002/07/owl#>
PREFIX skos: <http://www.w3.org/2004/02/skos/core#>
`;
const upTo = (last, text = String) => Array.from({ length: last }, (_, i) => text(i + 1)).join(" ");
const DATA = `
  t:Car rdfs:label "car"@en ; rdfs:subClassOf t:Vehicle, t:Product,
    [ a owl:Restriction ; owl:onProperty t:hasPart ; owl:someValuesFrom [ owl:unionOf (t:Wheel t:Track) ] ] .
  t:Zeppelin rdfs:label "airship"@en, "zeppeliini"@fi ; rdfs:subClassOf t:Vehicle .
  t:Taxi rdfs:subClassOf t:Car .
  t:Egg rdfs:subClassOf t:Hen . t:Hen rdfs:subClassOf t:Egg .

  t:place t:geometry [ t:wkt "<b>POINT</b>" ] ; t:loop _:loop ; t:long (${upTo(25)}) ; t:ring _:ring ;
    t:deep ${upTo(7, () => "[ t:in")} "bottom" ${upTo(7, () => "]")} .
  _:loop t:next [ t:back _:loop ] .
  _:ring rdf:first "round" ; rdf:rest _:ring .

  t:scheme skos:prefLabel "crafts" ; skos:hasTopConcept t:top .
  t:loose skos:inScheme t:scheme .
  t:top skos:narrower t:c1 .
  ${upTo(230, (i) => `t:c${i} skos:broader t:top .`)}`;

const row = (name) => `#tree a[title="${T}${name}"]`;
const treeLink = (route) => `#/tree?${new URLSearchParams(route)}`;
const focused = (tab) => tab.evaluate(() => document.activeElement.firstChild.textContent);

suite("browsing", () => {
  before(async () => {
    await update(`${PREFIXES}INSERT DATA { GRAPH <${GRAPH}> { ${DATA} } }`);
    await until("the data", () => ask(`GRAPH <${GRAPH}> { ?s ?p ?o }`, "recent"));
  });
  after(() => update(`DROP GRAPH <${GRAPH}>`));

  story("shows blank nodes in place, within bounds", browse(`${T}place`), async (tab) => {
    await tab.sees(".blank", /^wkt<b>POINT<\/b>$/);
    await tab.sees(".blank", /^nextback_:.*\(itself\)$/);
    await tab.sees(".items", /^round_:.*\(the list repeats\)$/);
    await tab.sees(".items", /^1234.*1920Show more$/);
    await tab.click(".items button");
    await tab.sees(".items", /^1234.*19202122232425$/);

    await tab.sees(".blank", /^(in){5}_:.*open it/);
    await tab.click(".blank .facts .facts .facts .facts .facts a[href*=blank]");
    await tab.sees("#resource h1", /^Blank node$/);
    await tab.sees(".blank", /^inbottom$/);

    await tab.evaluate((hash) => (location.hash = hash), browse(`${T}Wheel`));
    await tab.sees(".blank", /^carrdfs:subClassOfhasPart some \(Wheel or Track\)$/);

    await tab.evaluate(() => (location.hash = "#/browse?blank=no%20label"));
    await tab.sees("#resource .problem", /not a valid label/);

    await tab.click('nav a[href="#/query"]');
    await run(tab, `SELECT ?p ?o { GRAPH ?g { ?s <${T}geometry> ?o ; ?p ?o } }`);
    await tab.sees("#result td", /^geometry museum\.example\/…\/core\/$/);
    await tab.click("#result td button");
    await tab.sees("#result .blank", /POINT/);
  });

  story("walks the tree of classes by keys, through several parents and a cycle", browse(`${T}Taxi`), async (tab) => {
    await tab.click('#resource header a[href^="#/tree"]');
    await tab.sees("#tree [aria-selected=true]", /^Taxi$/);
    await tab.sees("#tree [aria-expanded=true]", /^Product1car1Taxi$/);
    await tab.click(row("Taxi"));
    const keys = { ArrowLeft: "car1", v: "Vehicle2", ArrowRight: "Vehicle2" };
    for (const [key, name] of Object.entries(keys)) {
      await tab.press(key);
      assert.equal(await focused(tab), name);
    }
    await tab.sees("#tree [aria-expanded=true]", /^Vehicle2airshipcar1/);
    await tab.press("ArrowDown");
    await tab.press("Enter");
    await tab.sees("#tree-facts h2", /^airship$/);

    await tab.press("End");
    await tab.press("Enter");
    await tab.click(`.cycles a[title="${T}Egg"]`);
    await tab.click(`.cycles [role=group] [role=group] a[title="${T}Hen"]`);
    await tab.sees(".cycles", /Egg1Hen1Egg↻ cycle/);

    await tab.click(row("Zeppelin"));
    await until("the language", () => tab.evaluate(() => Boolean(document.querySelector("#language [value=fi]"))));
    await tab.choose("#language", "fi");
    await tab.sees("#tree [aria-expanded=true]", /^Vehicle2car1.*zeppeliini$/);
  });

  story("shows many concepts a page at a time, also on a phone", treeLink({ of: "concepts" }), async (tab) => {
    await tab.resize(360, 740);
    await tab.sees("#tree [aria-expanded=true]", /^craftsschemeloosetop230/);
    await tab.click(`.row:has(> a[title="${T}top"]) .twisty`);
    await tab.sees("#tree .action", /^Show more \(30 left\)$/);
    await tab.click("#tree [role=group] .action .row");
    await tab.sees("#tree .row", /^c230$/);
    assert.equal(await focused(tab), "c201");
    assert.ok(await tab.evaluate(() => document.documentElement.scrollWidth <= innerWidth));

    await tab.click(row("c230"));
    await tab.sees("#resource h1", /^c230$/);
    await tab.evaluate(() => history.back());
    await tab.sees("#tree [aria-selected=true]", /^c230$/);
  });
});
