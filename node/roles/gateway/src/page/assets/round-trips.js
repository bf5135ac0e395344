// The datacenters on a ring, with the round trip of each link.

import { html, svg } from "./dom.js";
import { clip, duration } from "./format.js";

/** With more datacenters the labels would cover each other, so the links are listed. */
const DRAWN_MAX = 5;

/**
 * @param {import("./cluster.js").Datacenter[]} datacenters
 * @param {{between: string[], round_trip_ms: number}[]} links
 */
export function roundTripsView(datacenters, links) {
  const sites = datacenters.map((datacenter, i) => {
    const angle = (2 * Math.PI * i) / datacenters.length;
    return { ...datacenter, x: 150 * Math.sin(angle), y: -90 * Math.cos(angle) };
  });
  const pairs = sites.flatMap((a, i) => sites.slice(i + 1).map((b) => pair(a, b, links)));
  const sentences = pairs.map(({ a, b, label }) => `${a.name} to ${b.name}: ${label}`);
  if (pairs.length === 0) return sites.length === 1 && html("p", { class: "muted" }, "There is one datacenter.");
  if (sites.length > DRAWN_MAX)
    return html(
      "ul",
      {},
      sentences.map((sentence) => html("li", {}, sentence)),
    );
  const viewBox = `-200 -112 400 ${Math.max(...sites.map(({ y }) => y)) + 134}`;
  // The diagonals of a square cross at their middles.
  const along = sites.length === 4 ? 0.35 : 0.5;
  return svg(
    "svg",
    { viewBox, role: "img", "aria-label": sentences.join(", ") },
    pairs.map(({ a, b, isDown }) => svg("path", { class: isDown && "broken", d: `M${a.x} ${a.y}L${b.x} ${b.y}` })),
    pairs.map(({ a, b, label }) => svg("text", { x: a.x + (b.x - a.x) * along, y: a.y + (b.y - a.y) * along }, label)),
    sites.map(siteView),
  );
}

function pair(a, b, links) {
  const ms = links.find(({ between }) => between.includes(a.name) && between.includes(b.name))?.round_trip_ms;
  const isDown = a.state === "down" || b.state === "down";
  const measured = Number.isFinite(ms) ? duration(ms) : "unknown";
  return { a, b, isDown, label: isDown ? "down" : measured };
}

function siteView({ name, state, leads, x, y }) {
  const label = clip(name, 12);
  const width = Math.max(48, label.length * 9 + 16);
  return svg(
    "g",
    { "data-state": state, "data-leads": leads },
    svg("rect", { x: x - width / 2, y: y - 17, width, height: 34, rx: 17 }),
    svg("text", { x, y }, label),
  );
}
