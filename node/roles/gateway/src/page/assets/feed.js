// A document of the gateway that is read again and again, and how fresh it is.

import { moment } from "./format.js";
import { get } from "./gateway.js";
import { poll } from "./poll.js";

export class Feed {
  document = null;
  #receivedMs = 0;
  #startedMs = 0;
  #error = "";

  /** @param {{path: string, shows: string, intervalMs: number, staleMs: number}} options */
  constructor(options) {
    this.options = options;
  }

  /** @type {(stop: AbortSignal, onDocument: (document: any) => void) => void} */
  follow(stop, onDocument) {
    this.document = null;
    this.#error = "";
    this.#startedMs = Date.now();
    const step = async (signal) => {
      this.document = await get(this.options.path, signal);
      this.#receivedMs = Date.now();
      this.#error = "";
      onDocument(this.document);
    };
    poll(this.options.intervalMs, stop, step, (error) => (this.#error = error.message));
  }

  /** Since when and why the document is stale; empty while it is fresh. */
  get staleness() {
    const { shows, staleMs } = this.options;
    if (!this.#error && Date.now() - Math.max(this.#receivedMs, this.#startedMs) < staleMs) return "";
    const state = this.document ? `stale since ${moment(this.#receivedMs)}` : "unknown";
    return `${shows} are ${state}: ${this.#error || "The gateway has not answered yet."}`;
  }
}
