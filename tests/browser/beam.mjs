// What the tests share: the gateway at $BEAM_URL, which serves va, or and ie with the sample loaded, and a browser.

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Chromium } from "./chromium.mjs";
import { Tab } from "./tab.mjs";

export const BEAM = process.env.BEAM_URL && new URL(process.env.BEAM_URL).origin;
export const WORLD = "https://example.org/world/";
export const PREFIX = `PREFIX : <${WORLD}>\n`;

let browser;

/** Tests that share a browser. */
export function suite(name, define) {
  describe(name, { skip: !BEAM && "BEAM_URL is not set" }, () => {
    before(async () => {
      browser = new Chromium();
      // Keeps the window open from one test to the next.
      await browser.send("Target.createTarget", { url: "about:blank" });
      const permissions = ["clipboardReadWrite", "clipboardSanitizedWrite"];
      await browser.send("Browser.grantPermissions", { origin: BEAM, permissions });
    });
    after(() => browser.close());
    define();
  });
}

/** A test that begins at a route of the page. It also fails on a console error or a request to another host. */
export function story(name, route, body) {
  it(name, () =>
    inTab(async (tab) => {
      await tab.load(`${BEAM}/${route}`);
      await tab.sees("main");
      await body(tab);
      assert.deepEqual(tab.errors, []);
      assert.deepEqual(
        tab.requests.filter(({ url }) => new URL(url).origin !== BEAM),
        [],
      );
    }),
  );
}

/** @param {(tab: Tab) => Promise<void>} body */
export async function inTab(body) {
  const tab = await Tab.open(browser);
  try {
    await tab.send("Storage.clearDataForOrigin", { origin: BEAM, storageTypes: "local_storage" });
    await body(tab);
  } finally {
    await tab.send("Page.close");
  }
}

/** Types a query or update, runs it, and waits for the outcome. */
export async function run(tab, text) {
  await tab.fill("#source", text);
  await tab.press("Ctrl+Enter");
  await tab.sees("#result[aria-busy=false]");
}

export const browse = (iri) => `#/browse?${new URLSearchParams({ iri })}`;

/** A request to the gateway that bypasses the browser. */
async function post(path, headers = {}, body = undefined) {
  const response = await fetch(`${BEAM}/${path}`, { method: "POST", headers, body });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}

export const update = (text) => post("sparql", { "Content-Type": "application/sparql-update" }, text);

export async function ask(pattern, at = "latest") {
  const headers = { "Content-Type": "application/sparql-query", Accept: "application/sparql-results+json" };
  return JSON.parse(await post(`sparql?at=${at}`, headers, `ASK { ${pattern} }`)).boolean;
}

export async function stoppedDatacenters() {
  return (await (await fetch(`${BEAM}/api/activity`)).json()).stopped;
}

export async function startAllDatacenters() {
  for (const stopped of await stoppedDatacenters()) await post(`api/datacenters/${stopped}/start`);
}
