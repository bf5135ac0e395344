// Calls `map-worker.js`, which answers in the order of the calls.

export class MapThread {
  #worker = new Worker(new URL("map-worker.js", import.meta.url), { type: "module" });
  #waiting = [];

  /**
   * After a failure or the signal, no call is answered.
   * @param {AbortSignal} signal
   * @param {(reason: string) => void} onFailure
   */
  constructor(signal, onFailure) {
    const end = () => this.#worker.terminate();
    this.#worker.addEventListener("message", ({ data }) => this.#waiting.shift()(data));
    this.#worker.addEventListener("error", ({ message }) => {
      end();
      onFailure(message ?? "its script could not be loaded");
    });
    signal.addEventListener("abort", end);
    if (signal.aborted) end();
  }

  /** @type {(name: "read" | "paint" | "pick", argument: unknown) => Promise<any>} */
  call(name, argument) {
    this.#worker.postMessage({ name, argument });
    return new Promise((resolve) => this.#waiting.push(resolve));
  }
}

/**
 * Runs one task at a time. Of the calls that come meanwhile, only the last is run, so that slow work never piles up.
 * @type {<T>(task: (argument: T) => Promise<void>) => (argument?: T) => void}
 */
export function latestOnly(task) {
  let next = null;
  let isRunning = false;
  return async (argument) => {
    next = { argument };
    if (isRunning) return;
    isRunning = true;
    while (next) {
      const current = next;
      next = null;
      await task(current.argument);
    }
    isRunning = false;
  };
}
