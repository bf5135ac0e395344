import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { gzipSync } from "node:zlib";
import { BEAM, COMPLETIONS, ask, browse, inTab, overlappingTexts, run, story, suite, update } from "./beam.mjs";
import { Files } from "./files.mjs";
import { until } from "./tab.mjs";

/** A second gateway, and its token, which may read and write only the graph `urn:test:own`. */
const { BEAM_GUARDED_URL, BEAM_TOKEN } = process.env;

const GRAPH = "urn:test:thesaurus";
const TERMS = "http://thesaurus.example/terms/";
const PREFIXES = `PREFIX t: <${TERMS}>
PREFIX skos: <http://www.w3.org/2004/02/skos/core#>
PREFIX xl: <http://www.w3.org/2008/05/skos-xl#>
`;
const ODD_LABEL = String.raw`a "b" \u0022) (c++ [d] }`;
const THESAURUS = `
  t:p1 a t:c1 ; skos:prefLabel "writing"@en, "kirjoitus"@fi ; skos:altLabel "café script İzmir Việt Γάτες Łódź Straße"@en ;
    <http://www.w3.org/2000/01/rdf-schema#label> "not preferred"@en ; skos:narrower t:p2, t:p3, t:p4, t:p5 .
  t:p2 a t:c1 ; xl:prefLabel [ xl:literalForm "runes"@en-GB ], [ xl:literalForm "riimut"@fi ] .
  t:p3 <http://purl.org/dc/terms/title> "Keilschrift"@de .
  t:p4 <https://schema.org/name> "${ODD_LABEL.replaceAll("\\", "\\\\").replaceAll('"', '\\"')}" .
  t:c1 <http://xmlns.com/foaf/0.1/name> "topic" .
  ${Array.from({ length: 30 }, (_, i) => `t:p${100 + i} t:r1 t:p1 ; skos:prefLabel "a rather long name ${i}" .`).join("\n")}
  t:r1 skos:prefLabel "is written in"@en .`;

const ENDLESS = "SELECT * { ?a ?b ?c . ?d ?e ?f . ?g ?h ?i }";

suite("the workbench", () => {
  before(async () => {
    await update(`${PREFIXES}INSERT DATA { GRAPH <${GRAPH}> { ${THESAURUS} } }`);
    await until("the thesaurus", () => ask(`GRAPH <${GRAPH}> { ?s ?p ?o }`, "recent"));
  });
  after(() => update(`DROP GRAPH <${GRAPH}> ; DROP GRAPH <urn:test:upload> ; DROP GRAPH <urn:test:own>`));

  story("counts graphs, classes and predicates, and shows labels in the chosen language", "", async (tab) => {
    await tab.sees("#data-summary", /the default graph and 1 named graph/);
    await tab.sees("#graphs tr", /^urn:test:thesaurus78Download$/);
    await tab.sees("#classes tr", /^topic .*c12$/);
    await tab.fill("#predicates input", "written");
    await tab.sees("#predicates tbody", /^is written in .*r130$/);

    await tab.evaluate((hash) => (location.hash = hash), browse(`${TERMS}p1`));
    await tab.sees("#resource h1", /^writing$/);
    const names = await tab.texts(".facts dd a");
    for (const name of ["topic", "runes", "Keilschrift", ODD_LABEL, "p5"]) assert.ok(names.includes(name), name);
    await tab.sees(".edge text", /^is written in$/);
    await tab.click(".graph .more");
    await tab.sees(".vertex text", /name 9$/);
    assert.deepEqual(await tab.evaluate(overlappingTexts), []);

    await until("the language", () => tab.evaluate(() => Boolean(document.querySelector("#language [value=fi]"))));
    await tab.choose("#language", "fi");
    await tab.sees("#resource h1", /^kirjoitus$/);
    await tab.sees(".vertex text", /^riimut$/);
    await tab.click('nav a[href="#/query"]');
    await run(tab, `${PREFIXES}SELECT ?topic (1 AS ?n) { GRAPH ?g { ?topic a t:c1 } } ORDER BY ?topic`);
    await tab.sees("#result td", /^riimut t:p2$/);
    await tab.click("#tab-chart");
    await tab.sees(".bars", /^kirjoitus1riimut1$/);
    await tab.fill("#source", `${PREFIXES}ASK { t:riim`);
    await tab.sees(COMPLETIONS, /^t:p2riimut/);
  });

  story("finds resources by any label, whatever characters the words have", "", async (tab) => {
    for (const [words, found] of Object.entries({
      "SCRIPT cafe İzmir izmir viet": /^writing.*café script/,
      "γατες lodz STRASSE": /^writing/,
      riimut: /^runes/,
    })) {
      await tab.fill("#search", words);
      await tab.sees("#hits li", found);
    }
    await tab.press("ArrowDown");
    await tab.press("Enter");
    await tab.sees("#resource h1", /^runes$/);
    await tab.fill("#search", ODD_LABEL);
    await tab.press("Enter");
    await tab.sees(".found a");
    assert.deepEqual(await tab.texts(".found a"), [ODD_LABEL]);
    await tab.fill("#search", ".*");
    await tab.sees("#hits", /No label/);
  });

  story("uploads with the options of a load, and lists what they have done", "", (tab) =>
    Files.of(tab, async (files) => {
      await files.drop("odd.ttl", "<s> <p> <a|b> .\n<i>oops</i> .");
      await tab.fill("#upload [name=graph]", "urn:test:odd");
      await tab.click("#upload-reading summary");
      await tab.fill("#upload-base", "http://odd.example/");
      await tab.choose("#upload-odd-terms", "repair");
      await tab.click("#upload [name=skip-invalid]");
      await tab.click("#upload-send");
      await tab.sees(".findings li", /odd\.ttl:1:.*<http:\/\/odd\.example\/a%7Cb>/);
      await tab.sees(".findings li", /odd\.ttl:2:/);
      assert.equal(await ask("GRAPH <urn:test:odd> { <http://odd.example/s> ?p <http://odd.example/a%7Cb> }"), true);
      await update("DROP GRAPH <urn:test:odd>");
    }),
  );

  story("uploads a dropped file, keeps its prefixes, and asks before it destroys a graph", "", (tab) =>
    Files.of(tab, async (files) => {
      const has = (value) => ask(`GRAPH <urn:test:upload> { ?s ?p ${value} }`);
      const turtle = (value) => `@prefix up: <http://upload.example/a/> . up:s <http://upload.example/b/p> ${value} .`;
      await files.drop("bad.ttl", "<urn:s> <urn:p> .");
      await tab.fill("#upload [name=graph]", "urn:test:upload");
      await tab.click("#upload-send");
      await tab.sees("#upload .problem", /bad\.ttl/);
      await tab.click("#upload-cancel");
      await files.drop("first.ttl.gz", gzipSync(turtle(1)));
      await tab.click("#upload-send");
      await tab.sees("#toast", /^1 fact uploaded$/);
      await tab.sees("#graphs tr", /^urn:test:upload1/);

      await files.drop("second.ttl", turtle(2));
      await tab.click("[name=replace]");
      await tab.click("#upload-send");
      await tab.sees(".question", /urn:test:upload1 fact/);
      await tab.press("Enter");
      await tab.click("#upload-send:enabled");
      await tab.sees(".question");
      assert.equal(await has(1), true);
      await tab.click(".question .danger");
      await tab.misses("#upload");
      assert.deepEqual([await has(1), await has(2)], [false, true]);

      await tab.click('nav a[href="#/query"]');
      await run(tab, "SELECT ?o { GRAPH ?g { up:s ?p ?o } }");
      assert.equal(await tab.sees("#result td"), "2");
      await run(tab, "ASK { ?s b:p ?o }");
      await tab.sees("#result .problem", /b:/);

      await tab.fill("#source", "INSERT DATA { <urn:s> <urn:p> 3 } ; drop graph <urn:test:upload>");
      await tab.click("#run");
      await tab.sees(".question", /urn:test:upload1 fact/);
      await tab.press("Escape");
      await tab.sees("#result[aria-busy=false]");
      assert.deepEqual([await has(2), await ask("<urn:s> <urn:p> 3")], [true, false]);
      await tab.fill("#source", "DELETE WHERE { GRAPH <urn:test:upload> { ?s ?p ?o } }");
      await tab.click("#run");
      await tab.click(".question .danger");
      await tab.sees("#result", /1 fact deleted/);
      await run(tab, "DROP GRAPH <urn:test:upload>");
      await tab.sees("#summary", /Committed/);
    }),
  );

  story("saves formulas as text, and saves nothing of a result that is cancelled", "#/query", (tab) =>
    Files.of(tab, async (files) => {
      await run(tab, 'SELECT * { VALUES ?x { "=1+1" "@SUM(1,1)" -5 } }');
      await tab.click("#download");
      await tab.click("[value=csv]");
      assert.equal(await files.read("result.csv"), "\uFEFFx\r\n'=1+1\r\n\"'@SUM(1,1)\"\r\n-5\r\n");

      await run(tab, ENDLESS);
      await tab.click("#download");
      await tab.click("[value=csv]");
      await tab.sees("#downloads .card", /[kM]BCancel/);
      await tab.click('nav a[href="#/running"]');
      assert.equal(await tab.sees("#running pre"), ENDLESS);
      await tab.click("#running td button");
      await tab.sees("#downloads .problem", /Incomplete/);
      await tab.sees("#running-none");
      assert.deepEqual(files.saved, []);
    }),
  );

  story("shows a plan as a tree, and the questions of the demo", "#/query", async (tab) => {
    await tab.click("#questions a");
    await tab.sees("#result td", /^Vienna/);
    await tab.click("#explain");
    await tab.sees(".plan", /has not run/);
    await tab.click("[name=measure]");
    await tab.sees('.plan tr[aria-level="1"]', /^result.*9[\d.]+ m?s$/s);
    await tab.sees('.plan tr:not([aria-level="1"])', /world:Germany \(Germany\) world:borders/);
  });

  story("offers the recent version while the latest cannot be read", "#/query", async (tab) => {
    await tab.intercept("*at=latest*", ({ url }) => (url.includes("timeout") ? 503 : "hold"));
    await tab.click("#run");
    await tab.click("#advice [name=recent]");
    await tab.sees("#result td");
    assert.equal(await tab.sees("#at"), "recent");
  });

  it("serves a token that has one graph", { skip: !BEAM_GUARDED_URL && "BEAM_GUARDED_URL is not set" }, () =>
    inTab((tab) =>
      Files.of(tab, async (files) => {
        const fact = '<urn:test:s> <urn:test:p> "own" .\n';
        await tab.load(`${BEAM_GUARDED_URL}/`);
        await tab.fill("#token", BEAM_TOKEN);
        await tab.press("Enter");
        await tab.sees("#about", /^own \(writer\)$/);
        await tab.sees("#invitation", /are empty/);
        await files.drop("own.nt", fact);
        await tab.click("#upload-send");
        await tab.sees("#data-title", /^1 fact$/);
        await tab.click("#graphs td button");
        await tab.click("button[value=nt]");
        assert.equal(await files.read("urn-test-own.nt"), fact);

        await tab.click('nav a[href="#/query"]');
        await tab.click("#run");
        await tab.sees("#advice", /may not read the default graph.* 1 fact is in 1 named graph\.Query all graphs$/);
        await tab.click("#advice [name=union]");
        await tab.sees("#summary", /^1 row/);
        await tab.click('nav a[href="#/cluster"]');
        await tab.sees("#health", /^Not permitted$/);
        await tab.click("#sign-out");
        await tab.sees("#sign-in");
        assert.deepEqual(tab.errors, []);
        assert.ok(tab.requests.every(({ url }) => !url.includes(BEAM_TOKEN) && !url.startsWith(`${BEAM}/`)));
      }),
    ),
  );
});
