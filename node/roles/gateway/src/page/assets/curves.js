// Rates and latencies over time. The time in which a datacenter was down is shaded.

import { axis, gridLines } from "./axis.js";
import { fill, html, refresh, svg } from "./dom.js";
import { duration, rounded } from "./format.js";

/** @typedef {import("./rates.js").Sample} Sample */

const RATE = { series: { rate: "all", failed: "failed" }, unit: (value) => `${rounded(value)}/s` };
const LATENCY = { series: { p50: "p50", p99: "p99" }, unit: duration };
const PANELS = [
  { title: "Reads", kind: "reads", ...RATE },
  { title: "Writes", kind: "writes", ...RATE },
  { title: "Read latency", kind: "reads", ...LATENCY },
  { title: "Write latency", kind: "writes", ...LATENCY },
];

export class Curves {
  #panels = PANELS.map((panel) => ({
    ...panel,
    legend: html("div", { class: "legend end" }),
    picture: svg("svg", { role: "img", "aria-label": `${panel.title} over time` }),
  }));

  /** @param {HTMLElement} parent */
  constructor(parent) {
    for (const { title, kind, legend, picture } of this.#panels) {
      const heading = html("div", { class: "heading" }, html("h2", {}, title), legend);
      parent.append(html("section", { class: `card ${kind}` }, heading, html("div", { class: "plot" }, picture)));
    }
  }

  /** @type {(samples: Sample[], spanMs: number, isStale: boolean) => void} */
  draw(samples, spanMs, isStale) {
    const nowMs = Date.now();
    const shown = samples.filter(({ endMs }) => endMs >= nowMs - spanMs && endMs <= nowMs);
    for (const panel of this.#panels) {
      refresh(panel.legend, legend(panel, isStale ? undefined : shown.at(-1)));
      fill(panel.picture, plot(panel, shown, nowMs, spanMs));
    }
  }
}

function legend({ kind, series, unit }, sample) {
  return Object.entries(series).map(([key, name]) => {
    const value = sample?.[kind][key] ?? null;
    return html("span", { class: key }, `${name} `, html("strong", {}, value === null ? "–" : unit(value)));
  });
}

function plot({ kind, series, unit, picture }, samples, nowMs, spanMs) {
  const { width, height } = picture.getBoundingClientRect();
  const em = parseFloat(getComputedStyle(picture).fontSize);
  const [left, top, bottom] = [3.8 * em, 0.6 * em, height - 1.5 * em];
  const keys = Object.keys(series);
  const x = (timeMs) => Math.max(left, width - ((nowMs - timeMs) / spanMs) * (width - left));
  const y = axis([0, 1, ...keys.flatMap((key) => samples.map((sample) => sample[kind][key] ?? 0))], bottom, top, 4);

  const outage = (run) => {
    const [from, to] = [x(run[0].startMs), x(run.at(-1).endMs)];
    const label = `${run[0].down} down`;
    return svg(
      "g",
      { class: "outage" },
      svg("rect", { x: from, y: top, width: to - from, height: bottom - top }),
      to - from > label.length * 0.55 * em && svg("text", { x: from + 4, y: bottom - 0.5 * em }, label),
    );
  };
  const curve = (key) => {
    const point = (sample) => `${x(sample.endMs).toFixed(1)} ${y.place(sample[kind][key]).toFixed(1)}`;
    const parts = runs(samples, (sample) => sample[kind][key] !== null);
    return svg("path", { class: `curve ${key}`, d: parts.map((run) => `M${run.map(point).join("L")}h0`).join("") });
  };
  const hasFailures = samples.some((sample) => sample[kind].failed > 0);
  return [
    runs(samples, ({ down }) => down).map(outage),
    gridLines(y, left, width, unit),
    svg("text", { x: left, y: height - 3 }, `${spanMs / 60_000} min ago`),
    svg("text", { x: width, y: height - 3, "text-anchor": "end" }, "now"),
    keys.filter((key) => key !== "failed" || hasFailures).map(curve),
  ];
}

/** The runs of adjoining samples for which `value` is the same, and not false or empty. */
function runs(samples, value) {
  const found = [];
  for (const sample of samples.filter(value)) {
    const last = found.at(-1)?.at(-1);
    if (last?.endMs === sample.startMs && value(last) === value(sample)) found.at(-1).push(sample);
    else found.push([sample]);
  }
  return found;
}
