// Serves the working directory, which has the page of docs/applications/clients.md, and uses YASGUI on it in Chromium.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname } from "node:path";
import { after, test } from "node:test";
import { Chromium } from "../browser/chromium.mjs";
import { Tab } from "../browser/tab.mjs";

const { BEAM_URL, BEAM_TOKEN, BEAM_ORIGIN } = process.env;
const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript" };
const FACT = '{ GRAPH <urn:yasgui> { <urn:a> <urn:p> "ä+&" } }';

async function serve(port) {
  const server = createServer(async (request, response) => {
    const path = new URL(request.url, BEAM_ORIGIN).pathname;
    const content = await readFile(`.${path}`).catch(() => undefined);
    // YASGUI would ask public services for completions.
    response.setHeader("Content-Security-Policy", `connect-src ${BEAM_URL}`);
    response.writeHead(content ? 200 : 404, { "Content-Type": TYPES[extname(path)] ?? "text/plain" }).end(content);
  });
  await once(server.listen(port, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}/index.html`;
}

const [allowed, other] = [await serve(new URL(BEAM_ORIGIN).port), await serve(0)];
const browser = new Chromium();
after(() => browser.close());

/** Runs SPARQL on a new page, so that no earlier result can be taken for its own. */
async function run(text, { page = allowed, token = BEAM_TOKEN } = {}) {
  const tab = await Tab.open(browser);
  tab.on("Page.javascriptDialogOpening", () => tab.send("Page.handleJavaScriptDialog", { accept: true, promptText: token }));
  await tab.load(page);
  await tab.evaluate((text) => document.querySelector(".yasqe .CodeMirror").CodeMirror.setValue(text), text);
  await tab.click(".yasqe_queryButton");
  return tab;
}

test("rows are shown as a table, and the token is not stored", async () => {
  const tab = await run("SELECT ?o { <https://example.org/world/Austria> ?p ?o }");
  await tab.sees(".yasr td", /Österreich/);
  assert.ok(!(await tab.evaluate(() => JSON.stringify(localStorage))).includes(BEAM_TOKEN));
});

test("an update works from the allowed origin only", async () => {
  await (await run(`INSERT DATA ${FACT}`)).sees(".yasr_response_chip", /second/);
  await (await run(`DELETE DATA ${FACT}`, { page: other })).sees(".yasr .errorResult");
  await (await run("CONSTRUCT { ?s ?p ?o } { GRAPH <urn:yasgui> { ?s ?p ?o } }")).sees(".yasr_results", /ä\+&/);
});

test("the page can read errors", async () => {
  await (await run("SELECT * {} LIMT 1")).sees(".yasr .errorResult", /did you mean LIMIT/);
  await (await run("ASK {}", { token: "wrong" })).sees(".yasr .errorResult", /unknown or revoked/);
});
