//! Counts the bytes that a [`Bucket`](super::Bucket) moves, so that a command can show its progress.

use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes of objects, as they are stored, that went through [`Bucket::metered`](super::Bucket::metered).
#[derive(Debug, Default)]
pub struct Meter {
    pub(super) received: AtomicU64,
    pub(super) sent: AtomicU64,
}

impl Meter {
    /// The bytes that were downloaded.
    pub fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    /// The bytes that were uploaded.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}
