// The way in: asks the gateway who it is, then shows the page that the URL's fragment names.
//
// Each page is a `*-page.js`. Only `gateway.js` sends requests, and only `dom.js` makes elements. No string is ever
// parsed as markup, so data, queries and errors stay text.

import { browsePage } from "./browse-page.js";
import { clusterPage } from "./cluster-page.js";
import { byId, fill } from "./dom.js";
import { get } from "./gateway.js";
import { sleep } from "./poll.js";
import { setStandardPrefixes } from "./prefixes.js";
import { problemView } from "./problem.js";
import { queryPage } from "./query-page.js";
import { currentRoute } from "./routes.js";
import { startTheme } from "./theme.js";

/** @typedef {(parameters: URLSearchParams, left: AbortSignal) => void} Page Called at each visit. */

const RETRY_MS = 2000;

startTheme();
const info = await connect();
setStandardPrefixes(info.prefixes);
byId("about").textContent = `${info.cluster} · ${info.role} · ${info.software}`;

const pages = { query: queryPage(), browse: browsePage(), cluster: clusterPage(info.controls) };
let visit = new AbortController();
addEventListener("hashchange", show);
show();

async function connect() {
  for (;;) {
    try {
      const info = await get("api/info");
      fill(byId("connection"));
      return info;
    } catch (error) {
      fill(byId("connection"), problemView(error));
      await sleep(RETRY_MS);
    }
  }
}

function show() {
  visit.abort();
  visit = new AbortController();
  const { page, parameters } = currentRoute();
  for (const link of byId("top").querySelectorAll("nav a")) {
    const name = link.hash.slice(2);
    byId(name).hidden = name !== page;
    link.setAttribute("aria-current", name === page ? "page" : "false");
    if (name === page) document.title = `${link.textContent} · ${info.cluster} · Beam`;
  }
  byId(page).focus({ preventScroll: true });
  scrollTo(0, 0);
  pages[page](parameters, visit.signal);
}
