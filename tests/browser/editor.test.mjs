import assert from "node:assert/strict";
import { BEAM, PREFIX, WORLD, ask, run, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

async function copyLink(tab) {
  await tab.click("#share");
  await tab.sees("#toast", /copied/);
  return tab.evaluate(() => navigator.clipboard.readText());
}

suite("the editor", () => {
  story("highlights, and marks an error at its place while typing", "#/query", async (tab) => {
    await tab.fill("#source", 'SELECT * { # WHERE\n  ?s rdfs:label "😀😀😀😀 #" ) ?o }');
    assert.deepEqual(await tab.texts("#highlighted .keyword"), ["SELECT"]);
    assert.deepEqual(await tab.texts("#highlighted .comment"), ["# WHERE"]);
    assert.deepEqual(await tab.texts("#highlighted .string"), ['"😀😀😀😀 #"']);
    await tab.sees("#syntax", /^Line 2, column 26/);
    assert.deepEqual(await tab.texts("#highlighted mark"), [")"]);
    await tab.press("Ctrl+Enter");
    await tab.sees("#result .problem", /\^/);
    await tab.sees("#source", /^PREFIX rdfs:/);
    await tab.sees("#syntax", /^Line 3/);
    await tab.fill("#source", "ASK {}");
    await tab.misses("#highlighted mark");
  });

  story("completes prefixes and predicates of the data, and declares them", "#/query", async (tab) => {
    await tab.fill("#source", "PREFIX xs");
    await tab.press("Tab");
    assert.equal(await tab.sees("#source"), "PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>");
    await tab.press("Ctrl+z");
    assert.equal(await tab.sees("#source"), "PREFIX xs");

    await tab.fill("#source", "SELECT * { ?river flowsT");
    await until("the sample of predicates", async () => {
      await tab.press("Ctrl+ ");
      return (await tab.texts("#suggestions code")).includes("world:flowsThrough");
    });
    await tab.press("Enter");
    await tab.type(" ?country }");
    assert.equal(
      await tab.sees("#source"),
      `PREFIX world: <${WORLD}>\nSELECT * { ?river world:flowsThrough ?country }`,
    );

    await tab.fill("#source", "ASK { ?c a world:");
    await tab.sees("#suggestions li:first-child", /class$/);
    await tab.fill("#source", "ASK { world:Germa");
    await tab.sees("#suggestions li", /^world:GermanyGermanyresource$/);

    await tab.fill("#source", `${PREFIX}ASK { ?s :capi`);
    await tab.click("#suggestions li");
    assert.equal(await tab.sees("#source"), `${PREFIX}ASK { ?s :capital`);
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
    const tabTo = (selector) =>
      until(`the focus on ${selector}`, async () => {
        await tab.press("Tab");
        return (await tab.texts(`${selector}:focus-visible`)).length;
      });
    await tabTo("#run");
    await tab.press("Enter");
    await tab.sees("#result td");
    await tabTo("#tab-table");
    for (let i = 0; i < 3; i++) await tab.press("ArrowRight");
    await tab.sees(".vertex");
    await tabTo(".vertex circle");
    await tab.press("Enter");
    await tab.sees(".expanded circle:focus");
    await tabTo(".vertex a");
    await tab.press("Enter");
    await tab.sees("#resource h1");
  });
});
