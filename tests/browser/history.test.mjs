import assert from "node:assert/strict";
import { afterEach, it } from "node:test";
import { BEAM, ask, browse, inTab, run, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

const { BEAM_GUARDED_URL, BEAM_TOKEN } = process.env;

/** The history outlives a test, so each test writes a graph of its own. */
let graph;
const inGraph = (facts) => `GRAPH <${graph}> { ${facts} }`;
const insert = (facts) => update(`INSERT DATA { ${inGraph(facts)} }`);
const change = (old, fresh) => update(`DELETE DATA { ${inGraph(old)} } ; INSERT DATA { ${inGraph(fresh)} }`);
const nth = (place) => `#transactions > li:nth-child(${place})`;

suite("history", () => {
  afterEach(() => update(`DROP SILENT GRAPH <${graph}>`));

  historyStory("lists transactions newest first, and older ones on request", async (tab) => {
    await filter(tab);
    await tab.sees("#history-status", /No transaction .* match this filter/);
    await insert("<urn:test:a> <urn:test:p> 1, 2, 3");
    await Promise.all(Array.from({ length: 49 }, (_, i) => insert(`<urn:test:b> <urn:test:p> ${i}`)));
    await change("<urn:test:a> <urn:test:p> 1, 2", "<urn:test:a> <urn:test:p> 4");
    await tab.click("#history-filter button");
    await tab.sees("#history-status", /^The newest 50 transactions/);
    assert.deepEqual(await tab.texts(`${nth(1)} .count`), ["+1 inserted", "−2 deleted"]);
    assert.match(await tab.evaluate(() => document.querySelector("#transactions time").title), /^\d{4}-.*Z$/);
    await tab.click("#history-more button");
    await tab.sees(`${nth(51)} summary:focus`, /\+3 inserted/);
    await tab.misses("#history-more button");

    await tab.fill("#history-filter [name=subject]", "no IRI");
    await tab.press("Enter");
    await tab.sees("#history-problem", /subject/);
    await tab.misses("#transactions li");
  });

  historyStory("shows a difference, in which markup stays text", async (tab) => {
    await insert(`<urn:test:a> <urn:test:p> ${Array.from({ length: 120 }, (_, i) => i)}`);
    await change("<urn:test:a> <urn:test:p> 7", `<urn:test:a> <urn:test:p> "<img class='planted' src='x'>\\n\\""@en`);
    await filter(tab);
    await tab.click(`${nth(1)} summary`);
    await tab.sees("[data-change=inserted] .literal", /^<img class='planted' src='x'>\n"$/);
    assert.deepEqual(await tab.texts("[data-change=deleted] td"), ["−", "urn:test:a", "urn:test:p", "7", graph]);
    assert.equal(await tab.evaluate(() => document.querySelectorAll(".planted").length), 0);

    await tab.click(`${nth(2)} summary`);
    await tab.sees(`${nth(2)} .difference`, /Only the first 100 of 120 facts/);
    await tab.click(`${nth(2)} .difference button`);
    await tab.sees(`${nth(2)} tr:nth-child(120)`);
    await tab.resize(360, 700);
    assert.equal(await tab.evaluate(() => document.documentElement.scrollWidth > innerWidth), false);
  });

  historyStory("queries the database before a transaction, and at a time", async (tab) => {
    await insert('<urn:test:a> <urn:test:p> "old"');
    await change('<urn:test:a> <urn:test:p> "old"', '<urn:test:a> <urn:test:p> "new"');
    await filter(tab);
    await tab.click(`${nth(1)} summary`);
    const time = await tab.evaluate(() => document.querySelector("#transactions time").dateTime);
    await tab.click(`${nth(1)} .bar a`);
    await tab.sees("#result td", /^old$/);
    for (const at of [time, "-0s"]) {
      await tab.fill("#version", at);
      await run(tab, `SELECT ?o ("${at}" AS ?at) { ${inGraph("?s ?p ?o")} }`);
      assert.deepEqual(await tab.texts("#result td"), ["new", at]);
    }
  });

  historyStory("reverts the changes of one resource, from its page", async (tab) => {
    const [ann, bob] = [`${graph}:ann`, `${graph}:bob`];
    await insert(`<${ann}> <urn:test:age> 41 . <${bob}> <urn:test:age> 7`);
    await update(`CLEAR GRAPH <${graph}>`);
    await tab.load(`${BEAM}/${browse(ann)}`);
    await tab.click('#resource header a[href^="#/history"]');
    await openRevert(tab, 1);
    await tab.sees("dialog .scope", /Only the facts with the subject .*:ann are reverted/);
    assert.deepEqual(await tab.texts("dialog .sizes strong"), ["1 fact", "0 facts"]);
    await tab.press("Enter");
    await tab.misses("dialog");
    assert.equal(await ask(inGraph("?s ?p ?o")), false);

    await tab.click(`${nth(1)} .revert`);
    await tab.click("dialog [value=refuse]");
    await tab.sees("#toast", /^Reverted as version \d+\.\d+: 1 fact brought back, 0 deleted/);
    await tab.sees("#history-status", /^3 transactions/);
    await tab.sees(`${nth(1)} summary:focus`);
    assert.deepEqual([await ask(inGraph(`<${ann}> ?p 41`)), await ask(inGraph(`<${bob}> ?p ?o`))], [true, false]);
    await tab.click(`${nth(2)} .revert`);
    await tab.sees("dialog", /nothing to revert/);
  });

  historyStory("lists conflicts, also one that comes after the plan, and skips or forces them", async (tab) => {
    const ann = (values) => `<urn:test:ann> ${values}`;
    await insert(ann("<urn:test:age> 41 ; <urn:test:size> 1"));
    await change(ann("<urn:test:age> 41 ; <urn:test:size> 1"), ann("<urn:test:age> 42 ; <urn:test:size> 2"));
    await filter(tab);
    await openRevert(tab, 1);
    await tab.sees("dialog [value=refuse]");
    await change(ann("<urn:test:age> 42"), ann("<urn:test:age> 43"));
    await tab.click("dialog [value=refuse]");
    await tab.sees("dialog .notice", /1 conflict\./);
    await tab.sees("dialog [data-change=inserted] .literal", /^43$/);
    await tab.click("dialog [value=skip]");
    await tab.sees("#history-status", /^4 transactions/);
    assert.equal(await ask(inGraph(ann("<urn:test:age> 43 ; <urn:test:size> 1"))), true);
    assert.equal(await ask(inGraph(ann("<urn:test:age> 41"))), false);

    await tab.click(`${nth(3)} .revert`);
    await tab.sees("dialog [value=skip]:disabled");
    await tab.click("dialog [value=force]");
    await tab.sees("#history-status", /^5 transactions/);
    assert.equal(await ask(inGraph(ann("<urn:test:age> 41, 43"))), true);
  });

  historyStory("reports errors, and shows that a revert is working", async (tab) => {
    const outcomes = ["fail", "hold"];
    await tab.intercept("*/api/revert*", ({ url }) => (url.includes("plan=true") ? "pass" : outcomes.shift()));
    await insert("<urn:test:a> <urn:test:p> 1");
    for (const text of [/may have committed/, /Reverting…/]) {
      await tab.load(`${BEAM}/#/history?${new URLSearchParams({ graph })}`);
      await openRevert(tab, 1);
      await tab.click("dialog [value=refuse]");
      await tab.sees("dialog", text);
    }
    await tab.sees("dialog progress");
    // The page asks before it is closed during a revert.
    tab.on("Page.javascriptDialogOpening", () => tab.send("Page.handleJavaScriptDialog", { accept: true }));
    await tab.load("about:blank");
  });

  historyStory("names a load by its files, and reverts it", async (tab) => {
    const name = "<img class='planted' src='x'>.n3";
    const body = new FormData();
    body.append("file", new Blob(["<urn:test:a> <urn:test:p> 1, 2 ."]), name);
    body.append("file", new Blob(["<urn:test:b> <urn:test:p> 3 ."]), "no-extension");
    assert.ok((await fetch(`${BEAM}/store?${new URLSearchParams({ graph })}`, { method: "POST", body })).ok);
    await insert("<urn:test:c> <urn:test:p> 4");
    await filter(tab);
    await tab.sees("#history-status", /^1 transaction and 1 load/);
    await tab.sees(`${nth(2)} .files`, /^<img class='planted' src='x'>\.n3, no-extension load-/);
    await openRevert(tab, 2);
    await tab.click("dialog [value=refuse]");
    await tab.sees("#toast", /0 facts brought back, 3 deleted/);
    assert.deepEqual([await ask(inGraph("?s ?p 4")), await ask(inGraph("?s ?p 3"))], [true, false]);
  });

  historyStory("offers a reader no revert", async (tab) => {
    const info = await (await fetch(`${BEAM}/api/info`)).json();
    await tab.intercept("*/api/info", () => ({ ...info, role: "reader", writes: false }));
    await insert("<urn:test:a> <urn:test:p> 1");
    await tab.load(`${BEAM}/#/history`);
    await tab.click(`${nth(1)} summary`);
    await tab.sees("[data-change=inserted]");
    assert.deepEqual(await tab.texts("#transactions button"), []);
  });

  it("keeps a token to its graph, and names it", { skip: !BEAM_GUARDED_URL && "BEAM_GUARDED_URL is not set" }, () =>
    inTab(async (tab) => {
      graph = "urn:test:own";
      await insert('<urn:test:a> <urn:test:p> "for the token"');
      await tab.load(`${BEAM_GUARDED_URL}/#/history`);
      await tab.fill("#token", BEAM_TOKEN);
      await tab.press("Enter");
      await openRevert(tab, 1);
      await tab.sees("dialog .scope", /in the graph urn:test:own/);
      await tab.click("dialog [value=refuse]");
      await tab.sees("#toast", /^Reverted/);
      await until("the empty graph", async () => !(await ask(inGraph("?s ?p ?o"))));
      await tab.sees(`${nth(1)} .writer`, /^own via /);
      assert.equal(await tab.sees("#history-filter select"), graph);
      assert.deepEqual(tab.errors, []);
    }),
  );
});

function historyStory(name, body) {
  story(name, "#/history", (tab) => {
    graph = `urn:test:history:${Date.now()}`;
    return body(tab);
  });
}

/** Filters by the graph of the test, and waits for that list. */
async function filter(tab) {
  await tab.sees("#history-status", /transaction|\d load/);
  await tab.fill("#history-filter [name=graph]", graph);
  await tab.press("Enter");
  await tab.sees("#history-clear");
  await tab.sees("#history-status", /transaction|\d load/);
}

async function openRevert(tab, place) {
  await tab.click(`${nth(place)} summary`);
  await tab.sees(`${nth(place)} .changes`);
  await tab.click(`${nth(place)} .revert`);
}
