// Joins `api/status` and `api/activity` into what the cluster page shows.

import { count, number } from "./format.js";

/**
 * @typedef {{name: string, state: string, role: string, progress: string, note?: string}} NodeRow One role of a node.
 * @typedef {{name: string, state: string, leads: boolean, isStopped: boolean, rows: NodeRow[]}} Datacenter
 * @typedef {{severity: string, message: string, cause: any, remedy: ?{message: string, commands: string[]}, stopped: string[]}} Finding
 */

const ROLES = ["log", "api", "view"];

/**
 * Either document may be null. The activity is the fresher one, so it decides which nodes are up.
 * @param {any} status
 * @param {any} activity
 * @param {boolean} isStatusStale
 * @returns {{health: string, figures: Record<string, string>, datacenters: Datacenter[], findings: Finding[], isSingleNode: boolean}}
 */
export function describeCluster(status, activity, isStatusStale) {
  const nodes = activity?.nodes ?? [];
  const down = nodes.filter(({ up }) => !up);
  // A deposed leader may not know it yet: the highest term wins.
  const [leader] = (status?.log ?? [])
    .filter(({ node, leader }) => node === leader && !down.some((other) => other.node === node))
    .sort((a, b) => b.epoch - a.epoch || b.term - a.term);
  const reported = status?.findings ?? [];
  const isNews = ({ severity, cause }) => severity === "unavailable" || !reported.some(isAbout(cause.node));
  const findings = [...reported, ...apiFindings(nodes).filter(isNews)].map((finding) => withStopped(finding, activity));

  const hasSeveral = activity?.datacenters.length > 1;
  const datacenters = (activity?.datacenters ?? []).map((name) => {
    const own = nodes.filter(({ datacenter }) => datacenter === name);
    const rows = ROLES.flatMap((role) =>
      own.filter(({ roles }) => roles.includes(role)).map((node) => nodeRow(node, role, status, leader)),
    );
    const state = ["healthy", "down"].find((state) => rows.every((row) => row.state === state)) ?? "degraded";
    return {
      name,
      state,
      rows,
      leads: hasSeveral && leader?.datacenter === name,
      isStopped: activity.stopped.includes(name),
    };
  });

  let health = status?.health ?? "connecting";
  if (health === "healthy" && down.some(({ node }) => !status.replaced?.includes(node))) health = "degraded";
  if (isStatusStale) health = "stale";
  if (nodes.length > 0 && apiFindings(nodes)[0]?.severity === "unavailable") health = "unavailable";
  const figures = {
    Leader: leader?.node ?? "–",
    Term: leader ? number(leader.term) : "–",
    Version: leader?.committed ? `${leader.epoch}.${leader.committed}` : "–",
    "Nodes up": activity ? `${nodes.length - down.length} of ${nodes.length}` : "–",
  };
  // A single node elects nobody but itself.
  const isSingleNode = Boolean(status?.single_node);
  const shown = isSingleNode ? { Node: nodes[0]?.node, Version: figures.Version } : figures;
  return { health, figures: { ...shown, ...backupFigures(status?.backups ?? []) }, datacenters, findings, isSingleNode };
}

/** The period of the backup that reaches furthest, in UTC. */
function backupFigures(backups) {
  const [best] = backups.filter((backup) => backup.restorable_to).sort((a, b) => a.lag_seconds - b.lag_seconds);
  if (!best) return backups.length > 0 ? { Restorable: "not yet" } : {};
  const toSecond = (time) => `${time.slice(0, 19)}Z`;
  return { "Restorable from": toSecond(best.restorable_from), "Restorable to": toSecond(best.restorable_to) };
}

/** Adds the datacenters that were taken away on this page, if they are its cause. A button brings them back, not a command. */
function withStopped(finding, activity) {
  const stopped = activity?.stopped ?? [];
  const isCause = (name) =>
    finding.cause.datacenter === name ||
    activity.nodes.some(({ node, datacenter }) => datacenter === name && isAbout(node)(finding));
  const causes = stopped.filter(isCause);
  return { ...finding, stopped: causes.length === 0 && finding.severity === "unavailable" ? stopped : causes };
}

function isAbout(node) {
  return ({ cause }) => cause.node === node || cause.nodes?.includes(node);
}

/** The status needs an api node, so it cannot report that all of them are down. */
function apiFindings(nodes) {
  const apis = nodes.filter(({ roles }) => roles.includes("api"));
  const down = apis.filter(({ up }) => !up);
  const isTotal = down.length === apis.length;
  return down.map(({ node }) => ({
    severity: isTotal ? "unavailable" : "degraded",
    message: `api node ${node} does not respond: ${isTotal ? "requests fail" : "clients use other api nodes"}`,
    cause: { kind: "api_node_unreachable", node },
    remedy: { message: "", commands: [`beam node --name ${node} --data DIR`] },
  }));
}

/** @returns {NodeRow} */
function nodeRow({ node: name, up, reads, writes }, role, status, leader) {
  if (!up) return { name, role, state: "down", progress: "down" };
  if (role === "api") {
    return { name, role, state: "healthy", progress: reads ? count(reads.count + writes.count, "call") : "" };
  }
  const report = status?.[role === "log" ? "log" : "views"].find(({ node }) => node === name);
  if (!report) return { name, role, state: "healthy", progress: "–" };
  if (report.error) return { name, role, state: "degraded", progress: "no status", note: report.error };
  const finding = status.findings.filter(({ severity }) => severity !== "notice").find(isAbout(name));
  const row = { name, state: finding ? "degraded" : "healthy", note: finding?.message };
  if (role === "log") {
    return { ...row, role: report === leader ? "leader" : "follower", progress: `at ${number(report.last ?? 0)}` };
  }
  const facts = report.facts === null ? "" : `${count(report.facts, "fact")}, `;
  row.note ??= `${facts}durable up to ${number(report.durable)}`;
  const progress = `at ${number(report.applied)} · lag ${number(report.behind)}`;
  if (report.state !== "serving") {
    return { ...row, progress, state: "degraded", role: report.state === "booting" ? "bootstrapping" : report.state };
  }
  return {
    ...row,
    progress,
    role: status.load?.ejected.includes(name) ? "ejected" : `view ${partition(name, status)}`,
  };
}

function partition(view, status) {
  const served = status.coverage.flatMap(({ pieces }) => pieces).filter(({ serving }) => serving.includes(view));
  const ranges = [...new Set(served.map(({ range }) => range))];
  return ranges.length === 1 && /^\d+\/\d+$/.test(ranges[0]) ? ranges[0] : "";
}
