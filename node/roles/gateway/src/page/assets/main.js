// The way in: asks the gateway who it is, then shows the page that the URL's fragment names.
//
// Each page is a `*-page.js`. Only `gateway.js` and `login.js` send requests, and only `dom.js` and CodeMirror make elements. No string
// is ever parsed as markup, so data, queries and errors stay text. `syntax.js` does the same for texts that go into SPARQL.

import { database, databaseOption, databasePath } from "./address.js";
import { adminPage } from "./admin-page.js";
import { browsePage } from "./browse-page.js";
import { clusterPage } from "./cluster-page.js";
import { dataPage } from "./data-page.js";
import { startDatabaseMenu } from "./database-menu.js";
import { changes, info, readSettings } from "./database.js";
import { byId, fill } from "./dom.js";
import { get } from "./gateway.js";
import { historyPage } from "./history-page.js";
import { setLabelProperties } from "./labels.js";
import { offerLanguages, startLanguageMenu } from "./language-menu.js";
import { sleep } from "./poll.js";
import { setStandardPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { queryPage } from "./query-page.js";
import { currentRoute } from "./routes.js";
import { runningPage } from "./running-page.js";
import { startSearchBox } from "./search-box.js";
import { startTheme } from "./theme.js";
import { acceptLogin, signIn, signOut, token } from "./token.js";
import { treePage } from "./tree-page.js";
import { startUploads } from "./upload.js";

/** @typedef {(parameters: URLSearchParams, left: AbortSignal) => void} Page Called at each visit. */

const RETRY_MS = 2000;

let visit = new AbortController();

startTheme();
await acceptLogin();
Object.assign(info, await connect());
setStandardPrefixes(info.prefixes);
setLabelProperties(info.labels);
drawCaller();
if (await startDatabaseMenu()) await startPages();

async function startPages() {
  fill(byId("load-command"), `beam load${databaseOption} FILE`);
  await readSettings();
  startSearchBox();
  startUploads();
  startLanguageMenu(() => changes.dispatchEvent(new Event("language")));

  const pages = {
    data: dataPage(),
    tree: treePage(),
    query: queryPage(),
    browse: browsePage(),
    history: historyPage(),
    running: runningPage(),
    cluster: clusterPage(),
    admin: adminPage(),
  };
  addEventListener("hashchange", () => show(pages));
  changes.addEventListener("data", offerLanguages);
  // Another client may have loaded a file or changed a setting meanwhile.
  addEventListener("focus", () => readSettings());
  show(pages);
  offerLanguages();
}

async function connect() {
  for (;;) {
    try {
      const answer = await get("api/info");
      fill(byId("connection"));
      return answer;
    } catch (error) {
      fill(byId("connection"), problemView(error));
      await sleep(RETRY_MS);
    }
  }
}

function drawCaller() {
  fill(byId("about"), info.token && !info.anonymous ? `${info.user ?? info.token} (${info.role})` : info.cluster);
  byId("about").title = `Cluster ${info.cluster}, Beam ${info.software}`;
  byId("sign-out").hidden = !token.get();
  byId("sign-out").addEventListener("click", signOut);
  byId("begin-sign-in").hidden = !info.anonymous;
  byId("begin-sign-in").addEventListener("click", signIn);
  for (const element of document.querySelectorAll(".for-signed-in")) element.hidden = info.anonymous;
  byId("to-admin").hidden = !info.configures;
}

/** @param {Record<string, Page>} pages */
function show(pages) {
  visit.abort();
  visit = new AbortController();
  const { page, parameters } = currentRoute();
  for (const name of Object.keys(pages)) byId(name).hidden = name !== page;
  for (const link of byId("top").querySelectorAll("nav a")) {
    link.setAttribute("aria-current", link.hash === `#/${page}` ? "page" : "false");
  }
  const place = databasePath ? `${database} · ${info.cluster}` : info.cluster;
  document.title = `${page[0].toUpperCase()}${page.slice(1)} · ${place} · Beam`;
  byId(page).focus({ preventScroll: true });
  scrollTo(0, 0);
  pages[page](parameters, visit.signal);
}
