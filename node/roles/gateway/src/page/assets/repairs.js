// What the cluster has done by itself.

import { html } from "./dom.js";

/**
 * The newest first.
 * @param {{paused_until: string | null, records: {time: string, message: string}[]} | undefined} repairs
 * @param {number} shown
 */
export function repairsView(repairs, shown = 5) {
  const { paused_until: pausedUntil, records } = repairs ?? { records: [] };
  const line = ({ time, message }) => html("p", {}, html("time", { class: "muted" }, `${time} `), message);
  const earlier = records.length - shown;
  return [
    pausedUntil && html("p", {}, html("strong", {}, `Paused until ${pausedUntil}.`)),
    records.length === 0 && html("p", { class: "empty" }, "None was needed."),
    records.slice(-shown).reverse().map(line),
    earlier > 0 && html("p", { class: "muted" }, html("code", {}, "beam repairs list"), ` shows ${earlier} more.`),
  ];
}
