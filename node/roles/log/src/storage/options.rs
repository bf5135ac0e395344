//! How a log is stored.

use beam_wire::ids::Name;
use std::time::Duration;

/// How a log is stored.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The cluster that the directory belongs to. It never changes.
    pub cluster: Name,
    /// The size at which a segment is sealed, in bytes of entries (default: 64 MiB). After a crash
    /// redb checks this much, and truncating the log frees this much at a time.
    pub segment_bytes: u64,
    /// The size of the journal, in which small appends become durable (default: 1 MiB). Larger ones
    /// are written to a segment at once.
    pub journal_bytes: u64,
    /// The size of the cache of the newest entries (default: 32 MiB). It holds seconds of a busy
    /// log, so that replication and views that are up to date read nothing from disk.
    pub cache_bytes: usize,
    /// Disk space to keep free (default: 512 MiB), but at most 5 % of the disk. A busy log fills it
    /// in seconds, which is enough to transfer leadership to another node. It also limits the
    /// [reserve file](super::reserve_file).
    pub reserve_bytes: u64,
    /// The time between two scans for damage (default: a day).
    pub scan_every: Duration,
}

impl StoreOptions {
    pub fn new(cluster: Name) -> Self {
        Self {
            cluster,
            segment_bytes: 64 << 20,
            journal_bytes: 1 << 20,
            cache_bytes: 32 << 20,
            reserve_bytes: 512 << 20,
            scan_every: Duration::from_secs(24 * 3600),
        }
    }
}
