// Measures how long the editor of the web page takes to offer completions from WordNet, beside those of keywords, which need no request.
//
//     node bench/completion.mjs http://127.0.0.1:7080
//
// Each time runs from the key to the list, in a page that has not asked that question before.

import { setTimeout as sleep } from "node:timers/promises";
import { Chromium } from "../tests/browser/chromium.mjs";
import { Tab } from "../tests/browser/tab.mjs";

const TURNS = 5;
/** The syntax check and the requests of typing end within this time. */
const SETTLE_MS = 1000;

const PROLOGUE = "PREFIX ontolex: <http://www.w3.org/ns/lemon/ontolex#> PREFIX wn: <https://globalwordnet.github.io/schemas/wn#>";
const FLOOR = "a keyword (floor)";
const PATTERNS = {
  [FLOOR]: "?s ?p ?o . FILT",
  "any predicate": "?s ",
  "a class": "?s a ",
  "the predicates of a class": "?s a ontolex:LexicalConcept ; ",
  "the predicates after two patterns": "?e a ontolex:LexicalEntry ; ontolex:sense ?s . ?s ",
  "the objects of a predicate": "?s a ontolex:LexicalConcept ; wn:partOfSpeech ",
  "an object by its label": "?s a ontolex:LexicalConcept ; wn:hypernym dog",
};

/** Runs in the page. `timesMs` gets the times from the next key to the first list, and to the first one whose counts are exact. */
function watch() {
  window.timesMs = new Promise((resolve) => {
    let startMs, first;
    addEventListener("keydown", () => (startMs = performance.now()), { capture: true, once: true });
    new MutationObserver(() => {
      const option = document.querySelector("#editor [role=option]");
      if (!option) return;
      first ??= performance.now() - startMs;
      if (!option.textContent.endsWith("+")) resolve({ first, exact: performance.now() - startMs });
    }).observe(document.getElementById("editor"), { childList: true, subtree: true });
  });
}

async function measure(browser, url, pattern) {
  const tab = await Tab.open(browser);
  await tab.load(`${url}/#/query`);
  // A comment keeps the editor from asking while the text is entered. Deleting a character starts no completion.
  const text = `${PROLOGUE} SELECT * { ${pattern}`;
  await tab.edit("", `#${text} }`);
  await tab.press("Delete");
  for (let i = 0; i < text.length; i++) await tab.press("ArrowRight");
  await sleep(SETTLE_MS);

  await tab.evaluate(watch);
  await tab.press("Ctrl+ ");
  const timesMs = await tab.evaluate(() => window.timesMs);
  await tab.send("Page.close");
  return timesMs;
}

function median(values) {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}

if (process.argv.length !== 3) {
  console.error("usage: node bench/completion.mjs URL, where URL is that of a gateway whose default database has WordNet");
  process.exit(2);
}

const browser = new Chromium();
await browser.send("Target.createTarget", { url: "about:blank" });
const turns = [];
for (let turn = 0; turn < TURNS; turn++) {
  const timesMs = {};
  for (const [name, pattern] of Object.entries(PATTERNS)) timesMs[name] = await measure(browser, process.argv[2], pattern);
  turns.push(timesMs);
}
await browser.close();

const medianMs = (name, list) => median(turns.map((timesMs) => timesMs[name][list]));
const rowOf = (name) => ({
  "first list, ms": Math.round(medianMs(name, "first")),
  "÷ floor": Number((medianMs(name, "first") / medianMs(FLOOR, "first")).toFixed(1)),
  "exact counts, ms": Math.round(medianMs(name, "exact")),
});
console.table(Object.fromEntries(Object.keys(PATTERNS).map((name) => [name, rowOf(name)])));
