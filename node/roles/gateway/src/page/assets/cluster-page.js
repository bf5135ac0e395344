// The cluster page. It polls two documents independently, because the status is slow while nodes are down, which is
// when the curves matter most. It keeps only the newest of each, and a bounded number of samples.

import { describeCluster } from "./cluster.js";
import { Curves } from "./curves.js";
import { info, mayWrite } from "./database.js";
import { Datacenters } from "./datacenters.js";
import { byId, html, refresh } from "./dom.js";
import { Feed } from "./feed.js";
import { findingsView } from "./findings.js";
import { Rates } from "./rates.js";
import { repairsView } from "./repairs.js";
import { roundTripsView } from "./round-trips.js";
import { stored } from "./storage.js";
import { setTraffic } from "./traffic.js";

/** @returns {import("./main.js").Page} */
export function clusterPage() {
  if (!info.monitors) return drawRefusal;
  const hasControls = info.controls && info.operates;
  const status = new Feed({
    path: "api/status",
    shows: "Leader, views and findings",
    intervalMs: 2000,
    staleMs: 12_000,
  });
  const activity = new Feed({ path: "api/activity", shows: "Nodes and curves", intervalMs: 1000, staleMs: 8000 });
  const rates = new Rates();
  const curves = new Curves(byId("curves"));
  const datacenters = new Datacenters(byId("datacenters"), hasControls);
  const span = stored("localStorage", "span", hasControls ? "60" : "600");
  const bringBack = hasControls && ((name) => datacenters.bringBack(name));

  function draw() {
    const stale = [activity.staleness, status.staleness].filter(Boolean);
    const cluster = describeCluster(status.document, activity.document, Boolean(status.staleness));
    byId("stale").hidden = stale.length === 0;
    refresh(byId("stale"), stale.join("\n"));
    byId("cluster").classList.toggle("stale", Boolean(activity.staleness));
    drawBanner(cluster, activity.staleness ? "stale" : cluster.health);
    byId("cluster").classList.toggle("one-site", cluster.datacenters.length === 1);
    datacenters.draw(cluster.datacenters);
    refresh(byId("round-trips"), roundTripsView(cluster.datacenters, activity.document?.links ?? []));
    refresh(byId("findings-title"), "Findings", cluster.findings.length > 0 && ` (${cluster.findings.length})`);
    refresh(byId("findings"), findingsView(cluster, bringBack));
    refresh(byId("repairs"), repairsView(status.document?.repairs));
    curves.draw(rates.samples, byId("span").value * 1000, Boolean(activity.staleness));
  }

  byId("traffic-switch").hidden = !info.controls || !mayWrite();
  byId("traffic").addEventListener("change", ({ target }) => setTraffic(target.checked));
  byId("span").value = span.get();
  byId("span").addEventListener("change", ({ target }) => {
    span.set(target.value);
    draw();
  });

  return (_, left) => {
    status.follow(left, draw);
    activity.follow(left, (document) => {
      rates.add(document, Date.now());
      draw();
    });
    // Data grows stale without any event.
    const timer = setInterval(() => (activity.staleness || status.staleness) && draw(), 1000);
    addEventListener("resize", draw, { signal: left });
    left.addEventListener("abort", () => {
      clearInterval(timer);
      setTraffic(false);
    });
    draw();
  };
}

function drawRefusal() {
  drawBanner({ figures: {} }, "not permitted");
  for (const id of ["wall", "span"]) byId(id).hidden = true;
  byId("stale").hidden = false;
  refresh(
    byId("stale"),
    "This token may read only some graphs or databases. The cluster page needs an admin, or a token that reads all.",
  );
}

function drawBanner({ figures }, health) {
  byId("banner").dataset.state = health;
  refresh(byId("health"), health[0].toUpperCase() + health.slice(1));
  const figure = ([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value));
  refresh(byId("figures"), Object.entries(figures).map(figure));
}
