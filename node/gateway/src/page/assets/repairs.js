// What the cluster has done by itself.

import { html } from "./dom.js";

const SHOWN = 5;

/**
 * The newest first.
 * @param {{paused_until: string | null, records: {time: string, message: string}[]} | undefined} repairs
 */
export function repairsView(repairs) {
  const { paused_until: pausedUntil, records } = repairs ?? { records: [] };
  const line = ({ time, message }) => html("p", {}, html("time", { class: "muted" }, `${time} `), message);
  const earlier = records.length - SHOWN;
  return [
    pausedUntil && html("p", {}, html("strong", {}, `Paused until ${pausedUntil}.`)),
    records.length === 0 && html("p", { class: "empty" }, "None was needed."),
    records.slice(-SHOWN).reverse().map(line),
    earlier > 0 && html("p", { class: "muted" }, html("code", {}, "beam repairs list"), ` shows ${earlier} more.`),
  ];
}
