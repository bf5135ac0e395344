// Repeats a request, one at a time, so that a slow gateway is not buried under them.

/** Well above the 4 s that a status takes while nodes are down. */
const TIMEOUT_MS = 15_000;

/**
 * @param {number} intervalMs from one start to the next
 * @param {AbortSignal} stop
 * @param {(signal: AbortSignal) => Promise<unknown>} step
 * @param {(error: Error) => void} onError
 */
export async function poll(intervalMs, stop, step, onError) {
  while (!stop.aborted) {
    const pause = sleep(intervalMs);
    const attempt = new AbortController();
    const abort = () => attempt.abort(new Error("The request timed out."));
    const timer = setTimeout(abort, TIMEOUT_MS);
    stop.addEventListener("abort", abort);
    try {
      await step(attempt.signal);
    } catch (error) {
      if (!stop.aborted) onError(error);
    }
    clearTimeout(timer);
    stop.removeEventListener("abort", abort);
    await pause;
  }
}

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
