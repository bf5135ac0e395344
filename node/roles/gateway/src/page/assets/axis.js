// Linear axes with round ticks.

import { svg } from "./dom.js";

/** @typedef {{ticks: number[], place: (value: number) => number}} Axis */

/**
 * An axis that covers `values` in at most about `steps` steps, between the pixels `from` and `to`.
 * @type {(values: number[], from: number, to: number, steps?: number) => Axis}
 */
export function axis(values, from, to, steps = 5) {
  const [min, max] = [Math.min(...values), Math.max(...values)];
  const rough = max / steps - min / steps || Math.abs(max) / steps || 1;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const first = Math.floor(min / step);
  const length = Math.max(1, Math.ceil(max / step) - first);
  return {
    ticks: Array.from({ length: length + 1 }, (_, i) => Number(((first + i) * step).toPrecision(15))),
    place: (value) => from + ((value / step - first) / length) * (to - from),
  };
}

/**
 * The labelled lines of a vertical axis.
 * @type {(axis: Axis, left: number, right: number, label: (value: number) => string) => SVGElement[]}
 */
export function gridLines({ ticks, place }, left, right, label) {
  return ticks.flatMap((tick) => [
    svg("path", { class: "grid", d: `M${left} ${place(tick)}H${right}` }),
    svg("text", { x: left - 8, y: place(tick), dy: "0.35em", "text-anchor": "end" }, label(tick)),
  ]);
}
