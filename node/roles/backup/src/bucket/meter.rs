//! Counts the bytes that a [`Bucket`](super::Bucket) moves, so that a command can show its
//! progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes of objects, as they are stored, that went through
/// [`Bucket::metered`](super::Bucket::metered).
///
/// Bytes count while they flow. The bytes of a transfer that is given up are taken back, so an
/// object counts once.
#[derive(Debug, Default)]
pub struct Meter {
    received: Arc<AtomicU64>,
    sent: Arc<AtomicU64>,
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

    pub(super) fn download(&self) -> Transfer {
        Transfer { total: self.received.clone(), counted: 0 }
    }

    pub(super) fn upload(&self) -> Transfer {
        Transfer { total: self.sent.clone(), counted: 0 }
    }
}

/// The share of one object in a [`Meter`].
pub(super) struct Transfer {
    total: Arc<AtomicU64>,
    counted: u64,
}

impl Transfer {
    /// Counts the object up to a position, unless an earlier attempt got further.
    pub fn reach(&mut self, position: usize) {
        let more = (position as u64).saturating_sub(self.counted);
        self.total.fetch_add(more, Ordering::Relaxed);
        self.counted += more;
    }

    /// Counts the whole object, for good.
    pub fn finish(mut self, size: usize) {
        self.reach(size);
        self.counted = 0;
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.total.fetch_sub(self.counted, Ordering::Relaxed);
    }
}
