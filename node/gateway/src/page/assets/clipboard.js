// Copies a text, and says so.

import { byId, fill } from "./dom.js";

const TOAST_MS = 2500;
let timer;

/** @type {(text: string, what: string) => Promise<void>} */
export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Pages served by plain HTTP from another machine have no clipboard.
    prompt(`${what} to copy:`, text);
    return;
  }
  fill(byId("toast"), `${what} copied`);
  clearTimeout(timer);
  timer = setTimeout(() => fill(byId("toast")), TOAST_MS);
}
