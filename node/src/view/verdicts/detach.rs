//! Makes a restored verdict checkpoint independent of entries that are lost.
//!
//! A view needs the entries after its checkpoint to start, and those of evicted parts to commit their transactions. A backup that was taken
//! without the log has neither. All views that are restored from it get the same replacement, so their verdicts agree.

use super::checkpoint::{self, PART, index_of_part};
use super::outcomes::Outcome;
use crate::view::storage::{StorageError, Store};
use beam_wire::LogIndex;

/// Moves the checkpoint to an index, as if the entries in between had no data, and drops the transactions that have evicted parts.
///
/// Returns whether it has moved. The write history then lacks the writes of those entries, so no version before `to` may be read; and
/// the ids of their transactions are unknown.
pub fn detach_from_log(store: &Store, to: LogIndex) -> Result<bool, StorageError> {
    let snapshot = store.snapshot();
    let (mut verdicts, mut outcomes) = checkpoint::load(&snapshot)?;
    let (from, window) = (verdicts.judged(), verdicts.rules().map(|rules| rules.window));
    let mut batch = store.batch();
    for row in snapshot.checkpoint_rows(PART) {
        let (key, _) = row?;
        if index_of_part(&key)? > from {
            batch.remove_checkpoint_piece(&key);
        }
    }
    verdicts.drop_evicted();
    while verdicts.judged() < to {
        verdicts.skip();
        outcomes.push(verdicts.judged(), Outcome::Skip, window);
    }
    checkpoint::write(&mut batch, &mut verdicts, &outcomes, from);
    batch.commit()?;
    Ok(from < to)
}
