// Copies a text, and says so.

import { toast } from "./toast.js";

/** @type {(text: string, what: string) => Promise<void>} */
export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Pages served by plain HTTP from another machine have no clipboard.
    prompt(`${what} to copy:`, text);
    return;
  }
  toast(`${what} copied`);
}
