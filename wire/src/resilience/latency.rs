//! The latency of a peer, and the hedge delay that follows from it.
//!
//! Latencies are counted in a histogram from 0.1 ms to 5.5 s, with 4 buckets for each factor of 2.
//! So a percentile is at most 20 % too high. When the histogram is full, all counts are halved, so
//! that it follows changes.

use std::sync::LazyLock;
use std::time::Duration;

const BUCKETS: usize = 64;
const LOWEST_US: f64 = 100.0;

/// A peer without measured latencies is assumed to be this many times faster than
/// [`LatencyOptions::assumed`], so that it gets requests and is measured.
const OPTIMISM: u32 = 10;

/// [`Latency::mean`] limits each latency to this many times the median. The delay of a lost packet
/// within a datacenter is below that limit.
const OUTLIER: u32 = 8;

/// The initial estimate of a latency, and how fast measured latencies replace it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatencyOptions {
    /// The assumed latency, until enough are measured.
    pub assumed: Duration,
    /// The number of measurements that the assumed latency counts as.
    pub assumed_weight: u32,
    /// The number of measurements after which the assumed latency is ignored.
    pub assumed_until: u32,
    /// The number of measurements after which all counts are halved.
    pub samples_max: u32,
}

/// A histogram of recent latencies.
#[derive(Clone, Debug)]
pub struct Latency {
    options: LatencyOptions,
    counts: [u32; BUCKETS],
    total: u32,
    assumed: Option<usize>,
}

impl Latency {
    /// A histogram without measurements.
    pub fn new(options: LatencyOptions) -> Latency {
        Latency { options, counts: [0; BUCKETS], total: 0, assumed: Some(bucket(options.assumed)) }
    }

    /// Adds the latency of one answer.
    pub fn record(&mut self, took: Duration) {
        if self.total >= self.options.samples_max {
            self.counts.iter_mut().for_each(|count| *count /= 2);
            self.total = self.counts.iter().sum();
        }
        self.counts[bucket(took)] += 1;
        self.total += 1;
        if self.total >= self.options.assumed_until {
            self.assumed = None;
        }
    }

    /// The latency that `percent` % of the recent responses did not exceed.
    pub fn percentile(&self, percent: u32) -> Duration {
        let weight = self.options.assumed_weight;
        let total = self.total + self.assumed.map_or(0, |_| weight);
        let rank = (u64::from(total) * u64::from(percent)).div_ceil(100).max(1);
        let mut seen = 0;
        let found = self.counts.iter().enumerate().position(|(bucket, count)| {
            seen += u64::from(*count)
                + if self.assumed == Some(bucket) { u64::from(weight) } else { 0 };
            seen >= rank
        });
        upper_bound(found.unwrap_or(BUCKETS - 1))
    }

    /// The mean of the recent latencies, each limited to 8 times the median. So several slow
    /// responses shift requests to other peers, but a single lost packet does not.
    pub fn mean(&self) -> Duration {
        if self.total == 0 {
            return self.options.assumed / OPTIMISM;
        }
        let most = self.percentile(50) * OUTLIER;
        let filled = self.counts.iter().enumerate().filter(|(_, n)| **n > 0);
        let each = filled.map(|(i, n)| upper_bound(i).min(most).as_secs_f64() * f64::from(*n));
        Duration::from_secs_f64(each.sum::<f64>() / f64::from(self.total))
    }
}

fn bucket(took: Duration) -> usize {
    let us = took.as_micros() as f64;
    if us <= LOWEST_US {
        0
    } else {
        (((us / LOWEST_US).log2() * 4.0).ceil() as usize).min(BUCKETS - 1)
    }
}

fn upper_bound(bucket: usize) -> Duration {
    UPPER_BOUNDS[bucket]
}

/// Precomputed, because all of them are read for each peer that a caller considers.
static UPPER_BOUNDS: LazyLock<[Duration; BUCKETS]> = LazyLock::new(|| {
    std::array::from_fn(|bucket| {
        Duration::from_micros((LOWEST_US * 2f64.powf(bucket as f64 / 4.0)) as u64)
    })
});

/// The hedge delay: how long to wait for a response before the request is also sent to another
/// peer. It is `percentile` × `factor` + `extra`, at least `min` and at most `max`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct HedgePolicy {
    /// The percentile of the recent latencies, from 1 to 100.
    pub percentile: u32,
    /// The factor for that latency.
    pub factor: f64,
    /// The duration that is added to the product.
    pub extra: Duration,
    /// The minimum hedge delay.
    pub min: Duration,
    /// The maximum hedge delay.
    pub max: Duration,
}

impl HedgePolicy {
    /// The hedge delay for a peer with these latencies.
    pub fn delay(&self, latency: &Latency) -> Duration {
        (latency.percentile(self.percentile).mul_f64(self.factor) + self.extra)
            .clamp(self.min, self.max)
    }
}
