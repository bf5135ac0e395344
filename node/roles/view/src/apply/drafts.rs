//! Decides which large transactions are [drafted](super::preparation) while their parts arrive.
//!
//! A draft only saves time at the commit. Whatever is not drafted is applied then, with the same
//! result. So views may differ in what they draft, and drop a draft whenever it is in the way.
//!
//! A view applies the parts after the commit in these cases:
//!
//! - The view has restarted since the parts arrived, is short of disk space, or is drafting four
//!   other transactions.
//! - Another transaction has meanwhile inserted or deleted one of the same facts, in a graph that
//!   the commit does not clear.
//! - Other transactions have changed more than four times as many facts between two batches as the
//!   draft has.
//! - Some inserted facts exist already, and the commit clears only some of their graphs, or deletes
//!   single facts.
//! - Such facts have more than 131,072 predicates and graphs.
//! - The transaction names a term by an id that the view lacks, or its commit leaves out a part.
//!
//! Deletes also wait for the commit if the transaction clears a graph, or if their rows were
//! meanwhile merged, deleted or cleared. They wait, too, if more than 131,072 of the facts are
//! absent, or are in segments of fewer than 65,536 rows. A part that is larger than an entry always
//! waits, and so do the last facts, which do not fill a batch of 50,000 inserts or 25,000 deletes.

use super::applier::Applier;
use super::preparation::{BATCH_PARTS_MAX, Preparation};
use crate::verdicts::{Owner, WrittenFacts};
use beam_store::StorageError;
use beam_wire::LogIndex;

/// Transactions that are drafted at once. Each keeps its newest parts in memory.
const DRAFTS_MAX: usize = 4;
/// A transaction makes room for another one when so many entries have followed its last part.
const IDLE_ENTRIES: u64 = 64;

/// About how much larger the segments of a part are than its entry.
const BYTES_PER_BODY_BYTE: usize = 4;

/// The transactions that are being drafted. The one with the newest part is last.
#[derive(Default)]
pub(super) struct Drafts(Vec<Drafted>);

struct Drafted {
    owner: Owner,
    last_part: LogIndex,
    preparation: Preparation,
}

impl Drafts {
    /// Removes the draft of a transaction.
    pub fn take(&mut self, owner: &Owner) -> Option<Preparation> {
        Some(self.0.remove(self.0.iter().position(|drafted| drafted.owner == *owner)?).preparation)
    }

    /// Drops all but those of some transactions.
    pub fn retain(&mut self, is_kept: impl Fn(&Owner) -> bool) {
        self.0.retain(|drafted| is_kept(&drafted.owner));
    }

    /// The size of their files.
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|drafted| drafted.preparation.bytes()).sum()
    }

    /// Whether another transaction can be drafted at an index.
    fn make_room(&mut self, index: LogIndex) -> bool {
        if self.0.len() == DRAFTS_MAX && self.0[0].last_part.0 + IDLE_ENTRIES < index.0 {
            self.0.remove(0);
        }
        self.0.len() < DRAFTS_MAX
    }
}

impl Applier {
    /// Adds the part in the entry that was just applied to the draft of its transaction.
    pub(super) fn draft(
        &mut self,
        owner: Owner,
        body: &[u8],
        part: Box<WrittenFacts>,
    ) -> Result<(), StorageError> {
        let (index, store) = (self.progress.applied, self.store.of(owner.database));
        let may_draft = self.verdicts.staged().first_evicted().is_none();
        let mut preparation = match self.drafts.take(&owner) {
            _ if !may_draft => return Ok(()),
            Some(preparation) => preparation,
            None if self.drafts.make_room(index) => {
                Preparation::new(&store, &self.ranges, self.verdicts.history())
            }
            None => return Ok(()),
        };
        // The part may fill a batch. Afterwards the share is set to what was really written.
        if !self.parts_share.grow((BATCH_PARTS_MAX * BYTES_PER_BODY_BYTE * body.len()) as u64) {
            return Ok(());
        }
        match preparation.add(&self.ranges, index, body, part) {
            Ok(true) => self.drafts.0.push(Drafted { owner, last_part: index, preparation }),
            Err(error) if !error.is_disk_full() => return Err(error),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "no room for a draft: the transaction is applied after its commit"
                )
            }
            Ok(false) => {}
        }
        self.parts_share.set(self.verdicts.staged().stored_bytes() + self.drafts.bytes());
        Ok(())
    }
}
