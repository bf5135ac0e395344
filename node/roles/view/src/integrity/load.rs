//! The checksums of a view that is being opened.
//!
//! Checksums are missing after a copy, and in the data of some earlier programs. They are then
//! computed from all facts, together with the counters. This may take minutes. Views do it while
//! they bootstrap, and report the progress.

use super::scan::compute_checksums;
use beam_store::checksums::{Checksum, ChecksumRanges};
use beam_store::{Progress, StorageError, Store, Unsettled};
use beam_wire::LogIndex;

/// Whether the checksums are stored, or the store is empty.
pub fn has_checksums(store: &Store) -> bool {
    let snapshot = store.snapshot();
    snapshot.progress().applied == LogIndex(0) || snapshot.checksums().is_some()
}

/// Returns the stored checksums, or computes and stores them. `on_read` is called with numbers of
/// records that were read.
pub fn load_checksums(
    store: &Store,
    ranges: &ChecksumRanges,
    on_read: impl FnMut(u64),
) -> Result<Vec<Checksum>, StorageError> {
    if let Some(stored) = store.snapshot().checksums() {
        return Ok(stored.to_vec());
    }
    let (checksums, all_counts) = compute_checksums(store, ranges, on_read)?;
    let mut batch = store.batch();
    for (database, counts) in all_counts {
        batch.select(database);
        for ((predicate, named), count) in &counts {
            batch.put_count(predicate, *named, *count);
        }

        let before = store.of(database).progress();
        // Exactly the live facts were read, so nothing is left to add or to subtract.
        let unsettled = Unsettled { applying: before.unsettled.applying, ..Unsettled::default() };
        batch.put_own_progress(Progress { facts: counts.values().sum(), unsettled, ..before });
    }
    batch.put_checksums(&checksums);
    batch.commit()?;
    Ok(checksums)
}
