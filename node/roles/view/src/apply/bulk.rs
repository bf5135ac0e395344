//! Applies large transactions after their commit.
//!
//! The first batch clears graphs, and adopts what was [drafted](super::drafts). Usually that is
//! nearly all. The other deletes and inserts follow, a few parts in each batch.
//!
//! Until the last batch, readers still read the version before: they ignore facts that were
//! inserted since, and still find those that were deleted. After a restart, the transaction is
//! applied again from its beginning, which changes nothing that is done already.
//!
//! A verdict checkpoint then removes the parts. It is a batch of its own, so that readers of the
//! new version do not wait for it.

use super::applier::{Applied, Applier};
use super::error::ApplyError;
use super::facts::{CountChanges, write_counts};
use super::preparation::{BATCH_PARTS_MAX, Preparation, Prepared};
use crate::verdicts::{CommittedBulk, Joined, Reading, WrittenFacts, read_part};
use beam_store::{Clear, StorageError, Unsettled};
use beam_wire::env::Size;
use beam_wire::probe::{Branch, reached};
use beam_wire::{DatabaseId, LogIndex};
use std::collections::VecDeque;

/// A large transaction that is being applied.
pub(super) struct BulkApply {
    at: LogIndex,
    transaction: CommittedBulk,
    /// Whether its facts are written. A restarted view may have done that, and only needs the
    /// history of writes.
    writes: bool,
    /// Until the first batch.
    preparation: Option<Preparation>,
    steps: VecDeque<PartPass>,
}

/// One part, in one pass.
#[derive(Clone, Copy)]
struct PartPass {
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
        let step = |part: Option<usize>| PartPass {
            part,
            note: part.is_some(),
            deletes: true,
            inserts: true,
        };
        // All deletes come before all inserts.
        let two_passes = parts > 0 && transaction.deletes && writes;
        let steps = match two_passes {
            false => all().map(step).collect(),
            true => {
                let deletes = all().map(|part| PartPass { inserts: false, ..step(part) });
                deletes
                    .chain(all().map(|part| PartPass { deletes: false, note: false, ..step(part) }))
                    .collect()
            }
        };
        BulkApply { at, transaction, writes, preparation: None, steps }
    }
}

impl Applier {
    /// Whether a large transaction is being applied, or needs its checkpoint.
    pub fn is_applying(&self) -> bool {
        self.bulk.is_some() || self.has_spent_parts
    }

    pub(super) fn begin_bulk(&mut self, at: LogIndex, transaction: Box<CommittedBulk>) {
        assert!(
            self.bulk.is_none(),
            "entry {at} begins before the large transaction before it is applied"
        );
        let writes = at > self.progress.applied;
        let preparation =
            self.drafts.take(&transaction.owner).filter(|_| writes && self.is_first_batch(at));
        self.bulk = Some(BulkApply { preparation, ..BulkApply::new(at, *transaction, writes) });
    }

    /// Applies the next parts of a large transaction. Returns whether there was one.
    pub fn advance(&mut self) -> Result<bool, ApplyError> {
        if std::mem::take(&mut self.has_spent_parts) {
            return self.write_checkpoint().map(|_| true);
        }
        let Some(mut bulk) = self.bulk.take() else { return Ok(false) };
        if let Some(preparation) = bulk.preparation.take()
            && let Some(prepared) = preparation.finish(&bulk.transaction)?
        {
            self.adopt(&mut bulk, prepared)?;
            self.bulk = Some(bulk);
            return Ok(true);
        }
        let (at, mut parts, mut facts) = (bulk.at, Vec::new(), 0);
        // A batch has parts of one pass only: a fact that it deleted and inserted would not change.
        let pass = bulk.steps.front().map(|step| step.inserts);
        while !self.store.sizes().is_reached(Size::BulkFacts, facts)
            && parts.len() < BATCH_PARTS_MAX
            && let Some(step) =
                bulk.steps.front().filter(|step| Some(step.inserts) == pass).copied()
        {
            bulk.steps.pop_front();
            let written = self.read_step(&mut bulk, &step)?;
            facts += written.deletes.len() + written.inserts.len();
            parts.push((at, Box::new(written)));
        }
        let done = bulk.steps.is_empty();
        let has_parts = !bulk.transaction.parts.is_empty();
        if bulk.writes {
            let store = self.store.clone();
            let mut batch = store.batch();
            self.write(&mut batch, bulk.database(), &parts, |unsettled| {
                let clears = bulk.begin_clears(unsettled);
                unsettled.applying = (!done).then_some(at);
                clears
            })?;
            let checkpoint = done && !has_parts && self.is_checkpoint_due();
            self.commit(batch, if done { at } else { self.progress.applied }, checkpoint)?;
        } else {
            self.update_checksums();
        }
        if done {
            self.has_spent_parts = has_parts && self.can_checkpoint();
        } else {
            self.bulk = Some(bulk);
        }
        self.share_history();
        Ok(true)
    }

    /// Whether the store has nothing of the transaction at an index. That is not so if it is
    /// applied for the second time.
    fn is_first_batch(&self, at: LogIndex) -> bool {
        self.progress.unsettled.applying != Some(at)
    }

    /// Commits the first batch, with the drafts, and drops the steps that these replace.
    fn adopt(&mut self, bulk: &mut BulkApply, prepared: Prepared) -> Result<(), ApplyError> {
        let Prepared { facts, parts, slots, deletes } = prepared;
        reached(Branch::DraftAdopted);
        let (at, database) = (bulk.at, bulk.database());
        let store = self.store.of(database);
        let (mut batch, mut counts) = (store.batch(), CountChanges::new());
        let (snapshot, mut own) = self.open_database(&mut batch, database);
        bulk.begin_clears(&mut own.unsettled).into_iter().for_each(|clear| batch.clear(clear));
        for facts in facts {
            batch.adopt(facts.draft, at);
            facts
                .counts
                .into_iter()
                .for_each(|(counter, count)| *counts.entry(counter).or_default() += count);
        }
        let deletes = deletes.map(|deletes| deletes.finish(&store, at)).transpose()?.flatten();
        let has_deletes = deletes.is_some();
        if let Some((tombstones, changes)) = deletes {
            reached(Branch::DeletesAdopted);
            batch.adopt_tombstones(tombstones);
            changes
                .counts
                .into_iter()
                .for_each(|(counter, count)| *counts.entry(counter).or_default() += count);
            for (range, facts) in
                changes.checksums.into_iter().enumerate().filter(|(_, facts)| facts.count > 0)
            {
                self.changes.remove(at, range, facts);
            }
            changes.left.iter().for_each(|fact| bulk.transaction.own.add_delete(fact));
        }
        write_counts(&mut batch, &snapshot, &counts, &mut own)?;
        own.unsettled.applying = Some(at);
        own.unsettled.unhashed.push(at);
        self.close_database(&mut batch, database, own);
        let before = self.verdicts.hash();
        self.verdicts.note_slots(database, at, &slots);
        self.changes.verdicts(at, self.ranges.verdicts(), before, self.verdicts.hash());
        bulk.steps.retain_mut(|step| {
            let is_drafted =
                step.part.is_some_and(|part| parts.contains(&bulk.transaction.parts[part][0]));
            step.note &= !is_drafted;
            !(is_drafted && (step.inserts || has_deletes))
        });
        self.commit(batch, self.progress.applied, false)
    }

    /// Reads the facts that a step writes.
    fn read_step(
        &mut self,
        bulk: &mut BulkApply,
        step: &PartPass,
    ) -> Result<WrittenFacts, ApplyError> {
        let at = bulk.at;
        let mut written = match step.part {
            None => bulk.own(step),
            Some(part) => {
                let entries = &bulk.transaction.parts[part];
                let Joined::Part(part, ids) =
                    read_part(bulk.transaction.owner.id, entries, &self.store, Reading::ToApply)?
                else {
                    return Err(
                        StorageError::Damaged(format!("a part of entry {at} is invalid")).into()
                    );
                };
                WrittenFacts::of_part(part, ids)
            }
        };
        if step.note {
            // Before the batch is committed: readers that see the batch must also find its writes.
            let before = self.verdicts.hash();
            self.verdicts.note_writes(bulk.database(), at, &written);
            self.changes.verdicts(at, self.ranges.verdicts(), before, self.verdicts.hash());
        }
        if !step.deletes {
            written.deletes.clear();
        }
        if !step.inserts {
            written.inserts.clear();
        }
        Ok(written)
    }

    /// As [`Applier::advance`], and returns the new state.
    pub fn advanced(&mut self) -> Result<Applied, ApplyError> {
        self.advance()?;
        Ok(self.applied())
    }
}

impl BulkApply {
    fn database(&self) -> DatabaseId {
        self.transaction.owner.database
    }

    /// The clears of the next batch, which it notes as unsettled: those of the transaction, if the
    /// batch is its first one.
    fn begin_clears(&self, unsettled: &mut Unsettled) -> Vec<Clear> {
        let graphs = self.transaction.clears.iter().filter(|_| unsettled.applying != Some(self.at));
        let clears: Vec<Clear> =
            graphs.map(|graphs| Clear { graphs: *graphs, at: self.at }).collect();
        unsettled.clears.extend(&clears);
        clears
    }

    /// The facts in the last entry, for a step.
    fn own(&mut self, step: &PartPass) -> WrittenFacts {
        let own = &mut self.transaction.own;
        WrittenFacts {
            terms: if step.inserts { std::mem::take(&mut own.terms) } else { Vec::new() },
            ids: own.ids.clone(),
            points: own.points.clone(),
            deletes: if step.deletes { std::mem::take(&mut own.deletes) } else { Vec::new() },
            inserts: if step.inserts { std::mem::take(&mut own.inserts) } else { Vec::new() },
        }
    }
}
