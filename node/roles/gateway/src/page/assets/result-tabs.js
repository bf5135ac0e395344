// The views of a result. Each is made when it is first shown.

import { chartView } from "./chart.js";
import { assign, fill, html } from "./dom.js";
import { downloadResult } from "./download.js";
import { READ_MIB_MAX } from "./gateway.js";
import { graphView } from "./graph.js";
import { resultMap } from "./map-sources.js";
import { linksOf } from "./network.js";
import { planView } from "./plan.js";
import { knownPrefixes } from "./prefixes.js";
import { rawView } from "./raw.js";
import { tableView } from "./table.js";

const TRUNCATED = `Only the first ${READ_MIB_MAX} MiB of the result are shown. Download saves all of it.`;
const TOO_LARGE = "The first row is too large for the table.";

/** The next result opens in the same view. */
let selected = 0;

/**
 * @param {import("./gateway.js").Request} request
 * @param {import("./gateway.js").Answer} answer
 * @param {import("./result.js").Result} result
 * @param {AbortSignal} signal of the request
 */
export function resultTabs(request, answer, result, signal) {
  const isTooLarge = answer.isTruncated && result.rows.length === 0;
  const views = Object.entries({
    Table: () =>
      isTooLarge ? html("p", { class: "empty" }, TOO_LARGE) : tableView(result, knownPrefixes(request.text)),
    Raw: () => rawView(request, answer, result.kind),
    Chart: () => chartView(result),
    Graph: () => graphView(linksOf(result)),
    Map: () => resultMap(request, result, answer.isTruncated, signal),
    Plan: () => planView(request, true, signal),
  });
  const made = [];
  const notice = html("p", { class: "notice" }, TRUNCATED);
  const panel = html("div", { id: "panel", role: "tabpanel" });
  const tabs = views.map(([name], i) => {
    const id = `tab-${name.toLowerCase()}`;
    return html("button", { id, role: "tab", "aria-controls": panel.id, onclick: () => select(i) }, name);
  });

  function select(index) {
    selected = index;
    tabs.forEach((tab, i) => assign(tab, { "aria-selected": String(i === index), tabindex: i === index ? 0 : -1 }));
    // The map can read more, and has a notice of its own.
    notice.hidden = views[index][0] === "Map";
    made[index] ??= views[index][1]();
    fill(assign(panel, { "aria-labelledby": tabs[index].id }), made[index]);
  }

  function onkeydown(event) {
    const index = { ArrowLeft: selected - 1, ArrowRight: selected + 1, Home: 0, End: -1 }[event.key];
    if (index === undefined || event.altKey) return;
    event.preventDefault();
    select((index + tabs.length) % tabs.length);
    tabs[selected].focus();
  }

  select(selected);
  const list = html("div", { role: "tablist", "aria-label": "Views of the result", onkeydown }, tabs);
  const download = html("button", { id: "download", onclick: () => downloadResult(request, result.kind) }, "Download");
  const heading = html("div", { class: "tabs" }, list, download);
  return html("div", { class: "card" }, heading, answer.isTruncated && notice, panel);
}
