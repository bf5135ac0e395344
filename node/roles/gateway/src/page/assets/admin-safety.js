// The state of the cluster's backups and of its automatic repairs.

import { AdminCard } from "./admin-card.js";
import { html, refresh } from "./dom.js";
import { bytes, duration, moment } from "./format.js";
import { get } from "./gateway.js";
import { poll } from "./poll.js";
import { problemView } from "./problem.js";
import { repairsView } from "./repairs.js";

const INTERVAL_MS = 5000;
const REPAIRS_SHOWN = 20;

/** Both come from one request, which `watch` repeats. */
export function safetyCards() {
  const [backups, repairs] = [html("div", { class: "prose" }), html("div", { class: "prose" })];
  const cards = [new AdminCard("backups", "Backups"), new AdminCard("repair-records", "Automatic repairs")];
  cards[0].show(backups);
  cards[1].show(repairs);

  async function draw(signal) {
    const status = await get("api/status", signal);
    refresh(backups, backupsView(status));
    refresh(repairs, repairsView(status.repairs, REPAIRS_SHOWN), sparesView(status.spares));
  }

  const fail = (error) => [backups, repairs].forEach((body) => refresh(body, problemView(error)));
  return { elements: cards.map(({ element }) => element), watch: (left) => poll(INTERVAL_MS, left, draw, fail) };
}

function backupsView({ backups, findings, history }) {
  const none = ["No continuous backup runs. On a machine of the cluster, ", html("code", {}, "beam backup URL --follow"), " starts one."];
  const faults = findings.filter(({ kind }) => /^backup_|^fenced$/.test(kind));
  return [
    backups.length === 0 && html("p", { class: "notice" }, none),
    faults.map(({ message }) => html("p", { class: "problem" }, message)),
    backups.map(backupView),
    history?.earliest && html("p", { class: "muted" }, `The history, from which changes can be undone, begins at ${time(history.earliest)}.`),
  ];
}

function backupView({ url, restorable_from: from, restorable_to: to, lag_seconds: lag, upload, drill, refused }) {
  const rows = {
    Restorable: refused ? "This cluster does not own it." : from ? `From ${time(from)} to ${time(to)}` : "Not yet",
    Lag: !refused && duration(1000 * lag),
    "Current base": upload && `${bytes(upload.sent_bytes)} of ${bytes(upload.total_bytes)} uploaded`,
    "Last drill": drill ? `${time(drill.time)}: ${drill.error ?? `restored in ${duration(1000 * drill.restore_seconds)}`}` : "None",
  };
  const row = ([name, value]) => value && [html("dt", { class: "muted" }, name), html("dd", {}, value)];
  return [html("p", {}, html("code", {}, url)), html("dl", {}, Object.entries(rows).map(row))];
}

function sparesView(spares) {
  const text = ({ node, datacenter, free, partitions }) => `${node} in ${datacenter} ${free ? "is free" : `holds ${partitions}`}`;
  return spares.length > 0 && html("p", { class: "muted" }, `Spares: ${spares.map(text).join("; ")}.`);
}

function time(text) {
  return moment(Date.parse(text));
}
