import assert from "node:assert/strict";
import { BEAM, COMPLETIONS, PREFIX, WORLD, accept, ask, copyLink, run, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const UNTIDY = `prefix : <urn:x:> # the data
select ?s (group_concat(?n;separator=";") as ?all) where{?s a :T;:p/:q* ?n,"a . b"@en, 1.e5. # why

optional{?s :r [ :a -1;:b ?x ] filter(?x<=2&&?x!=1)}{?s :u ?v}union{?s :w <<( ?a :b ?c )>> {| :k 1 |}}
values(?a ?b){(1 2)(UNDEF "x"^^:t)}values ?z{:a :b}}group by ?s order by desc(?s) limit 5`;
const TIDY = `PREFIX : <urn:x:> # the data
SELECT ?s (GROUP_CONCAT(?n;SEPARATOR=";") AS ?all)
WHERE {
  ?s a :T ;
    :p/:q* ?n, "a . b"@en, 1.e5 . # why

  OPTIONAL {
    ?s :r [ :a -1;:b ?x ]
    FILTER(?x<=2&&?x!=1)
  }
  {
    ?s :u ?v
  } UNION {
    ?s :w <<( ?a :b ?c )>> {| :k 1 |}
  }
  VALUES(?a ?b) {
    (1 2)
    (UNDEF "x"^^:t)
  }
  VALUES ?z{:a :b}
}
GROUP BY ?s
ORDER BY DESC(?s)
LIMIT 5`;

suite("the editor", () => {
  story("highlights, and marks an error at its place while typing", "#/query", async (tab) => {
    await tab.fill("#source", 'SELECT * { # WHERE\n  ?s rdfs:label "😀😀😀😀 #" ) ?o }');
    assert.deepEqual(await tab.texts("#source .keyword"), ["SELECT"]);
    assert.deepEqual(await tab.texts("#source .comment"), ["# WHERE"]);
    assert.deepEqual(await tab.texts("#source .string"), ['"😀😀😀😀 #"']);
    await tab.sees("#syntax", /^Line 2, column 26/);
    assert.deepEqual(await tab.texts(".cm-lintRange-error"), [")"]);
    await tab.press("Ctrl+Enter");
    await tab.sees("#result .problem", /\^/);
    await tab.sees("#source", /^PREFIX rdfs:/);
    await tab.sees("#syntax", /^Line 3/);
    await tab.fill("#source", "ASK {}");
    await tab.misses(".cm-lintRange-error");
  });

  story("completes prefixes and predicates of the data, and declares them", "#/query", async (tab) => {
    await tab.fill("#source", "PREFIX xs");
    await accept(tab, "Tab");
    assert.equal(await tab.sees("#source"), "PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>");
    await tab.press("Ctrl+z");
    assert.equal(await tab.sees("#source"), "PREFIX xs");

    await tab.fill("#source", "SELECT * { ?river flowsT");
    await tab.sees(COMPLETIONS, /^world:flowsThrough/);
    await accept(tab, "Enter");
    await tab.type(" ?country }");
    assert.equal(
      await tab.sees("#source"),
      `PREFIX world: <${WORLD}>\nSELECT * { ?river world:flowsThrough ?country }`,
    );

    await tab.fill("#source", "ASK { world:Germa");
    await tab.sees(COMPLETIONS, /^world:GermanyGermanyresource$/);

    await tab.fill("#source", `${PREFIX}ASK { ?s :capi`);
    await tab.sees(COMPLETIONS, /^:capital/);
    await tab.click(COMPLETIONS);
    assert.equal(await tab.sees("#source"), `${PREFIX}ASK { ?s :capital`);
  });

  story("comments lines, and formats without changing a token", "#/query", async (tab) => {
    await tab.fill("#source", "ASK {}");
    await tab.press("Ctrl+/");
    assert.equal(await tab.sees("#source"), "# ASK {}");
    await tab.press("Ctrl+/");
    assert.equal(await tab.sees("#source"), "ASK {}");

    await tab.resize(1400, 2000);
    await tab.evaluate(() => (document.getElementById("editor").style.height = "60rem"));
    await tab.fill("#source", UNTIDY);
    await tab.click("#format");
    await until("the tidy text", () => tab.texts("#source"), ([text]) => text === TIDY);
    await tab.click("#source");
    await tab.press("Alt+Shift+F");
    assert.equal(await tab.sees("#source"), TIDY);

    await tab.fill("#source", 'ASK { ?s ?p "open }');
    await tab.click("#format");
    await tab.sees("#toast", /quotes/);
  });

  story("keeps a text, its history and its result in each tab", "#/query", async (tab) => {
    await run(tab, '# First\nSELECT ("one" AS ?x) {}');
    await tab.click("#new-tab");
    await run(tab, 'SELECT ("two" AS ?x) {}');
    await tab.fill("#source", "ASK { a draft }");
    assert.deepEqual(await tab.texts("#query-tabs [role=tab]"), ["First", "Query 2"]);

    await tab.click("#query-tabs [role=tab]");
    assert.equal(await tab.sees("#result td"), "one");
    await tab.press("Ctrl+z");
    await tab.sees("#source", /^SELECT \?subject/);
    await tab.click("#query-tabs > :last-child [role=tab]");
    assert.equal(await tab.sees("#result td"), "two");

    // A link does not replace a draft.
    await tab.click("#examples li:nth-child(2) a");
    await tab.sees("#result th", /class/);
    await tab.load(`${BEAM}/#/query`);
    await tab.sees("#source", /GROUP BY/);
    await tab.evaluate(() => document.querySelector("#query-tabs [aria-selected=true]").focus());
    await tab.press("ArrowLeft");
    assert.equal(await tab.sees("#source"), "ASK { a draft }");
    await tab.press("Delete");
    assert.equal((await tab.texts("#query-tabs [role=tab]")).length, 2);
    await tab.sees("#recent-queries li:first-child", /a draft/);
  });

  story("reads with a greatest age, which a link keeps", "#/query", async (tab) => {
    await tab.choose("#at", "bounded");
    await tab.fill("#max-age", "soon");
    await tab.fill("#source", 'SELECT ("fresh" AS ?x) {}');
    await tab.click("#run");
    await tab.sees(".problem", /max-age.*such as 500ms/);

    await tab.fill("#max-age", "2s");
    await tab.load(await copyLink(tab));
    assert.equal(await tab.sees("#result td"), "fresh");
    assert.deepEqual([await tab.sees("#at"), await tab.sees("#max-age")], ["bounded", "2s"]);
  });

  story("shares a query by a link, and keeps the recent ones", "#/query", async (tab) => {
    await run(tab, 'SELECT ("earlier" AS ?x) {}');
    await tab.choose("#at", "recent");
    await tab.fill("#source", 'SELECT ("a+b & 100% #ü" AS ?x) {}');
    await tab.load(await copyLink(tab));
    assert.equal(await tab.sees("#result td"), "a+b & 100% #ü");
    assert.equal(await tab.sees("#at"), "recent");
    await tab.sees("#questions a");
    await tab.click("#recent-queries li:nth-child(2) a");
    await tab.sees("#result td", /earlier/);
    await tab.click("#clear-recent");
    await tab.misses("#recent-queries a");
  });

  const fact = "<urn:test:link> <urn:test:ran> true";
  const link = `#/query?${new URLSearchParams({ q: `# SELECT\nPREFIX ask: <urn:ask#>\ninsert data { ${fact} }` })}`;
  story("runs the update of a link only when the user does", link, async (tab) => {
    await tab.sees("#result", /does not run it/);
    assert.ok(!tab.requests.some(({ url }) => url === `${BEAM}/sparql`));
    assert.equal(await ask(fact), false);
    try {
      await tab.click("#run");
      await tab.sees("#summary", /Committed.*version \d+\.\d+/);
      assert.equal(await ask(fact), true);
    } finally {
      await update(`DELETE DATA { ${fact} }`);
    }
  });

  story("cancels a query", "#/query", async (tab) => {
    await tab.intercept("*at=latest*", ({ postData }) => (postData.includes("LIMIT") ? "hold" : "pass"));
    await tab.click("#run");
    await tab.sees("#cancel");
    await tab.press("Escape");
    await tab.sees("#summary", /Cancelled/);
    await run(tab, "ASK {}");
    assert.equal(await tab.sees("#result td"), "true");
  });

  story("works by keyboard alone", "#/query", async (tab) => {
    await tab.tabTo("#run");
    await tab.press("Enter");
    await tab.sees("#result td");
    await tab.tabTo("#tab-table");
    for (let i = 0; i < 3; i++) await tab.press("ArrowRight");
    await tab.sees(".vertex");
    await tab.tabTo(".vertex circle");
    await tab.press("Enter");
    await tab.sees(".expanded circle:focus");
    await tab.tabTo(".vertex a");
    await tab.press("Enter");
    await tab.sees("#resource h1");
  });
});
