//! Makes a restored verdict checkpoint independent of entries that are lost.
//!
//! A view needs the entries after its checkpoint to start, and those of evicted parts to commit
//! their transactions. A backup that was taken without the log has neither. All views that are
//! restored from it get the same replacement, so their verdicts agree.

use super::checkpoint;
use beam_store::{StorageError, Store};
use beam_wire::LogIndex;

/// Replaces a checkpoint that is older than an index by a [blank one](checkpoint::write_blank). Of
/// one at that index, it drops the transactions that have evicted parts.
///
/// Returns whether it was replaced. The write history then lacks the last entries, so no version
/// before `to` may be read.
pub fn detach_from_log(store: &Store, to: LogIndex) -> Result<bool, StorageError> {
    let snapshot = store.snapshot();
    let (mut verdicts, outcomes) = checkpoint::load(&snapshot)?;
    let from = verdicts.judged();
    let mut batch = store.batch();
    if let Some(rules) = verdicts.rules().filter(|_| from < to) {
        checkpoint::write_blank(&mut batch, &snapshot, to, rules.clone());
        return batch.commit().map(|()| true);
    }
    verdicts.drop_evicted();
    checkpoint::write(&mut batch, &mut verdicts, &outcomes, from);
    batch.commit().map(|()| false)
}
