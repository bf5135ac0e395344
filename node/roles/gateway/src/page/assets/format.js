// Numbers and texts for people.

/** All digits: 12,345. */
export const number = new Intl.NumberFormat("en", { maximumSignificantDigits: 15 }).format;

/** Three digits: 12.3K. */
export const rounded = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format;

/** @type {(n: number, noun: string) => string} */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

/** @type {(part: number, whole: number) => string} It is 100% only for all, and 0% only for none. */
export function percentage(part, whole) {
  const percent = Math.min(Math.round((100 * part) / whole), part < whole ? 99 : Infinity);
  return percent === 0 && part > 0 ? "<1%" : `${percent}%`;
}

/** @type {(ms: number) => string} */
export const duration = (ms) => (ms < 999.5 ? `${rounded(ms)} ms` : `${rounded(ms / 1000)} s`);

/** @type {(size: number) => string} */
export function bytes(size) {
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, size)) / 3));
  return `${number(Number((size / 1000 ** power).toPrecision(3)))} ${["B", "kB", "MB", "GB"][power]}`;
}

/** @type {(size: number) => string} In the units of quotas. */
export function binaryBytes(size) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, size)) / 10));
  return `${number(Number((size / 1024 ** power).toPrecision(3)))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @type {(text: string, length: number) => string} */
export const clip = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

/** @type {(unixMs: number) => string} */
export const moment = (unixMs) => new Date(unixMs).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" });
