// What the tests share: the gateway at $BEAM_URL, which serves va, or and ie with the sample loaded, and a browser.

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Chromium } from "./chromium.mjs";
import { Tab } from "./tab.mjs";

export const BEAM = process.env.BEAM_URL && new URL(process.env.BEAM_URL).origin;
export const WORLD = "https://example.org/world/";
export const PREFIX = `PREFIX : <${WORLD}>\n`;
export const COMPLETIONS = "#editor [role=option]";

/** For so long, a new list of completions leaves all keys to the text. */
const LIST_DEAF_MS = 100;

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

/** Takes the selected completion with a key. */
export async function accept(tab, key) {
  await tab.sees(`${COMPLETIONS}[aria-selected]`);
  await sleep(LIST_DEAF_MS);
  await tab.press(key);
}

export async function copyLink(tab) {
  await tab.click("#share");
  await tab.sees("#toast", /copied/);
  return tab.evaluate(() => navigator.clipboard.readText());
}

export async function signIn(tab, address, token) {
  await tab.load(address);
  await tab.fill("#token", token);
  await tab.press("Enter");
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

/** Runs in the page. The texts of the graph that cover another one, or lie outside of the picture. */
export function overlappingTexts() {
  const page = document.querySelector("main:not([hidden])");
  const picture = page.querySelector(".graph svg").getBoundingClientRect();
  const texts = [...page.querySelectorAll(".vertex text, .edge text, .more")];
  const boxes = texts.map((text) => text.getBoundingClientRect());
  const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const isInside = (box) =>
    box.left >= picture.left && box.right <= picture.right && box.top >= picture.top && box.bottom <= picture.bottom;
  const isBad = (box) => !isInside(box) || boxes.some((other) => other !== box && meet(box, other));
  return texts.filter((_, i) => isBad(boxes[i])).map(({ textContent }) => textContent);
}
