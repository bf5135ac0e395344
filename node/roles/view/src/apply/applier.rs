//! Applies runs of entries: judges them, and commits what they change in one batch. A large
//! transaction takes several batches ([`bulk`](super::bulk)).

use super::bulk::BulkApply;
use super::decode::decode_ahead;
use super::drafts::Drafts;
use super::error::ApplyError;
use super::facts::FactWriter;
use super::frequent::Searches;
use super::history::History;
use super::pace::Pace;
use super::partition_filter::keep_held;
use super::settle::Sweep;
use super::shards::transactions_per_task;
use super::terms::TermWriter;
use super::writes::Transactions;
use crate::integrity::load_checksums;
use crate::lookup::{SharedState, UncommittedParts};
use crate::verdicts::outcomes::Outcome;
use crate::verdicts::{
    CommittedBulk, Judged, Owner, StoredParts, Timeline, VerdictState, WrittenFacts, checkpoint,
};
use beam_disk::budget::Share;
use beam_store::checksums::{ChecksumChanges, ChecksumRanges, Checksums, ChecksumsAt};
use beam_store::{Batch, Clear, Progress, Snapshot, StorageError, Store, Unsettled};
use beam_wire::command::{BULK_FORMAT, Command, FORMAT, NewEpoch, STAMP_FORMAT, Stamp, Verdict};
use beam_wire::database::{DATABASES_FORMAT, Envelope, Erasure, bare};
use beam_wire::env::Size;
use beam_wire::message::log::Entry;
use beam_wire::{DatabaseId, LogIndex, Name};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Consecutive entries.
#[derive(Clone, Debug)]
pub struct Run {
    /// The index of the first entry.
    pub first: LogIndex,
    /// At least one entry.
    pub entries: Vec<Entry>,
}

/// What a view applies, and how.
#[derive(Clone, Debug)]
pub struct ApplyOptions {
    /// The cluster that the log must belong to.
    pub cluster: Name,
    /// The newest command format that the view reads.
    pub format: u16,
    /// How long versions stay readable.
    pub history: History,
    /// The timeline reaches at least this far back, also beyond the history.
    pub timeline: Duration,
    /// A verdict checkpoint is due after this many indexes.
    pub checkpoint_indexes: u64,
}

/// The default interval between verdict checkpoints. A restart judges at most this many entries
/// again, which takes seconds.
pub const CHECKPOINT_INDEXES: u64 = 65_536;

/// The most uncommitted transactions that a view reports. Others follow when these are committed or
/// released.
const UNCOMMITTED_MAX: usize = 1024;

/// The state of a view after a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// What can be read, as [`Store::overall_progress`] says it.
    pub progress: Progress,
    /// The last entry judged. Lower than what is applied while a restarted view catches up.
    pub judged: LogIndex,
    /// The view needs the log after this index: that of the newest verdict checkpoint, or the one
    /// before the first evicted part.
    pub checkpoint: LogIndex,
}

/// Applies the log to the disk of a view.
pub struct Applier {
    pub(super) options: ApplyOptions,
    pub(crate) store: Store,
    pub(super) shared: Arc<SharedState>,
    pub(super) verdicts: VerdictState,
    /// The progress of all databases together.
    pub(super) progress: Progress,
    /// The progress of each database in which something is unsettled.
    pub(super) unsettled: BTreeMap<DatabaseId, Progress>,
    /// The large transaction that is being applied: the last entry that was judged.
    pub(super) bulk: Option<BulkApply>,
    /// That transaction is applied, and the checkpoint that removes its parts is next.
    pub(super) has_spent_parts: bool,
    /// The large transactions that are written before their commit.
    pub(super) drafts: Drafts,
    /// The pass that completes counters and checksums.
    pub(super) sweep: Option<Sweep>,
    pub(super) searches: Searches,
    /// The index of the newest verdict checkpoint.
    checkpoint: LogIndex,
    /// Bytes of entries since that checkpoint.
    unsaved_bytes: u64,
    pace: Pace,
    /// The disk space of staged parts, and of their drafts.
    pub(super) parts_share: Share,
    terms: TermWriter,
    pub(super) ranges: ChecksumRanges,
    /// What the current run changes in the checksums.
    pub(super) changes: ChecksumChanges,
}

impl Applier {
    /// Continues after the last batch in the store.
    pub fn open(store: Store, options: ApplyOptions) -> Result<Applier, StorageError> {
        let ranges = ChecksumRanges::of(store.held());
        let checksums = load_checksums(&store, &ranges, drop)?;
        let progress = store.overall_progress();
        let own =
            store.databases().into_iter().map(|database| (database, store.of(database).progress()));
        let unsettled: BTreeMap<_, _> = own.filter(|(_, own)| !own.unsettled.is_empty()).collect();
        let (mut verdicts, outcomes) = checkpoint::load(&store.snapshot())?;
        let (judged, applied) = (verdicts.judged(), progress.applied);
        if judged > applied {
            let why = format!(
                "the verdict checkpoint is of entry {judged}, but only entries up to {applied} \
                 are applied"
            );
            return Err(StorageError::Damaged(why));
        }
        verdicts.set_newest_format(options.format);
        verdicts.set_threads(store.threads());
        let newest = ChecksumsAt { ranges: checksums, verdicts: verdicts.hash() };
        let checksums = Checksums::new(
            ranges.clone(),
            newest,
            applied,
            judged,
            unsettled.is_empty(),
            store.sizes().clone(),
        );
        let mut parts_share = store.budget().share(store.directory());
        parts_share.set(verdicts.staged().stored_bytes());
        let mut applier = Applier {
            pace: Pace::default(),
            parts_share,
            options,
            shared: Arc::new(SharedState::new(
                outcomes,
                Timeline::load(&store.snapshot())?,
                checksums,
            )),
            verdicts,
            progress,
            unsettled,
            bulk: None,
            has_spent_parts: false,
            drafts: Drafts::default(),
            sweep: None,
            searches: Searches::default(),
            checkpoint: judged,
            unsaved_bytes: 0,
            terms: TermWriter::new(store.clone()),
            store,
            ranges,
            changes: ChecksumChanges::default(),
        };
        applier.store.databases().into_iter().for_each(|database| applier.note_growth(database));
        applier.share_history();
        applier.share_uncommitted();
        Ok(applier)
    }

    /// The state in memory that is shared with readers.
    pub fn shared(&self) -> &Arc<SharedState> {
        &self.shared
    }

    /// The state that verdicts are made from.
    pub fn verdicts(&self) -> &VerdictState {
        &self.verdicts
    }

    /// The first index that it needs from the log.
    pub fn next(&self) -> LogIndex {
        self.verdicts.judged().next()
    }

    /// The current state.
    pub fn applied(&self) -> Applied {
        let before_evicted =
            self.verdicts.staged().first_evicted().map(|first| LogIndex(first.0 - 1));
        let checkpoint =
            before_evicted.map_or(self.checkpoint, |before| before.min(self.checkpoint));
        Applied { progress: self.progress.clone(), judged: self.verdicts.judged(), checkpoint }
    }

    /// How its caller is to divide entries into runs.
    pub fn pace(&self) -> &Pace {
        &self.pace
    }

    /// See [`Applier::pace`].
    pub fn set_pace(&mut self, pace: Pace) {
        self.pace = pace;
    }

    /// Applies a run. If it ends with a large transaction, that is applied by [`Applier::advance`].
    /// An `Ok` result is the same on every view; an `Err` stops only this one.
    ///
    /// # Panics
    /// If the run does not begin at [`Applier::next`].
    pub fn begin(&mut self, run: &Run) -> Result<Applied, ApplyError> {
        let cores = self.store.cores().clone();
        let _core = cores.occupy();
        let mut first = run.first;
        for entries in run.entries.chunk_by(|a, b| !is_bulk(a) && !is_bulk(b)) {
            while self.advance()? {}
            self.apply_entries(first, entries)?;
            first.0 += entries.len() as u64;
        }
        Ok(self.applied())
    }

    fn apply_entries(&mut self, first: LogIndex, entries: &[Entry]) -> Result<(), ApplyError> {
        self.verdicts.check_format()?;
        let is_new = first > self.progress.applied;
        let Found { transactions, part, bulk } = self.judge(first, entries)?;
        let judged = self.verdicts.judged();
        // A large transaction is the only entry of its chunk, and is not applied yet.
        let last = if bulk.is_some() { LogIndex(first.0 - 1) } else { judged };
        let due = bulk.is_none() && self.is_checkpoint_due();
        if last > self.progress.applied || due || part.is_some() {
            let store = self.store.clone();
            let mut batch = store.batch();
            if let Some(part) = &part {
                self.write_part(&mut batch, judged, part.owner, &part.body)?;
            }
            for (database, transactions) in &transactions {
                self.write(&mut batch, *database, transactions, |_| Vec::new())?;
            }
            for mut transactions in transactions.into_values() {
                // Freeing terms takes as long as encoding them.
                let per_task = transactions_per_task(&store, &transactions);
                store.cores().map(transactions.chunks_mut(per_task), |some| {
                    some.iter_mut().for_each(|(_, written)| written.terms.clear())
                });
            }
            self.commit(batch, last, due)?;
        } else {
            self.update_checksums();
        }
        if let Some(FoundPart { owner, body, written: Some(written) }) = part.filter(|_| is_new) {
            self.draft(owner, &body, written)?;
        }
        if let Some(bulk) = bulk {
            self.begin_bulk(judged, bulk);
        }
        self.drafts.retain(|owner| self.verdicts.staged().has(owner));
        self.share_history();
        self.share_uncommitted();
        Ok(())
    }

    /// Adds a part to a batch: its body if the node's budget allows that, else its stub.
    fn write_part(
        &mut self,
        batch: &mut Batch<'_>,
        index: LogIndex,
        owner: Owner,
        body: &Bytes,
    ) -> Result<(), StorageError> {
        // It is stored already if the entry is judged again.
        if self.store.part(index)?.as_ref() == Some(body) {
            return Ok(());
        }
        let mut has_room = self.parts_share.grow(body.len() as u64);
        if !has_room {
            self.drafts = Drafts::default();
            self.parts_share.set(self.verdicts.staged().stored_bytes() - body.len() as u64);
            has_room = self.parts_share.grow(body.len() as u64);
        }
        if has_room {
            checkpoint::write_part(batch, index, body);
        } else if let Some(stub) = self.verdicts.evict_part(index, owner) {
            checkpoint::write_part(batch, index, &stub);
        }
        Ok(())
    }

    /// Adds to a batch what transactions write to a database. `prepare` may change its progress,
    /// and returns what is cleared first.
    pub(super) fn write(
        &mut self,
        batch: &mut Batch<'_>,
        database: DatabaseId,
        transactions: &Transactions,
        prepare: impl FnOnce(&mut Unsettled) -> Vec<Clear>,
    ) -> Result<(), ApplyError> {
        let (snapshot, mut own) = self.open_database(batch, database);
        let (snapshot, clears) = (&snapshot, &prepare(&mut own.unsettled));
        clears.iter().for_each(|clear| batch.clear(*clear));

        let unhashed = own.unsettled.unhashed.last().copied();
        let facts =
            FactWriter { store: &self.store, snapshot, ranges: &self.ranges, clears, unhashed };
        facts.write(transactions, batch, &mut self.changes, &mut own)?;
        self.terms.write(batch, snapshot, transactions)?;
        self.close_database(batch, database, own);
        Ok(())
    }

    /// Directs a batch to a database. Returns what that has before the batch, and its progress for
    /// [`Applier::close_database`].
    pub(super) fn open_database(
        &self,
        batch: &mut Batch<'_>,
        database: DatabaseId,
    ) -> (Snapshot, Progress) {
        batch.select(database);
        let snapshot = self.store.of(database).snapshot();
        let own = snapshot.progress().clone();
        (snapshot, own)
    }

    /// Adds the progress of a database to the batch that is directed to it.
    pub(super) fn close_database(
        &mut self,
        batch: &mut Batch<'_>,
        database: DatabaseId,
        own: Progress,
    ) {
        match own.unsettled.is_empty() {
            true => self.unsettled.remove(&database),
            false => self.unsettled.insert(database, own.clone()),
        };
        self.searches.written.push(database);
        batch.put_own_progress(own);
    }

    /// Commits a batch, after which all entries up to `last` are applied. With `checkpoint`, it
    /// also has the state of the verdicts.
    pub(super) fn commit(
        &mut self,
        mut batch: Batch<'_>,
        last: LogIndex,
        checkpoint: bool,
    ) -> Result<(), ApplyError> {
        if checkpoint {
            checkpoint::write(
                &mut batch,
                &mut self.verdicts,
                &self.shared.outcomes(),
                self.checkpoint,
            );
            let mut timeline = self.shared.timeline();
            timeline.forget(&mut batch, self.progress.oldest, self.options.timeline);
            timeline.write(&mut batch, self.checkpoint);
        }
        let has_advanced = last > self.progress.applied;
        if has_advanced {
            assert!(last <= self.verdicts.judged(), "entry {last} is applied before it is judged");
            self.progress.applied = last;
            self.progress.rules = self.verdicts.rules().cloned();
            batch.put_catalog(self.verdicts.catalog().clone());
            self.raise_oldest();
        }
        self.give_up_history(&mut batch);
        let Progress { applied, oldest, .. } = self.progress;
        debug_assert!(oldest <= applied, "the oldest readable version {oldest} is not applied");
        debug_assert!(
            !checkpoint || self.verdicts.judged() <= applied,
            "a restart would skip entries after {applied}"
        );
        batch.put_progress(&self.progress);
        self.update_checksums();
        batch.put_checksums(self.shared.checksums().newest());
        batch.commit()?;
        self.progress = self.store.overall_progress();
        std::mem::take(&mut self.searches.written)
            .into_iter()
            .for_each(|database| self.note_growth(database));
        self.parts_share.set(self.verdicts.staged().stored_bytes() + self.drafts.bytes());
        if checkpoint {
            // The log is truncated up to a checkpoint as soon as its entry is durable, and this
            // entry may be so already.
            if !has_advanced {
                self.store.persist()?;
            }
            self.checkpoint = self.verdicts.judged();
            self.unsaved_bytes = 0;
        }
        Ok(())
    }

    /// Whether a checkpoint would save a restart, or a replica that copies this view, much judging.
    pub fn wants_checkpoint(&self) -> bool {
        self.bulk.is_none()
            && self
                .store
                .sizes()
                .is_reached(Size::RestingCheckpointBytes, self.unsaved_bytes as usize)
    }

    /// Whether a checkpoint would be of the newest version.
    pub fn can_checkpoint(&self) -> bool {
        self.bulk.is_none()
            && self.verdicts.rules().is_some()
            && self.verdicts.judged() == self.progress.applied
    }

    /// Writes a verdict checkpoint, durably.
    pub fn write_checkpoint(&mut self) -> Result<Applied, ApplyError> {
        let store = self.store.clone();
        self.commit(store.batch(), self.progress.applied, true)?;
        Ok(self.applied())
    }

    /// The first checkpoint is due as soon as the genesis is judged: without one, the view cannot
    /// be copied or backed up.
    pub(super) fn is_checkpoint_due(&self) -> bool {
        let first = self.checkpoint == LogIndex(0) && self.verdicts.rules().is_some();
        first
            || self.verdicts.staged().has_dropped()
            || self.verdicts.judged().0 - self.checkpoint.0 >= self.options.checkpoint_indexes
            || checkpoint::is_due(&self.verdicts, self.unsaved_bytes)
    }

    /// Judges entries. A restarted view has applied some of them already.
    fn judge(&mut self, first: LogIndex, entries: &[Entry]) -> Result<Found, ApplyError> {
        let mut found = Found::default();
        let mut index = first;
        let store = self.store.clone();
        for (entry, decoded) in decode_ahead(&store, entries) {
            let before = self.verdicts.hash();
            let outcome = match self.verdicts.judge_decoded(index, entry, decoded, &store)? {
                Judged::NoData => Outcome::Skip,
                Judged::Refused(verdict) => Outcome::Judged(verdict),
                Judged::RulesChanged => {
                    self.check_cluster()?;
                    Outcome::Judged(Verdict::Committed)
                }
                Judged::EpochBegan(begin) => {
                    self.check_epoch(index, begin)?;
                    Outcome::Judged(Verdict::Committed)
                }
                Judged::Committed(database, mut transaction) => {
                    if index > self.progress.applied {
                        keep_held(&mut transaction, self.store.held());
                        found.transactions.entry(database).or_default().push((index, transaction));
                    }
                    Outcome::Judged(Verdict::Committed)
                }
                Judged::Staged(owner, written) => {
                    if let Entry::Data { body, .. } = entry {
                        found.part = Some(FoundPart { owner, body: body.clone(), written });
                    }
                    Outcome::Judged(Verdict::Committed)
                }
                Judged::Bulk(bulk) => {
                    found.bulk = Some(bulk);
                    Outcome::Judged(Verdict::Committed)
                }
            };
            self.changes.verdicts(index, self.ranges.verdicts(), before, self.verdicts.hash());
            let window = self.verdicts.rules().map(|rules| rules.window);
            self.shared.outcomes().push(index, outcome, window);
            if let Entry::Data { body, .. } = entry {
                self.unsaved_bytes += body.len() as u64;
                if let Some(erasure) =
                    Erasure::of(body).filter(|erasure| self.is_in_force(*erasure))
                {
                    self.store.begin_erasure(index)?;
                    self.shared.give_up_before(erasure, LogIndex(index.0 - 1));
                }
                // Views of older formats do not know the timeline, and may copy this checkpoint.
                let has_stamps =
                    self.verdicts.rules().is_some_and(|rules| rules.format >= STAMP_FORMAT);
                if let Some(time) = Stamp::time_of(body).filter(|_| has_stamps) {
                    self.shared.timeline().note(index, time);
                }
            }
            index = index.next();
        }
        Ok(found)
    }

    /// To views of older formats, the erasure of one database is an entry without an effect.
    fn is_in_force(&self, erasure: Erasure) -> bool {
        erasure == Erasure::All
            || self.verdicts.rules().is_some_and(|rules| rules.format >= DATABASES_FORMAT)
    }

    /// After a restart, entries that are already applied are judged again. If an unknown epoch
    /// begins among them, or in place of a large transaction that is partly applied, the view has
    /// applied entries that are no longer in the log.
    fn check_epoch(&self, index: LogIndex, begin: NewEpoch) -> Result<(), ApplyError> {
        let applied = self.progress.written();
        match &self.progress.rules {
            Some(rules) if index <= applied && rules.epoch < begin.epoch => {
                Err(ApplyError::LeftBehind {
                    ours: rules.epoch,
                    found: begin.epoch,
                    kept: begin.kept,
                    applied,
                })
            }
            _ => Ok(()),
        }
    }

    fn check_cluster(&self) -> Result<(), ApplyError> {
        match self.verdicts.rules() {
            Some(rules) if rules.cluster != self.options.cluster => {
                let ours = self.options.cluster.clone();
                Err(ApplyError::OtherCluster { found: rules.cluster.clone(), ours })
            }
            _ => Ok(()),
        }
    }

    /// Adds the run's changes to the checksums.
    pub(super) fn update_checksums(&mut self) {
        let (changes, settled) = (std::mem::take(&mut self.changes), self.unsettled.is_empty());
        self.shared.checksums().add(
            changes,
            self.progress.applied,
            self.verdicts.judged(),
            settled,
        );
    }

    /// Shares which transactions have parts, and how much more space their commits will take.
    fn share_uncommitted(&self) {
        let staged = self.verdicts.staged();
        let transactions =
            Vec::from_iter(staged.transactions().take(UNCOMMITTED_MAX).map(|(_, found)| *found));
        let all_bytes: u64 = transactions.iter().map(|transaction| transaction.bytes).sum();
        // A commit fetches the parts that are not stored, and writes the segments that are not
        // drafted.
        let needed_bytes = all_bytes.saturating_sub(staged.stored_bytes())
            + all_bytes.saturating_sub(self.drafts.bytes());
        *self.shared.uncommitted() = UncommittedParts { transactions, needed_bytes };
    }

    /// Shares the write history with readers once it covers all applied entries.
    pub(super) fn share_history(&self) {
        let covers = self.verdicts.judged() >= self.progress.applied && self.bulk.is_none();
        if covers && self.verdicts.history().len() > 0 {
            self.shared.share_history(self.verdicts.history());
        }
    }
}

/// What judging some entries has found.
#[derive(Default)]
struct Found {
    /// The transactions to apply to each database.
    transactions: BTreeMap<DatabaseId, Vec<(LogIndex, Box<WrittenFacts>)>>,
    /// The part of a large transaction, which is the only one of its entries.
    part: Option<FoundPart>,
    /// The large transaction to apply.
    bulk: Option<Box<CommittedBulk>>,
}

/// An entry with a part of a large transaction, or with a piece of one.
struct FoundPart {
    owner: Owner,
    body: Bytes,
    /// What the part writes; none for a piece.
    written: Option<Box<WrittenFacts>>,
}

/// Whether an entry belongs to a large transaction, or drops a database. It is judged alone, so
/// that all parts before it are stored.
pub fn is_bulk(entry: &Entry) -> bool {
    let Entry::Data { body, .. } = entry else { return false };
    let has_bulk_format =
        Command::format_of(bare(body)).is_ok_and(|format| (BULK_FORMAT..=FORMAT).contains(&format));
    has_bulk_format || matches!(Envelope::of(body), Envelope::Drop(_))
}
