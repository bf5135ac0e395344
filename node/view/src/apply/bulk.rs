//! Applies large transactions, in as many batches as they have parts.
//!
//! Until the last batch, readers still read the version before: they ignore facts that were inserted since, and find
//! those that were deleted among the past versions. After a restart, the transaction is applied again from its beginning,
//! which changes nothing that is done already.

use super::applier::{Applied, Applier, ApplyError};
use crate::storage::{Clear, StorageError};
use crate::verdicts::{CommittedBulk, Joined, WrittenFacts, read_part};
use beam_wire::{LogIndex, Space};
use std::collections::VecDeque;

/// A large transaction that is being applied.
pub(super) struct BulkApply {
    at: LogIndex,
    transaction: CommittedBulk,
    /// Whether its facts are written. A restarted view may have done that, and only needs the history of writes.
    writes: bool,
    steps: VecDeque<Step>,
}

/// One batch.
struct Step {
    /// The position of the part; none for the facts in the last entry.
    part: Option<usize>,
    /// Whether its writes must still be noted in the history.
    note: bool,
    deletes: bool,
    inserts: bool,
}

impl BulkApply {
    fn new(at: LogIndex, transaction: CommittedBulk, writes: bool) -> BulkApply {
        let parts = transaction.parts.len();
        let all = || std::iter::once(None).chain((0..parts).map(Some));
        let step = |part: Option<usize>| Step { part, note: part.is_some(), deletes: true, inserts: true };
        // All deletes come before all inserts.
        let two_passes = parts > 0 && transaction.deletes && writes;
        let steps = match two_passes {
            false => all().map(step).collect(),
            true => {
                let deletes = all().map(|part| Step { inserts: false, ..step(part) });
                deletes.chain(all().map(|part| Step { deletes: false, note: false, ..step(part) })).collect()
            }
        };
        BulkApply { at, transaction, writes, steps }
    }
}

impl Applier {
    /// Whether a large transaction is being applied.
    pub fn is_applying(&self) -> bool {
        self.bulk.is_some()
    }

    pub(super) fn begin_bulk(&mut self, at: LogIndex, transaction: Box<CommittedBulk>) {
        assert!(self.bulk.is_none(), "entry {at} begins before the large transaction before it is applied");
        let writes = at > self.progress.applied;
        if writes {
            for space in [Space::Subject, Space::Object] {
                self.shared.recent_deletions(space).forget(at);
            }
            let clears = &mut self.progress.unsettled.clears;
            // It may be applied for the second time.
            clears.retain(|clear| clear.at != at);
            clears.extend(transaction.clears.iter().map(|graphs| Clear { graphs: *graphs, at }));
        }
        self.bulk = Some(BulkApply::new(at, *transaction, writes));
    }

    /// Applies the next part of a large transaction. Returns whether there was one.
    pub fn advance(&mut self) -> Result<bool, ApplyError> {
        let Some(mut bulk) = self.bulk.take() else { return Ok(false) };
        let at = bulk.at;
        let Some(step) = bulk.steps.pop_front() else { return Ok(false) };
        let mut written = match step.part {
            None => bulk.own(&step),
            Some(part) => {
                let entries = &bulk.transaction.parts[part];
                let Joined::Part(part, ids) = read_part(bulk.transaction.id, entries, &self.store, false)? else {
                    return Err(StorageError::Damaged(format!("a part of entry {at} is invalid")).into());
                };
                WrittenFacts::of_part(part, ids)
            }
        };
        if step.note {
            // Before the batch is committed: readers that see the batch must also find its writes.
            let before = self.verdicts.hash();
            self.verdicts.note_writes(at, &written);
            self.changes.verdicts(at, self.ranges.verdicts(), before, self.verdicts.hash());
        }
        if !step.deletes {
            written.deletes.clear();
        }
        if !step.inserts {
            written.inserts.clear();
        }
        let done = bulk.steps.is_empty();
        if bulk.writes {
            self.progress.unsettled.applying = (!done).then_some(at);
            let store = self.store.clone();
            let mut batch = store.batch();
            self.write(&mut batch, &[(at, Box::new(written))])?;
            // The checkpoint removes the parts.
            self.commit(batch, if done { at } else { self.progress.applied }, done)?;
        } else {
            self.update_checksums();
        }
        if !done {
            self.bulk = Some(bulk);
        }
        self.share_history();
        Ok(true)
    }

    /// As [`Applier::advance`], and returns the new state.
    pub fn advanced(&mut self) -> Result<Applied, ApplyError> {
        self.advance()?;
        Ok(self.applied())
    }
}

impl BulkApply {
    /// The facts in the last entry, for a step.
    fn own(&mut self, step: &Step) -> WrittenFacts {
        let own = &mut self.transaction.own;
        WrittenFacts {
            terms: std::mem::take(&mut own.terms),
            ids: own.ids.clone(),
            points: own.points.clone(),
            deletes: if step.deletes { std::mem::take(&mut own.deletes) } else { Vec::new() },
            inserts: if step.inserts { std::mem::take(&mut own.inserts) } else { Vec::new() },
        }
    }
}
