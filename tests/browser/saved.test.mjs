import assert from "node:assert/strict";
import { afterEach, it } from "node:test";
import { BEAM, ask, copyLink, inTab, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const { BEAM_PUBLIC_URL } = process.env;

const SH = "http://www.w3.org/ns/shacl#";
const TITLE = String.raw`<b class="planted"> \u0022 } "it's"`;
const QUERY = String.raw`SELECT ("a \\ \"b\" '''" AS ?x) {}`;

async function save(tab, title, button = "add") {
  await tab.click("#save");
  if (title) await tab.fill("dialog [name=title]", title);
  await tab.click(`dialog button[value=${button}]`);
}

suite("saved queries", () => {
  afterEach(() => update("DROP GRAPH <urn:beam:queries> ; DROP GRAPH <urn:test:examples>"));

  story("are saved as executables of SHACL, shared by a link, changed and deleted", "#/query", async (tab) => {
    await tab.fill("#source", QUERY);
    await tab.press("Ctrl+s");
    await tab.fill("dialog [name=title]", TITLE);
    await tab.press("Enter");
    assert.equal(await tab.sees("#saved-queries a"), TITLE);
    assert.equal(await tab.evaluate(() => document.querySelectorAll(".planted").length), 0);
    assert.ok(await ask(`GRAPH <urn:beam:queries> { ?q a <${SH}SPARQLExecutable>, <${SH}SPARQLSelectExecutable> ; <${SH}select> ?text }`));

    const link = await copyLink(tab);
    assert.match(link, /#\/query\?saved=urn%3Auuid%3A[\da-f-]{36}$/);
    await tab.fill("#source", "ASK {}");
    await tab.sees("#query-tabs [aria-selected=true]", /•$/);
    await save(tab, "Anything?", "replace");
    await tab.sees("#saved-queries", /^Anything\?$/);
    assert.equal(await ask(`GRAPH ?g { ?q <${SH}select> ?text }`), false);

    await inTab(async (other) => {
      await other.load(link);
      assert.equal(await other.sees("#result td"), "true");
      await other.click("#delete-saved");
      await other.sees("dialog[open]", /deleted for all users.*You can revert this/s);
      await other.click("dialog .danger");
      await other.misses("#saved");
      await other.load(link);
      await other.sees("#result .problem", /deleted/);
    });
    assert.equal(await ask("GRAPH <urn:beam:queries> { ?s ?p ?o }"), false);
  });

  story("do not overwrite the change of another user", "#/query", async (tab) => {
    await tab.fill("#source", "# Mine\nASK {}");
    await save(tab);
    await tab.sees("#saved-queries", /^Mine$/);
    await update(`WITH <urn:beam:queries> DELETE { ?q <${SH}ask> ?text } INSERT { ?q <${SH}ask> "ASK { ?s ?p ?o }" } WHERE { ?q <${SH}ask> ?text }`);

    await tab.fill("#source", "ASK { FILTER(false) }");
    await save(tab, undefined, "replace");
    await tab.sees("dialog .problem", /Somebody has changed/);
    await tab.click("dialog button[value=add]");
    await until("both queries", () => tab.texts("#saved-queries a"), (titles) => titles.length === 2);
    assert.ok(await ask(`GRAPH ?g { ?q <${SH}ask> "ASK { ?s ?p ?o }" }`));
  });

  story("of a publisher have their prefixes, and keep their translations", "#/query", async (tab) => {
    const prologue = `PREFIX sh: <${SH}> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>`;
    await update(`${prologue} INSERT DATA { GRAPH <urn:test:examples> {
      <urn:q> a sh:SPARQLSelectExecutable ; sh:select "SELECT (STR(zz:a) AS ?x)\\r\\n{}" ; sh:prefixes <urn:prefixes> ;
        rdfs:label "Eins"@de, "One"@en ; rdfs:comment "Anfang"@de, "The first"@en .
      <urn:prefixes> sh:declare [ sh:prefix "zz" ; sh:namespace "urn:zz:" ], [ sh:prefix "unused" ; sh:namespace "urn:unused:" ] } }`);
    await tab.load(`${BEAM}/?again#/query?saved=urn%3Aq`);
    assert.equal(await tab.sees("#result td"), "urn:zz:a");
    assert.equal(await tab.sees("#query-tabs [aria-selected=true]"), "One");

    await save(tab, "First", "replace");
    await tab.sees("#saved-queries a", /^First/);
    const words = '<urn:q> <rdfs:label> "Eins"@de, "First"@en ; <rdfs:comment> "Anfang"@de, "The first"@en';
    const inFull = (pattern) => `GRAPH ?g { ${pattern.replaceAll("<rdfs:", "<http://www.w3.org/2000/01/rdf-schema#")} }`;
    assert.ok(await ask(inFull(words)));
    assert.equal(await ask(inFull('<urn:q> <rdfs:label> "One"@en')), false);
  });

  story("never run an update that a link opens", "#/query", async (tab) => {
    await tab.fill("#source", "INSERT DATA { GRAPH <urn:test:examples> { <urn:s> <urn:p> 1 } }");
    await save(tab, "Insert");
    await tab.click("#saved-queries a");
    await tab.sees("#result", /does not run it/);
    assert.equal(await ask("GRAPH <urn:test:examples> { ?s ?p ?o }"), false);
  });

  it("are the examples of a public endpoint", { skip: !BEAM_PUBLIC_URL && "BEAM_PUBLIC_URL is not set" }, async () => {
    const example = (i) =>
      `<urn:example:${i}> a <${SH}SPARQLExecutable> ; <${SH}select> "SELECT (${i} AS ?n) {}" ;
        <http://www.w3.org/2000/01/rdf-schema#comment> "Number ${i}"@en, "Nummer ${i}"@de .`;
    await update(`INSERT DATA { GRAPH <urn:test:examples> { ${Array.from({ length: 12 }, (_, i) => example(i)).join(" ")} } }`);
    await until("the examples", () => ask("GRAPH <urn:test:examples> { ?s ?p ?o }", "recent"));
    await inTab(async (tab) => {
      await tab.load(`${BEAM_PUBLIC_URL}/#/query`);
      await tab.fill("#saved-filter", "number 11");
      await tab.sees("#saved", /^\s*Examples\s*Number 11\s*$/);
      await tab.click("#saved-queries a");
      assert.equal(await tab.sees("#result td"), "11");
      assert.deepEqual(await tab.texts("#general, #save, #delete-saved, #to-admin"), []);
    });
  });
});
