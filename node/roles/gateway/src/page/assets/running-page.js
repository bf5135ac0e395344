// The queries that are running, each with a button to cancel it. The gateway decides which ones the caller sees.

import { DEFAULT_DATABASE } from "./address.js";
import { byId, fill, html, refresh } from "./dom.js";
import { duration } from "./format.js";
import { cancelQuery, get } from "./gateway.js";
import { poll } from "./poll.js";
import { problemView } from "./problem.js";
import { toast } from "./toast.js";

const INTERVAL_MS = 1000;
const ROWS_MAX = 200;

/** @type {Map<string, HTMLElement>} Rows outlive a redraw, so that a click on a button is not lost. */
const rows = new Map();

/** @returns {import("./main.js").Page} */
export function runningPage() {
  const showProblem = (error) => refresh(byId("running-problem"), problemView(error));
  return (_, left) => poll(INTERVAL_MS, left, async (signal) => draw(await get("api/queries", signal)), showProblem);
}

function draw({ all, queries: asked, requests, transactions, unknown }) {
  const queries = [
    ...asked,
    ...requests.map((request) => ({ ...request, query: `# ${request.request}` })),
    ...transactions.map((transaction) => ({ ...transaction, query: "# An open transaction" })),
  ];
  const longest = queries.sort((a, b) => b.time_ms - a.time_ms).slice(0, ROWS_MAX);
  for (const [id, row] of rows) {
    if (longest.some((query) => query.id === id)) continue;
    row.remove();
    rows.delete(id);
  }
  for (const query of longest) {
    if (!rows.has(query.id)) rows.set(query.id, byId("running-rows").appendChild(rowView(query)));
    fill(rows.get(query.id).firstChild, duration(query.time_ms));
  }
  byId("running-table").hidden = rows.size === 0;
  byId("running-none").hidden = rows.size > 0;
  const scope = all ? "The queries of all clients." : "The queries of this token on this gateway.";
  refresh(byId("running-scope"), scope, queries.length > ROWS_MAX && ` The ${ROWS_MAX} longest are shown.`);
  refresh(byId("running-problem"), unknown.length > 0 && html("p", { class: "notice" }, unknownText(unknown)));
}

function unknownText(unknown) {
  if (unknown.every(({ code }) => code === "denied")) {
    return "Only the queries of this gateway are listed, because its certificate is not that of an admin.";
  }
  return unknown.map(({ node, detail }) => `The queries of api node ${node} are unknown: ${detail}`).join("\n");
}

function rowView({ id, query, token, client, node, database }) {
  const cancel = async ({ target }) => {
    target.disabled = true;
    try {
      await cancelQuery(id);
      toast("The query was cancelled");
    } catch (error) {
      toast(error.message);
      target.disabled = false;
    }
  };
  const sender = client ? `client ${client} on ${node}` : token && `token ${token}`;
  const place = database && database !== DEFAULT_DATABASE ? `, in database ${database}` : "";
  const origin = html("small", {}, `From ${sender ?? "this gateway"}${place}`);
  return html(
    "tr",
    {},
    html("td", { class: "count" }),
    html("td", {}, html("pre", { tabindex: 0 }, query.trim()), origin),
    html("td", { class: "action" }, html("button", { onclick: cancel }, "Cancel")),
  );
}
