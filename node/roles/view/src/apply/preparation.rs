//! Writes the inserts of one large transaction as segments before it is committed, and finds the
//! rows of its [deletes](super::deletes).
//!
//! The store has each live fact once, and only the commit says which graphs are cleared. So each
//! fact goes to one of two [`Draft`]s: *new* if the store lacks it, and *present* if the store has
//! it. The commit decides:
//!
//! | the transaction | the view adopts |
//! | --- | --- |
//! | clears all graphs that have present facts, as a replacement does | both drafts |
//! | clears none of them, and deletes nothing | the new facts |
//! | does anything else | nothing |
//!
//! Other transactions may insert a new fact meanwhile, or delete a present one. Before each batch
//! and before the commit, their changes are looked up in the drafts. The graph of such a fact is
//! *disturbed*, and nothing is adopted unless the commit clears it.

use super::deletes::DeleteDraft;
use super::facts::{CountChanges, add_counts, counter_of};
use super::shards::Shard;
use super::terms::TermWriter;
use super::writes::{Write, Writes};
use crate::verdicts::{CommittedBulk, SlotSet, WriteHistory, WrittenFacts};
use beam_segments::{Lifetimes, Order};
use beam_store::checksums::ChecksumRanges;
use beam_store::{Batch, Draft, ScanStep, Selection, Snapshot, StorageError, Store};
use beam_wire::command::Command;
use beam_wire::env::Size;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Fact, LogIndex, Range, Space, TermId};
use std::collections::{BTreeMap, BTreeSet};

/// Parts in a batch. Those with few facts may have long terms.
pub(super) const BATCH_PARTS_MAX: usize = 16;
/// Parts wait in memory until they have this many bytes before compression, even if they do not
/// fill a batch.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// A delete finds its row in each order, so it counts as so many facts of a batch. Readers wait for
/// a whole batch.
const DELETE_WEIGHT: usize = 2;
/// The graphs and the predicates that are remembered of a transaction, about 40 bytes each.
const REMEMBERED_MAX: usize = 1 << 17;
/// Looking up so many changes of other transactions takes as long as applying one fact.
const CHANGES_PER_FACT: usize = 4;

/// The drafts of one transaction.
pub(super) struct Preparation {
    store: Store,
    /// The parts of the next batch.
    waiting: Vec<(LogIndex, Box<WrittenFacts>)>,
    waiting_bytes: usize,
    /// The hash of the body of each part, waiting or drafted.
    bodies: BTreeMap<LogIndex, [u8; 32]>,
    new: Facts,
    present: Facts,
    present_graphs: BTreeSet<TermId>,
    disturbed_graphs: BTreeSet<TermId>,
    /// The changes of other transactions were looked up as far as this entry.
    compared: LogIndex,
    /// The slots of the write history that the drafted parts write.
    slots: SlotSet,
    terms: TermWriter,
    /// The draft of the deletes; none if they have proved too many to be drafted.
    deletes: Option<DeleteDraft>,
}

/// A draft, and the numbers of its facts.
pub(super) struct Facts {
    pub draft: Draft,
    pub counts: CountChanges,
    count: usize,
}

/// What a commit takes over.
pub(super) struct Prepared {
    pub facts: Vec<Facts>,
    /// The entries of the parts whose inserts need no more work.
    pub parts: BTreeSet<LogIndex>,
    /// What these parts write to the history, with their deletes.
    pub slots: SlotSet,
    /// The deletes of these parts.
    pub deletes: Option<DeleteDraft>,
}

impl Preparation {
    pub fn new(store: &Store, ranges: &ChecksumRanges, history: &WriteHistory) -> Preparation {
        let empty = || Facts { draft: store.draft(), counts: CountChanges::new(), count: 0 };
        Preparation {
            store: store.clone(),
            waiting: Vec::new(),
            waiting_bytes: 0,
            bodies: BTreeMap::new(),
            new: empty(),
            present: empty(),
            present_graphs: BTreeSet::new(),
            disturbed_graphs: BTreeSet::new(),
            compared: LogIndex(0),
            slots: SlotSet::new(history),
            terms: TermWriter::new(store.clone()),
            deletes: Some(DeleteDraft::new(store, ranges)),
        }
    }

    /// The size of its files.
    pub fn bytes(&self) -> u64 {
        self.new.draft.bytes() + self.present.draft.bytes()
    }

    /// Adds the part at an index, and writes a batch if that is full. Returns false if the drafts
    /// must be dropped.
    pub fn add(
        &mut self,
        ranges: &ChecksumRanges,
        index: LogIndex,
        body: &[u8],
        part: Box<WrittenFacts>,
    ) -> Result<bool, StorageError> {
        self.bodies.insert(index, blake3::hash(body).into());
        self.waiting.push((index, part));
        self.waiting_bytes += Command::bytes_of(body);
        let facts = self
            .waiting
            .iter()
            .map(|(_, part)| DELETE_WEIGHT * part.deletes.len() + part.inserts.len())
            .sum();
        let is_full = self.store.sizes().is_reached(Size::BulkFacts, facts)
            || self.waiting.len() >= BATCH_PARTS_MAX
            || self.waiting_bytes >= WAITING_BYTES_MAX;
        if !is_full {
            return Ok(true);
        }
        self.waiting_bytes = 0;
        let snapshot = self.store.snapshot();
        let is_usable = self.compare(&snapshot)? && self.write_batch(ranges, &snapshot)?;
        let graphs = self.present_graphs.len() + self.disturbed_graphs.len();
        Ok(is_usable
            && graphs + self.new.counts.len() + self.present.counts.len() <= REMEMBERED_MAX)
    }

    /// What the commit can adopt, if anything. All entries before it are applied.
    pub fn finish(mut self, commit: &CommittedBulk) -> Result<Option<Prepared>, StorageError> {
        for (index, _) in &self.waiting {
            self.bodies.remove(index);
        }
        // A part that was sent twice is in the log twice, and the commit names only one of its
        // entries.
        let named = commit.parts.iter().flatten().filter(|index| self.bodies.contains_key(index));
        let parts: BTreeSet<LogIndex> = named.copied().collect();
        let named_bodies: BTreeSet<&[u8; 32]> =
            parts.iter().map(|index| &self.bodies[index]).collect();
        let are_named = self.bodies.values().all(|body| named_bodies.contains(body));
        if parts.is_empty() || !are_named || !self.compare(&self.store.snapshot())? {
            return Ok(None);
        }
        let is_cleared = |graph: &TermId| commit.clears.iter().any(|graphs| graphs.matches(graph));
        let is_stale = !self.disturbed_graphs.iter().all(is_cleared);
        let facts = if is_stale && !is_planted(Bug::StaleDraftAdopted) {
            return Ok(None);
        } else if self.present_graphs.iter().all(is_cleared) {
            vec![self.new, self.present]
        } else if !self.present_graphs.iter().any(is_cleared) && !commit.deletes {
            vec![self.new]
        } else {
            return Ok(None);
        };
        // A clear comes first, and may take the same rows.
        let deletes = self.deletes.filter(|_| commit.deletes && commit.clears.is_empty());
        Ok(Some(Prepared { facts, parts, slots: self.slots, deletes }))
    }

    /// Finds the graphs that other transactions have disturbed since the last call. Returns false
    /// if their changes are gone, or if that would take longer than applying the drafted facts
    /// again.
    fn compare(&mut self, snapshot: &Snapshot) -> Result<bool, StorageError> {
        let applied = snapshot.progress().applied;
        let since = std::mem::replace(&mut self.compared, applied);
        if self.present.count > 0 && snapshot.expired_until() > since {
            return Ok(false);
        }
        let inserted = Lifetimes { inserted: [since.0 + 1, applied.0], ..Lifetimes::LIVE };
        let changes =
            [(&self.new, inserted), (&self.present, Lifetimes::deleted_between(since, applied))];
        let has_all_subjects = self.store.held().covers(Space::Subject, &Range::ALL);
        let orders: &[Order] =
            if has_all_subjects { &[Order::Spog] } else { &[Order::Spog, Order::Opsg] };
        let mut steps_left = CHANGES_PER_FACT * (self.new.count + self.present.count);
        for (facts, changed) in changes.into_iter().filter(|(facts, _)| facts.count > 0) {
            let draft = facts.draft.snapshot();
            for order in orders {
                let mut cursors = snapshot.cursors(&Selection::of(*order, changed))?;
                while let Some(cursor) = cursors.last_mut() {
                    match cursor.step()? {
                        ScanStep::End => drop(cursors.pop()),
                        _ if steps_left == 0 => return Ok(false),
                        ScanStep::Skipped => steps_left -= 1,
                        ScanStep::Found((fact, ..)) => {
                            steps_left -= 1;
                            if draft.find_all(*order, &[&fact])?[0].is_some() {
                                self.disturbed_graphs.insert(fact.graph);
                            }
                        }
                    }
                }
            }
        }
        Ok(true)
    }

    /// Drafts the parts that wait. Returns false if a term is missing: the store may have it by the
    /// time of the commit.
    fn write_batch(
        &mut self,
        ranges: &ChecksumRanges,
        snapshot: &Snapshot,
    ) -> Result<bool, StorageError> {
        let mut parts = std::mem::take(&mut self.waiting);
        if let Some(deletes) = &mut self.deletes
            && !deletes.add(ranges, snapshot, &parts)?
        {
            self.deletes = None;
        }
        for (_, part) in &mut parts {
            self.slots.add(part);
            part.deletes.clear();
        }
        let (store, drafts) =
            (&self.store, [self.new.draft.snapshot(), self.present.draft.snapshot()]);
        let shards = store.cores().try_map(Shard::all(store, &parts), |shard| {
            let writes = Writes::of(ranges, &snapshot.progress().frequent, &parts, shard);
            Classified::of(store, snapshot, &drafts, writes)
        })?;
        let (mut new, mut present) = (store.batch(), store.batch());
        for shard in shards {
            self.new.add(&mut new, shard.new);
            self.present.add(&mut present, shard.present);
            self.present_graphs.extend(shard.present_graphs);
        }

        // The new facts are adopted in any case, so they come first and get all pins.
        let has_terms = self.terms.write(&mut new, snapshot, &parts)?
            && (self.present.count == 0 || self.terms.write(&mut present, snapshot, &parts)?);
        if has_terms {
            new.commit_to(&self.new.draft)?;
            present.commit_to(&self.present.draft)?;
        }
        Ok(has_terms)
    }
}

impl Facts {
    fn add(&mut self, batch: &mut Batch<'_>, further: FurtherFacts<'_>) {
        batch.absorb(further.batch);
        self.count += further.count;
        add_counts(&mut self.counts, further.counts);
    }
}

/// The facts of one shard that no draft has yet.
struct Classified<'a> {
    new: FurtherFacts<'a>,
    present: FurtherFacts<'a>,
    present_graphs: BTreeSet<TermId>,
}

struct FurtherFacts<'a> {
    batch: Batch<'a>,
    counts: CountChanges,
    count: usize,
}

impl<'a> Classified<'a> {
    fn of(
        store: &'a Store,
        snapshot: &Snapshot,
        drafts: &[Snapshot; 2],
        writes: [Writes; 2],
    ) -> Result<Classified<'a>, StorageError> {
        let empty = || FurtherFacts { batch: store.batch(), counts: CountChanges::new(), count: 0 };
        let (mut new, mut present, mut present_graphs) = (empty(), empty(), BTreeSet::new());
        new.batch.reserve_ids(writes[0].terms());
        for all in writes {
            let [in_store, in_new, in_present] =
                [snapshot, &drafts[0], &drafts[1]].map(|of| all.find_in(of));
            let (in_store, in_new, in_present) = (in_store?, in_new?, in_present?);
            for (i, (fact, writes)) in
                all.by_fact().enumerate().filter(|(i, _)| in_new[*i].or(in_present[*i]).is_none())
            {
                if in_store[i].is_some() {
                    present_graphs.insert(fact.graph);
                    present.add(fact, &writes[0]);
                } else {
                    new.add(fact, &writes[0]);
                }
            }
        }
        Ok(Classified { new, present, present_graphs })
    }
}

impl FurtherFacts<'_> {
    fn add(&mut self, fact: Fact, write: &Write) {
        self.batch.put_version(write.orders(), &(fact, LogIndex(0), None));
        self.count += 1;
        if let [Some(_in_subject_space), _] = write.ranges {
            *self.counts.entry(counter_of(&fact)).or_default() += 1;
        }
    }
}
