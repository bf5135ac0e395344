// Rates and latencies, from the differences between the counters of successive `api/activity` documents.

/**
 * @typedef {{count: number, failed: number, buckets: number[]}} Counters
 * @typedef {{rate: number, failed: number, p50: number | null, p99: number | null}} Measures Per second, and in ms.
 * @typedef {{startMs: number, endMs: number, down: string, reads: Measures, writes: Measures}} Sample
 */

/** An hour, the longest span of the curves. */
const SAMPLES_MAX = 3600;
/** Percentiles are taken over this many samples: one second of a quiet cluster has too few calls. */
const LATENCY_SAMPLES = 5;
/** A longer silence is a gap in the curves, not an average. */
const GAP_MS = 10_000;

export class Rates {
  /** @type {Sample[]} */
  samples = [];
  #previous = null;
  /** @type {Record<string, number[][]>} */
  #histograms = { reads: [], writes: [] };

  /**
   * @param {any} activity
   * @param {number} nowMs by the browser's clock, which places the sample; the gateway's clock gives its length
   */
  add(activity, nowMs) {
    const previous = this.#previous;
    const elapsedMs = activity.time_ms - previous?.activity.time_ms;
    if (elapsedMs === 0) return;
    this.#previous = { activity, nowMs };
    if (!(elapsedMs > 0 && elapsedMs <= GAP_MS)) {
      this.#histograms = { reads: [], writes: [] };
      return;
    }
    const [reads, writes] = ["reads", "writes"].map((kind) => {
      const { count, failed, buckets } = increase(previous.activity, activity, kind);
      this.#histograms[kind] = [...this.#histograms[kind], buckets].slice(-LATENCY_SAMPLES);
      const recent = buckets.map((_, i) => sum(this.#histograms[kind].map((histogram) => histogram[i])));
      const [p50, p99] = [0.5, 0.99].map((share) => percentileMs(recent, activity.bounds_s, share));
      return { rate: (count * 1000) / elapsedMs, failed: (failed * 1000) / elapsedMs, p50, p99 };
    });
    const isDown = (name) => activity.nodes.every(({ datacenter, up }) => datacenter !== name || !up);
    const down = activity.datacenters.filter(isDown).join(", ");
    this.samples.push({ startMs: previous.nowMs, endMs: nowMs, down, reads, writes });
    if (this.samples.length > SAMPLES_MAX) this.samples.shift();
  }
}

/** @returns {Counters} summed over the nodes that reported both times */
function increase(before, after, kind) {
  const total = { count: 0, failed: 0, buckets: new Array(after.bounds_s.length + 1).fill(0) };
  for (const { node, [kind]: now } of after.nodes) {
    const then = before.nodes.find((other) => other.node === node)?.[kind];
    if (!now || !then) continue;
    const hasRestarted = now.count < then.count || now.buckets.some((calls, i) => calls < then.buckets[i]);
    const since = (value, earlier) => (hasRestarted ? value : Math.max(0, value - earlier));
    total.count += since(now.count, then.count);
    total.failed += since(now.failed, then.failed);
    now.buckets.forEach((calls, i) => (total.buckets[i] += since(calls, then.buckets[i])));
  }
  return total;
}

/** Interpolated within its bucket; beyond the last bound, that bound. Null without calls. */
function percentileMs(buckets, boundsS, share) {
  let rank = sum(buckets) * share;
  for (const [i, calls] of buckets.entries()) {
    if (calls > 0 && rank <= calls) {
      const low = boundsS[i - 1] ?? 0;
      return 1000 * (low + ((boundsS[i] ?? low) - low) * (rank / calls));
    }
    rank -= calls;
  }
  return null;
}

function sum(values) {
  return values.reduce((a, b) => a + b, 0);
}
