// A short message that goes away by itself.

import { byId, fill } from "./dom.js";

const SHOWN_MS = 4000;
let timer;

/** @param {string} message */
export function toast(message) {
  fill(byId("toast"), message);
  clearTimeout(timer);
  timer = setTimeout(() => fill(byId("toast")), SHOWN_MS);
}
