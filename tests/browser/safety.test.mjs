import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { it } from "node:test";
import { BEAM, ask, inTab, run, startAllDatacenters, stoppedDatacenters, story, suite, update } from "./beam.mjs";
import { until } from "./tab.mjs";

suite("safety", () => {
  story("markup in data, queries and errors stays text, and only http(s) IRIs lead outward", "#/query", async (tab) => {
    const markup = "<img class='planted' src='x'>";
    const fact = `GRAPH <urn:test:graph> { <javascript:void(0)> <http://www.w3.org/2000/01/rdf-schema#label> "${markup}" }`;
    const staysText = async (selector) => {
      await tab.sees(selector, /<img class=/);
      assert.equal(await tab.evaluate(() => document.querySelectorAll('.planted, a:not([href^="#/"])').length), 0);
    };
    await update(`INSERT DATA { ${fact} }`);
    try {
      await until("the fact in the recent version", () => ask(fact, "recent"));
      await run(tab, `SELECT "${markup}"`);
      for (const selector of ["#source", "#recent-queries", ".problem"]) await staysText(selector);
      await run(tab, "SELECT ?o ?s (1 AS ?n) { GRAPH <urn:test:graph> { ?s ?p ?o } }");
      for (const view of ["raw", "chart", "graph", "table"]) {
        await tab.click(`#tab-${view}`);
        await staysText("#panel");
      }
      await tab.click("#result td a");
      await staysText("#resource h1");
      await tab.click('#resource header a[title="urn:test:graph"]');
      await staysText("#resource td");
      await tab.fill("#search", markup);
      await staysText("#hits");
    } finally {
      await update(`DELETE DATA { ${fact} }`);
    }
  });

  story("a refused request asks for a token, which lasts as long as the tab", "#/query", async (tab) => {
    // The gateway under test has no tokens, so the refusal is played here.
    const sent = [];
    await tab.intercept("*at=latest*", ({ headers }) => {
      sent.push(headers.Authorization);
      return headers.Authorization === "Bearer right" ? "hold" : 401;
    });
    await tab.click("#run");
    await tab.fill("#token", "wrong");
    await tab.press("Enter");
    await tab.sees("#token-refused");
    await tab.fill("#token", "right");
    await tab.press("Enter");
    await until("the third attempt", () => sent.length === 3);
    assert.deepEqual(sent, [undefined, "Bearer wrong", "Bearer right"]);
    const kept = () => [sessionStorage, localStorage].map((storage) => storage.getItem("beam.token"));
    assert.deepEqual(await tab.evaluate(kept), ['"right"', null]);
  });

  it("a page of another origin can neither read nor write", async () => {
    const fact = "<urn:test:origin> <urn:test:wrote> true";
    const server = createServer((_, response) => response.setHeader("Content-Type", "text/html").end("<p>Other"));
    await once(server.listen(0, "127.0.0.1"), "listening");
    try {
      await inTab(async (tab) => {
        await tab.load(`http://127.0.0.1:${server.address().port}/`);
        assert.deepEqual(await tab.evaluate(readableResponses, BEAM, `INSERT DATA { ${fact} }`), []);
      });
      assert.equal(await ask(fact), false);
      assert.deepEqual(await stoppedDatacenters(), []);
    } finally {
      server.close();
      server.closeAllConnections();
      await startAllDatacenters();
    }
  });
});

/** Runs in the other page. Without CORS a browser sends a form's request, and only hides the response. */
async function readableResponses(beam, update) {
  const requests = [
    ["sparql?query=ASK%7B%7D", {}],
    ["api/status", {}],
    ["sparql", { method: "POST", headers: { "Content-Type": "application/sparql-update" }, body: update }],
    ["sparql", { method: "POST", body: new URLSearchParams({ update }) }],
    ["api/datacenters/ie/stop", { method: "POST" }],
  ];
  const readable = [];
  for (const [path, request] of requests) {
    for (const mode of ["cors", "no-cors"]) {
      const response = await fetch(`${beam}/${path}`, { ...request, mode }).catch(() => null);
      if (response?.ok) readable.push(path);
    }
  }
  return readable;
}
