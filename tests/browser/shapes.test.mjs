import { after, before } from "node:test";
import { run, story, suite, update } from "./beam.mjs";

const SHAPES = "GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph>";
const PREFIXES = "PREFIX sh: <http://www.w3.org/ns/shacl#> PREFIX t: <urn:test:>\n";
const DOGS = "t:rex a t:Dog . t:Dog <http://www.w3.org/2000/01/rdf-schema#subClassOf> t:Animal";
const named = (target) => `t:shape sh:targetClass ${target} ; sh:path t:name ; sh:minCount 1 .`;

suite("shapes and inference", () => {
  before(() => update(`${PREFIXES}INSERT DATA { GRAPH t:zoo { ${DOGS} } ${SHAPES} { ${named("t:Cat")} } }`));
  after(() => update(`DROP ${SHAPES} ; DROP GRAPH <urn:test:zoo>`));

  story("infers with the switch, and shows why a write is refused", "#/query", async (tab) => {
    const animals = `${PREFIXES}SELECT * { GRAPH t:zoo { ?x a t:Animal } }`;
    await run(tab, animals);
    await tab.sees("#summary", /^0 rows/);
    await tab.click("#infer");
    await run(tab, animals);
    await tab.sees("#summary", /^1 row/);
    await run(tab, `${PREFIXES}INSERT DATA { t:tom a t:Cat }`);
    await tab.sees("#query td a[href*='tom']");
    await tab.sees("#query td", /at least 1/);
  });

  story("validates against a file", "", async (tab) => {
    await tab.sees("#data-summary", /graph/);
    await tab.click("#validate");
    await tab.attach("#shapes", "shapes.ttl", PREFIXES + named("t:Animal"));
    await tab.click("dialog[open] .primary");
    await tab.sees("#validation", /does not conform: 1 result/);
    await tab.sees("#validation td a[href*='rex']");
  });
});
