import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before, it } from "node:test";
import { BEAM, inTab, run, signIn, story, suite } from "./beam.mjs";
import { Files } from "./files.mjs";

/** `BEAM_FILES_URL` is a free address, from which the cluster may load. A backup runs if it is set. */
const { BEAM_GUARDED_URL, BEAM_TOKEN, BEAM_FILES_URL } = process.env;

const ADMIN = "?database=office#/admin";
const MARKUP = "<img class='planted' src='x'>";

async function send(method, path, body = undefined) {
  const response = await fetch(`${BEAM}/db/${path}`, { method, body, headers: { "Content-Type": "text/turtle" } });
  return response.ok ? response.text() : Promise.reject(new Error(await response.text()));
}

const settings = async () => JSON.parse(await send("GET", "office/api/settings"));
const act = (tab, name) => tab.click(`#admin button[aria-label="${name}"]`);

/** Fills the fields of the open dialog, and submits it by keyboard. */
async function submit(tab, fields) {
  for (const [name, text] of Object.entries(fields)) await tab.fill(`dialog[open] [name=${name}]`, text);
  await tab.press("Enter");
}

/** A destructive action says what it does and how to undo it, and Enter does not confirm it. */
async function confirm(tab, name, words) {
  await act(tab, name);
  await tab.sees("dialog[open]", words);
  await tab.press("Enter");
  await tab.misses("dialog[open]");
  await act(tab, name);
  await tab.click("dialog[open] .danger");
  await tab.misses("dialog[open]");
}

suite("the admin page", () => {
  before(async () => {
    await send("POST", "$/datasets?dbName=office");
    await send("POST", "office/store?default", '@prefix t: <urn:test:> . t:rex a t:Dog ; t:says "woof" . t:tom a t:Dog .');
  });
  after(() => send("DELETE", "$/datasets/office"));

  story("creates a database with a quota, copies it, drops it and brings it back", ADMIN, async (tab) => {
    await tab.sees("#databases tr", /^office[\d.]+ K?i?Bnone/);
    await tab.click("#create-database");
    await submit(tab, { name: "office" });
    await tab.sees("dialog .problem", /exists/);
    await submit(tab, { name: "tenant", quota: "20GiB" });
    await tab.sees("#databases tr", /^tenant.*20 GiB <1%/);
    await act(tab, "Quota tenant");
    await submit(tab, { quota: "1B" });
    await tab.sees("#databases tr", /^tenant.*1 B full/);
    await confirm(tab, "Drop tenant", /deletes all its facts.*choose Bring back/s);

    await act(tab, "Copy office");
    await submit(tab, { name: "staging" });
    await tab.misses("dialog[open]");
    await confirm(tab, "Drop staging", /deletes all its facts/);
    await tab.click('#databases button[aria-label^="Bring back staging"]');
    await submit(tab, { name: "staging" });
    await tab.misses("dialog[open]");
    await tab.sees("#databases a", /^staging$/);
    assert.match(await send("GET", "staging/store?default"), /woof/);
    await send("DELETE", "$/datasets/staging");
  });

  story("changes settings and prefixes, whose texts stay text", ADMIN, async (tab) => {
    await act(tab, "Change title");
    await submit(tab, { value: MARKUP });
    await tab.sees("#databases small", /<img class=/);
    await act(tab, "Change inference");
    await tab.sees("dialog[open]", /set it back to none/);
    await tab.choose("dialog[open] select", "rdfs");
    await tab.click("dialog[open] .primary");
    await tab.sees("#settings tr", /^inference.*rdfsChange$/);
    await act(tab, "Change ontology-graphs");
    await submit(tab, { value: "t:ontology" });
    await tab.sees("#settings tr", /urn:test:ontology/);
    assert.deepEqual([(await settings()).inference, (await settings()).values.title], ["rdfs", MARKUP]);
    assert.equal(await tab.evaluate(() => document.querySelectorAll(".planted").length), 0);

    await tab.click("#add-prefix");
    await submit(tab, { name: "geo", namespace: "not an IRI" });
    await tab.sees("dialog .problem");
    await submit(tab, { namespace: "http://www.w3.org/2003/01/geo/wgs84_pos#" });
    await tab.sees("#prefixes tr", /^geo:http/);
    await tab.click('nav a[href="#/query"]');
    await tab.fill("#source", 'ASK { ?s ?p "POINT(1 2)"^^geo:wktLiteral }');
    await tab.sees("#syntax.warning", /geo: stands for <[^>]*wgs84_pos#>.*PREFIX geo: <[^>]*geosparql#>/);

    await tab.click("#to-admin");
    await confirm(tab, "Remove geo:", /add it again with the namespace <http/);
    assert.deepEqual(Object.keys((await settings()).prefixes), ["t"]);
  });

  story("adds and drops an index and a context", ADMIN, async (tab) => {
    await tab.click("#add-index");
    await tab.choose("dialog[open] select", "stemmed");
    await submit(tab, { predicate: "typo:says" });
    await tab.sees("dialog .problem", /no prefix typo:/);
    await submit(tab, { predicate: "t:says" });
    await tab.sees("#indexes tr", /^t:saystext, stemmedready/);
    await confirm(tab, "Drop the text index of urn:test:says", /queries scan.*add the index again with the analyzer stemmed/s);
    await tab.sees("#indexes .empty", /There is none/);
    assert.deepEqual((await settings()).text_indexes, {});

    await tab.click("#add-context");
    await tab.attach("dialog[open] [name=file]", "context.jsonld", '{"@context": {"p": "urn:test:p"}}');
    await submit(tab, { url: "https://example.org/c" });
    await confirm(tab, "Remove https://example.org/c", /are refused from now on.*add it again/s);
    await tab.sees("#contexts .empty", /There is none/);
  });

  story("validates against files and stored shapes, and saves the report", ADMIN, (tab) =>
    Files.of(tab, async (files) => {
      const shapes = (property) =>
        `@prefix sh: <http://www.w3.org/ns/shacl#> . [] sh:targetClass <urn:test:Dog> ; sh:path ${property} ; sh:minCount 1 .`;
      await tab.click("#validate-here");
      await tab.attach("#shapes", "shapes.ttl", shapes("<urn:test:says>"));
      await tab.click("dialog[open] .primary");
      await tab.sees("#admin-report", /does not conform: 1 result/);
      await tab.sees("#admin-report td a[href*='tom']");
      await tab.click("#admin-report [name=download]");
      assert.match(await files.read("report.nt"), /shacl#focusNode> <urn:test:tom>/);

      await tab.click("#add-shapes");
      await tab.attach("#files", "shapes.ttl", shapes("<http://www.w3.org/1999/02/22-rdf-syntax-ns#type>"));
      await tab.click("#upload-send");
      await tab.sees("#stored-shapes", /Shapes with 3 facts guard/);
      await tab.click("#validate-here");
      await tab.sees("dialog[open] select");
      await tab.choose("dialog[open] select", "stored");
      await tab.click("dialog[open] .primary");
      await tab.sees("#admin-report .good", /conforms/);
      await confirm(tab, "Remove the shapes", /no longer checked.*revert it/s);
      await tab.sees("#stored-shapes .empty");
    }),
  );

  it("loads a URL with options, and shows backups and repairs", { skip: !BEAM_FILES_URL && "BEAM_FILES_URL is not set" }, async () => {
    const server = createServer((_, response) => response.end('<urn:s> <urn:p> "fetched" .\nbroken\n'));
    await once(server.listen(new URL(BEAM_FILES_URL).port, "127.0.0.1"), "listening");
    try {
      await inTab(async (tab) => {
        await tab.load(`${BEAM}/${ADMIN}`);
        await tab.sees("#backups", /\/backupRestorableFrom .* to .*Lag/s);
        await tab.sees("#repair-records", /None was needed/);

        await tab.click("#admin .choose-url");
        await tab.click("#upload-reading summary");
        await tab.click("#upload [name=skip-invalid]");
        await submit(tab, { "source-url": `${BEAM_FILES_URL}/a.nt` });
        await tab.sees("dialog[open]", /1 fact uploaded.*Skipped 1 invalid part/s);
        await tab.press("Escape");
        await tab.click('nav a[href="#/query"]');
        await run(tab, "SELECT ?o { <urn:s> ?p ?o }");
        assert.equal(await tab.sees("#result td"), "fetched");
        assert.deepEqual(tab.errors, []);
      });
    } finally {
      server.close();
      server.closeAllConnections();
    }
  });

  it("is not offered to a writer", { skip: !BEAM_GUARDED_URL && "BEAM_GUARDED_URL is not set" }, () =>
    inTab(async (tab) => {
      await signIn(tab, `${BEAM_GUARDED_URL}/#/admin`, BEAM_TOKEN);
      await tab.sees("#admin", /needs the token of an admin/);
      assert.deepEqual(await tab.texts("#to-admin, #admin button"), []);
    }),
  );
});
