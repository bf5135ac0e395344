//! How many bytes a running restore has read.

use crate::bucket::{Bucket, Meter};
use beam_wire::env::Watched;
use std::sync::Arc;

/// The progress of one step of a restore: that of a log, or that of a view. Bytes count as the
/// backup stores them.
#[derive(Default)]
pub struct Progress(Watched<Counts>);

#[derive(Default)]
struct Counts {
    /// The bytes that were read besides those of the meter.
    done_bytes: u64,
    total_bytes: u64,
    meter: Arc<Meter>,
}

impl Progress {
    /// The bytes that were read, and all that the step needs. Both are 0 until its size is known.
    pub fn bytes(&self) -> (u64, u64) {
        self.0.read(|counts| {
            // The meter also counts manifests, and requests that were repeated.
            let done_bytes = counts.done_bytes + counts.meter.received();
            (done_bytes.min(counts.total_bytes), counts.total_bytes)
        })
    }

    pub(crate) fn set(&self, done_bytes: u64, total_bytes: u64) {
        self.0.update(|counts| *counts = Counts { done_bytes, total_bytes, meter: Arc::default() });
    }

    /// As [`Progress::set`]. The downloads from the returned bucket are added as they arrive.
    pub(crate) fn follow(&self, bucket: &Bucket, done_bytes: u64, total_bytes: u64) -> Bucket {
        self.set(done_bytes, total_bytes);
        bucket.metered(self.0.read(|counts| counts.meter.clone()))
    }
}
