import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { COMPLETIONS, accept, ask, inTab, signIn, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const { BEAM_GUARDED_URL, BEAM_TOKEN } = process.env;

const PREFIX = "PREFIX m: <http://mints.example/>\n";
const mint = (i) => `m:mint${i} a m:Mint ; m:region m:r${i % 3} ; m:code "code ${i}"@en ; m:founded ${i % 2} .`;
const FACTS = `
  ${Array.from({ length: 900 }, (_, i) => mint(i)).join("\n")}
  m:mint0 m:p17 m:r0 . m:p17 <http://www.w3.org/2000/01/rdf-schema#label> "is the capital of" .
  m:mint899 <http://www.w3.org/2000/01/rdf-schema#label> "Zankle" .
  m:Coin <http://www.w3.org/2000/01/rdf-schema#label> "money"@en, "Münze"@de .
  m:r0 m:climate "mild" . m:r1 m:climate "hot" .
  ${Array.from({ length: 900 }, (_, i) => `m:coin${i} a m:Coin ; m:struckAt m:mint${i} .`).join("\n")}`;

/** Waits until the list has just these completions, each with its count. `¦` marks the caret. */
async function offers(tab, text, expected) {
  await tab.edit(...`${PREFIX}${text}`.split("¦"));
  await tab.press("Ctrl+ ");
  const read = () => tab.evaluate((selector) => [...document.querySelectorAll(selector)].map(({ children }) => [...children].map((part) => part.textContent).join(" ")), COMPLETIONS);
  const isRight = (found) => JSON.stringify(found) === JSON.stringify(expected);
  await until(`${expected} after ${text}`, read, isRight);
}

const inGraph = (pattern) => `SELECT * { GRAPH <urn:test:mints> { ${pattern} } }`;

suite("completion", () => {
  before(async () => {
    await update(`${PREFIX}INSERT DATA { GRAPH <urn:test:mints> { ${FACTS} } GRAPH <urn:test:own> { m:mint0 a m:Mint ; m:public 1 } }`);
    await until("the facts", () => ask("GRAPH <urn:test:mints> { ?s ?p ?o }", "recent"));
  });
  after(() => update("DROP GRAPH <urn:test:mints> ; DROP GRAPH <urn:test:own>"));

  story("offers the predicates that fit the patterns so far, with counts and by label", "#/query", async (tab) => {
    const ofCoins = ["m:struckAt 900", "rdf:type 900"];
    await offers(tab, inGraph("?c a m:Coin ; ¦"), ofCoins);
    await offers(tab, inGraph("?c ¦\n?c m:struckAt []"), ofCoins);
    await offers(tab, inGraph("?m m:region ?r . OPTIONAL { ?m m:none ?x } { ?m m:a 1 } UNION { ?m m:b 1 } ?r ¦"), ["m:climate 2"]);
    await offers(tab, inGraph("?c a m:Coin ; m:struckAt/m:region/¦"), ["m:climate 600"]);
    await offers(tab, inGraph("VALUES ?m { m:mint1 } ?m m:code|^¦"), ["m:struckAt 1"]);
    await offers(tab, inGraph("?m a m:Mint FILTER NOT EXISTS { ?m m:region [ ¦ ] }"), ["m:climate 2"]);
    await offers(tab, inGraph("?x ¦ m:r1"), ["m:region 300"]);
    await offers(tab, inGraph('?r m:climate "mild" . ?x ¦ ?r'), ["m:region 300", "m:p17 is the capital of 1"]);
    await offers(tab, inGraph("?m a m:Mint ; capit¦"), ["m:p17 is the capital of 1"]);
    await accept(tab, "Enter");
    assert.match(await tab.sees("#source"), /\?m a m:Mint ; m:p17 \} \}$/);
  });

  story("offers objects, also literals, and finds a rare one by its label or its text", "#/query", async (tab) => {
    await offers(tab, inGraph("?x m:struckAt ?m . ?x a ¦"), ["m:Coin money 900"]);
    await offers(tab, inGraph('?m m:region/m:climate "hot" ; m:region ¦'), ["m:r1 300"]);
    await offers(tab, inGraph("?m m:founded ¦"), ["0 450", "1 450"]);
    await offers(tab, inGraph("?m a m:Mint FILTER (?m = m:mint1) ?m m:region ¦"), ["m:r1 1"]);
    await offers(tab, inGraph("?x a münz¦"), ["m:Coin money 900"]);
    await tab.edit(`${PREFIX}SELECT * { GRAPH ?g { ?m m:code `, " } }");
    await tab.press("Ctrl+ ");
    await tab.sees("#editor completion-section", /^The first 50\./);
    await offers(tab, inGraph("?c m:struckAt zank¦"), ["m:mint899 Zankle 1"]);
    await offers(tab, inGraph('?m m:code "e 899¦'), ['"code 899"@en 1']);
    await accept(tab, "Tab");
    assert.match(await tab.sees("#source"), /m:code "code 899"@en \} \}$/);
  });

  story("opens by itself after a subject, and never sends SERVICE", "#/query", async (tab) => {
    await tab.edit(`${PREFIX}SELECT * { SERVICE <http://127.0.0.1:1/> { ?r ?p ?o } GRAPH ?g { ?r m:climate ?c . ?r`, " } }");
    await tab.type(" ");
    await tab.sees(COMPLETIONS, /^m:climate2$/);
    assert.ok(!tab.requests.some(({ url, postData }) => url.includes("sparql") && postData?.includes("SERVICE")));
  });

  story("shows a sample while counting takes long, and typing goes on", "#/query", async (tab) => {
    await tab.intercept("*at=recent*", ({ postData }) => (/AS \?count/.test(postData) && !/LIMIT 20000/.test(postData) ? "hold" : "pass"));
    await offers(tab, inGraph("?c a m:Coin ; ¦"), ["m:struckAt 900+", "rdf:type 900+"]);
    await tab.type("m:stru");
    await tab.sees("#source", /; m:stru \}/);
    await until("the list for the new text", () => tab.texts(COMPLETIONS), (found) => found.join() === "m:struckAt900+");
  });

  it("offers only what the token may read", { skip: !BEAM_GUARDED_URL && "BEAM_GUARDED_URL is not set" }, () =>
    inTab(async (tab) => {
      await signIn(tab, `${BEAM_GUARDED_URL}/#/query`, BEAM_TOKEN);
      await offers(tab, "SELECT * { GRAPH ?g { ?m a m:Mint ; ¦ } }", ["m:public 1", "rdf:type 1"]);
    }),
  );
});
