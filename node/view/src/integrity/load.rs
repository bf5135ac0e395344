//! The checksums of a view that is being opened.
//!
//! Checksums are missing after a copy, and after entries were applied by an older program that has no checksums. They
//! are then computed from all facts and terms, together with the counters, and stored with their index. This may take
//! minutes. Views do it while they bootstrap, and report the progress.

use super::scan::compute_checksums;
use crate::storage::checksums::{Checksum, ChecksumRanges};
use crate::storage::{StorageError, Store};
use beam_wire::LogIndex;

/// Whether the checksums are stored, or the store is empty.
pub fn has_checksums(store: &Store, ranges: &ChecksumRanges) -> Result<bool, StorageError> {
    let applied = store.progress().applied;
    Ok(applied == LogIndex(0) || store.checksums(ranges, applied)?.is_some())
}

/// Returns the stored checksums, or computes and stores them. `on_read` is called with numbers of records that were
/// read.
pub fn load_checksums(
    store: &Store,
    ranges: &ChecksumRanges,
    on_read: impl FnMut(u64),
) -> Result<Vec<Checksum>, StorageError> {
    let mut progress = store.progress();
    if let Some(stored) = store.checksums(ranges, progress.applied)? {
        return Ok(stored);
    }
    let (checksums, counts) = compute_checksums(store, ranges, on_read)?;
    progress.facts = counts.values().sum();
    let mut batch = store.batch();
    for ((predicate, named), count) in &counts {
        batch.put_count(predicate, *named, *count);
    }
    ranges.served().iter().zip(&checksums).for_each(|(range, checksum)| batch.put_checksum(range, checksum));
    batch.put_checksums_index(progress.applied);
    batch.put_progress(&progress);
    batch.commit()?;
    Ok(checksums)
}
