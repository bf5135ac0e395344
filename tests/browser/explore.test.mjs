import assert from "node:assert/strict";
import { after, before } from "node:test";
import { ask, browse, overlappingTexts, run, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const M = "http://mints.example/";
const PREFIXES = `PREFIX m: <${M}>
PREFIX wgs: <http://www.w3.org/2003/01/geo/wgs84_pos#>
PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
PREFIX owl: <http://www.w3.org/2002/07/owl#>
`;
const GRAPH = "GRAPH <urn:test:mints>";
const each = (count, text) => Array.from({ length: count }, (_, i) => text(i)).join("\n");
const FACTS = `
  ${each(2580, (i) => `m:mint${i} a m:Mint ; m:region m:region${i % 2}, m:world .`)}
  ${each(645, (i) => `m:mint${i} wgs:location <${M}mint${i}#this> . <${M}mint${i}#this> wgs:lat ${30 + i / 100} ; wgs:long "${i / 10}" .`)}
  m:region0 a m:Region . m:region1 a m:Region . m:coin a m:Coin ; m:struckAt m:mint0 ; m:kind m:Mint .
  m:mint0 m:sameAs <http://other.example/id/>, <${M}place/06c62> .
  m:museum <https://schema.org/geo> [ <https://schema.org/latitude> "48,2" ; <https://schema.org/longitude> "16,37" ] .
  ${each(300, (i) => `m:C${i} rdfs:label "a class with a long name ${i}" ; rdfs:subClassOf m:C${i >> 3}, [ owl:onProperty m:p${i} ; owl:someValuesFrom m:C${(7 * i) % 40} ] .`)}`;

suite("exploring", () => {
  before(async () => {
    await update(`${PREFIXES}INSERT DATA { ${GRAPH} { ${FACTS} } }`);
    await until("the facts", () => ask(`${GRAPH} { ?s ?p ?o }`, "recent"));
  });
  after(() => update(`DROP ${GRAPH}`));

  story("a class has its true count, and the properties that its instances use", browse(`${M}Mint`), async (tab) => {
    assert.equal(await tab.sees("#instances"), "2,580 instances");
    await tab.sees("#used-properties tr", /^region.*2,580100%$/);
    await tab.sees("#used-properties tr", /location.*64525%$/);
    await tab.sees("#referring-properties tr", /^struckAt.*1<1%$/);

    await tab.sees("#resource h2", /^Referenced by \(50[01] of 2,581\)$/);
    await tab.sees(".facts .unread", /^Open all 2,580 as a query$/);
    await tab.sees(".facts dd", /^coin/);
    const more = Number((await tab.sees(".graph .more")).replace(/\D/g, ""));
    assert.equal(more + (await tab.texts(".vertex text")).filter((name) => /^mint\d/.test(name)).length, 2580);
    await tab.click("#instances");
    await tab.sees("#summary", /^2,580 rows/);
  });

  story("a count that cannot be completed says so", "#/data", async (tab) => {
    await tab.intercept("*at=recent*", ({ postData }) => (postData.includes("GROUP BY ?predicate") ? 503 : "pass"));
    await tab.evaluate((hash) => (location.hash = hash), browse(`${M}Mint`));
    await tab.sees("#instances", /^At least (499|500) instances$/);
    await tab.sees(".graph .more", /^\d+\+ more$/);
    await tab.sees(".facts .unread", /^There may be more/);
  });

  story("short names keep the parent or the host", browse(`${M}mint0`), async (tab) => {
    await tab.sees(".vertex text", /^mint0#this$/);
    await tab.sees(".vertex text", /^other\.example\/id$/);
    await tab.sees(".vertex text", /^place\/06c62$/);
  });

  story("one picture shows the classes and their links, however many there are", "#/data", async (tab) => {
    await tab.sees("#schema .vertex", /Mint2\.58K instances$/);
    await tab.sees("#schema .edge text", /^region · 2\.58K$/);
    assert.deepEqual(await tab.evaluate(overlappingTexts), []);
    await tab.fill("#schema input", "coin");
    await tab.click("#schema .matches button");
    await tab.sees("#schema .edge text", /^struckAt · 1$/);

    await tab.choose("#schema select", "declared");
    await tab.sees("#schema [role=status]", /^This shows 10 of 300 classes, and \d+ of 600 links\./);
    assert.deepEqual(await tab.evaluate(overlappingTexts), []);
    await tab.fill("#schema input", "name 299");
    await tab.click("#schema .matches button");
    await tab.sees("#schema .expanded", /name 299/);
    await tab.sees("#schema .edge text", /^p299$/);
    await tab.tabTo("#schema .vertex:not(.expanded) circle");
    await tab.press("Enter");
    await tab.sees("#schema .expanded", /name (?!299)/);

    await tab.resize(390, 800);
    await tab.sees("#schema [role=status]", /^This shows 5 of 300 classes/);
    assert.deepEqual(await tab.evaluate(overlappingTexts), []);
    assert.equal(await tab.evaluate(() => document.documentElement.scrollWidth > innerWidth), false);
  });

  story("latitudes and longitudes are drawn: by their names, by their predicates, and as facts", "#/query", async (tab) => {
    const draws = async (query, account) => {
      await run(tab, PREFIXES + query);
      await tab.click("#tab-map");
      await tab.sees("#panel [role=status], #panel .empty", account);
    };
    await draws(`SELECT ?a ?b { ${GRAPH} { ?m wgs:location [ wgs:lat ?a ; wgs:long ?b ] } }`, /^645 geometries\.$/);
    await draws(`CONSTRUCT { ?s ?p ?o } { ${GRAPH} { ?s wgs:lat [] ; ?p ?o } }`, /^645 geometries\.$/);
    const rows = '(48.2 16.4 1 2) (95 0 1 2) ("north" 3 1 2)';
    await draws(`SELECT * { VALUES (?birthLat ?birthLng ?latitude ?longitude) { ${rows} } }`, /^2 geometries\. Not drawn: 2 invalid\.$/);
    await draws("SELECT * { VALUES (?plate ?along) { (1 2) } }", /^There are no geometries/);

    for (const name of ["mint7", "mint7#this", "museum"]) {
      await tab.load(await tab.evaluate((hash) => new URL(hash, location.href).href, browse(M + name)));
      await tab.sees("#resource .map [role=status]", /^1 geometry\.$/);
    }
  });
});
