//! Completes counters and checksums after changes that take effect at once, whatever their size.
//!
//! Such a change leaves a [`Debt`]. A pass then reads the facts that it has changed, a few at a
//! time between other work. The pass writes nothing until its end, so after a restart it simply
//! begins again.

use super::applier::{Applied, Applier};
use super::error::ApplyError;
use super::facts::{CountChanges, counter_of, write_counts};
use beam_segments::{Lifetimes, Order};
use beam_store::checksums::{Checksum, ChecksumRanges, hash_fact};
use beam_store::{
    Clear, ClearedGraphs, Cursor, FactVersion, Frequent, Progress, ScanStep, Selection, Snapshot,
    StorageError, Unsettled,
};
use beam_wire::command::CLEARS_MAX;
use beam_wire::env::Size;
use beam_wire::{LogIndex, Range, Space, TermId};
use std::collections::BTreeSet;

/// With more clears than this, entries wait for the pass: each state has a copy of the list.
const CLEARS_UNSETTLED_MAX: usize = 16 * CLEARS_MAX;
/// So many clears share one pass over the object space.
const OBJECT_CLEARS_TOGETHER: usize = 1024;
/// After clears of more facts, that pass is not put off: whoever wants checksums later would wait
/// long for it.
const OBJECTS_PUT_OFF_MAX: u64 = 16_384;
/// With more adopted drafts that are not hashed, entries wait for the pass: merges keep all that is
/// deleted meanwhile.
const UNHASHED_MAX: usize = 16;
/// Skipping a page takes as long as hashing so many facts.
const SKIPPED_PAGE_ROWS: usize = 8;

/// What a pass settles.
enum Debt {
    /// The facts of these clears are subtracted from the counters, and from the checksums of the
    /// subject space. A view that has all subjects finds those of the object space among them.
    Clears(Vec<Clear>),
    /// Any other view must scan the object space, which has no order by graph. Only checksums
    /// depend on that, so it is put off.
    ObjectClears(Vec<Clear>),
    /// The facts that this entry has inserted are added to the checksums. Their hashes include its
    /// index, which no draft knows.
    Unhashed(LogIndex),
    /// The facts that some frequent pairs had at an index are subtracted from the checksums of the
    /// object space.
    GivenUp(LogIndex, Frequent),
}

/// One pass over the facts of a debt.
pub(super) struct Sweep {
    snapshot: Snapshot,
    debt: Debt,
    /// What is still to be read, and the spaces in which its facts count.
    selections: Vec<(Selection, &'static [Space])>,
    cursors: Vec<Cursor>,
    spaces: &'static [Space],
    /// What was found.
    checksums: Vec<Checksum>,
    counts: CountChanges,
}

impl Sweep {
    fn new(
        snapshot: Snapshot,
        debt: Debt,
        has_all_subjects: bool,
        ranges: &ChecksumRanges,
    ) -> Sweep {
        let spaces: &[Space] =
            if has_all_subjects { &[Space::Subject, Space::Object] } else { &[Space::Subject] };
        let by_subject = |lifetimes| (Selection::of(Order::Spog, lifetimes), spaces);
        let by_object = |lifetimes| (Selection::of(Order::Opsg, lifetimes), &[Space::Object][..]);
        let selections = match &debt {
            Debt::Clears(clears) => match named_graphs(clears) {
                Some(graphs) => {
                    let of_graph = |graph| {
                        Selection::of(Order::Gspo, deleted_by(clears)).with_prefix(&[graph])
                    };
                    graphs.into_iter().map(|graph| (of_graph(graph), spaces)).collect()
                }
                None => vec![by_subject(deleted_by(clears))],
            },
            Debt::ObjectClears(clears) => vec![by_object(deleted_by(clears))],
            Debt::GivenUp(at, frequent) => {
                let (all, spaces) = by_object(Lifetimes::at(*at));
                frequent
                    .pairs()
                    .iter()
                    .map(|pair| (all.with_frequent().with_prefix(pair), spaces))
                    .collect()
            }
            Debt::Unhashed(at) => {
                let inserted = Lifetimes { inserted: [at.0; 2], ..Lifetimes::ALL };
                [by_subject(inserted)]
                    .into_iter()
                    .chain((!has_all_subjects).then(|| by_object(inserted)))
                    .collect()
            }
        };
        let (cursors, counts) = Default::default();
        Sweep { snapshot, debt, selections, cursors, spaces, checksums: ranges.empty(), counts }
    }

    /// Reads some rows. Returns whether that were the last.
    fn read_some(&mut self, ranges: &ChecksumRanges) -> Result<bool, StorageError> {
        let (sizes, mut rows) = (self.snapshot.sizes().clone(), 0);
        while !sizes.is_reached(Size::SettleRows, rows) {
            rows += 1;
            match self.cursors.last_mut().map(Cursor::step).transpose()? {
                Some(ScanStep::Found(version)) => self.add(version, ranges),
                Some(ScanStep::Skipped) => rows += SKIPPED_PAGE_ROWS,
                Some(ScanStep::End) => drop(self.cursors.pop()),
                None => {
                    let Some((selection, spaces)) = self.selections.pop() else { return Ok(true) };
                    (self.cursors, self.spaces) = (self.snapshot.cursors(&selection)?, spaces);
                }
            }
        }
        Ok(false)
    }

    fn add(&mut self, version: FactVersion, ranges: &ChecksumRanges) {
        let (fact, inserted, _) = version;
        match &self.debt {
            Debt::Clears(clears) | Debt::ObjectClears(clears) if !is_cleared(clears, version) => {
                return;
            }
            Debt::Clears(_) => *self.counts.entry(counter_of(&fact)).or_default() -= 1,
            Debt::ObjectClears(_) | Debt::Unhashed(_) | Debt::GivenUp(..) => {}
        }
        let hash = hash_fact(self.snapshot.database(), &fact, inserted);
        let is_only_by_subject = self.spaces.contains(&Space::Subject)
            && self.snapshot.progress().frequent.has_fact(&fact);
        let spaces = if is_only_by_subject { &[Space::Subject] } else { self.spaces };
        for range in spaces.iter().filter_map(|space| ranges.find(*space, fact.point(*space))) {
            self.checksums[range].add(hash);
        }
    }
}

/// The graphs of some clears; none unless all of them have names.
fn named_graphs(clears: &[Clear]) -> Option<BTreeSet<TermId>> {
    clears
        .iter()
        .map(
            |clear| if let ClearedGraphs::Named(graph) = clear.graphs { Some(graph) } else { None },
        )
        .collect()
}

/// The versions that were deleted from the first to the last of at least one clear.
fn deleted_by(clears: &[Clear]) -> Lifetimes {
    Lifetimes::deleted_between(LogIndex(clears[0].at.0 - 1), clears[clears.len() - 1].at)
}

/// Whether one of some clears has deleted a version. An entry's clears come first, so it deletes no
/// fact of their graphs singly.
fn is_cleared(clears: &[Clear], (fact, inserted, deleted): FactVersion) -> bool {
    let first = clears.partition_point(|clear| Some(clear.at) < deleted);
    let mut of_entry = clears[first..].iter().take_while(|clear| Some(clear.at) == deleted);
    of_entry.any(|clear| clear.deletes(&fact.graph, inserted))
}

impl Applier {
    /// Whether [`Applier::settle`] has work to do now.
    pub fn is_unsettled(&self) -> bool {
        self.sweep.is_some()
            || self.unsettled.values().any(|own| self.has_debt(own))
            || self.next_search().is_some()
    }

    /// Whether debts must be settled before more entries are applied.
    pub fn must_settle(&self) -> bool {
        self.unsettled.values().any(|own| {
            let Unsettled { clears, object_clears, unhashed, .. } = &own.unsettled;
            clears.len() + object_clears.len() > CLEARS_UNSETTLED_MAX
                || unhashed.len() > UNHASHED_MAX
        })
    }

    /// Goes on with the pass. Does nothing while a large transaction is being applied.
    pub fn settle(&mut self) -> Result<Applied, ApplyError> {
        if self.bulk.is_none()
            && let Some(database) = self.next_search()
        {
            self.give_up_frequent(database)?;
        }
        if self.bulk.is_none()
            && let Some(mut sweep) = self.sweep.take().or_else(|| self.begin_sweep())
        {
            match sweep.read_some(&self.ranges)? {
                true => self.finish_sweep(sweep)?,
                false => self.sweep = Some(sweep),
            }
        }
        Ok(self.applied())
    }

    fn has_debt(&self, own: &Progress) -> bool {
        let Unsettled { clears, given_up, .. } = &own.unsettled;
        !clears.is_empty()
            || given_up.is_some()
            || self.unhashed(own).is_some()
            || self.are_objects_due(own)
    }

    /// The oldest entry whose facts can be hashed. After a restart, the last one may not have all
    /// of them yet.
    fn unhashed(&self, own: &Progress) -> Option<LogIndex> {
        own.unsettled.unhashed.first().copied().filter(|at| *at <= self.progress.applied)
    }

    /// Whether the pass over the object space can wait no longer. Until it has run, merges keep the
    /// facts that it must read.
    fn are_objects_due(&self, own: &Progress) -> bool {
        let clears = &own.unsettled.object_clears;
        let Some(first) = clears.first() else { return false };
        first.at <= own.oldest.max(self.progress.oldest)
            || clears.len() >= OBJECT_CLEARS_TOGETHER
            || self.shared.are_checksums_wanted()
    }

    fn has_all_subjects(&self) -> bool {
        self.store.held().covers(Space::Subject, &Range::ALL)
    }

    /// The database with the oldest debt is next.
    fn begin_sweep(&self) -> Option<Sweep> {
        let indebted = self.unsettled.iter().filter(|(_, own)| self.has_debt(own));
        let (database, own) = indebted.min_by_key(|(_, own)| own.unsettled.first())?;
        let snapshot = self.store.of(*database).snapshot();
        Some(Sweep::new(snapshot, self.next_debt(own)?, self.has_all_subjects(), &self.ranges))
    }

    fn next_debt(&self, own: &Progress) -> Option<Debt> {
        let unsettled = &own.unsettled;
        if let Some((at, frequent)) = unsettled.given_up.clone() {
            return Some(Debt::GivenUp(at, frequent));
        }
        Some(match self.unhashed(own) {
            _ if self.are_objects_due(own) => Debt::ObjectClears(unsettled.object_clears.clone()),
            Some(at) if unsettled.clears.first().is_none_or(|clear| at < clear.at) => {
                Debt::Unhashed(at)
            }
            _ if unsettled.clears.is_empty() => return None,
            _ => Debt::Clears(unsettled.clears.clone()),
        })
    }

    fn finish_sweep(
        &mut self,
        Sweep { snapshot, debt, checksums, counts, .. }: Sweep,
    ) -> Result<(), ApplyError> {
        let (store, applied, has_all_subjects) =
            (self.store.clone(), self.progress.applied, self.has_all_subjects());
        let database = snapshot.database();
        let mut batch = store.batch();
        let (snapshot, mut own) = self.open_database(&mut batch, database);
        write_counts(&mut batch, &snapshot, &counts, &mut own)?;
        for (range, facts) in checksums.into_iter().enumerate().filter(|(_, facts)| facts.count > 0)
        {
            match debt {
                Debt::Clears(_) | Debt::ObjectClears(_) | Debt::GivenUp(..) => {
                    self.changes.remove(applied, range, facts)
                }
                Debt::Unhashed(_) => self.changes.add_all(applied, range, facts),
            }
        }
        let unsettled = &mut own.unsettled;
        match debt {
            Debt::Clears(clears) => {
                if counts.values().sum::<i64>().unsigned_abs() > OBJECTS_PUT_OFF_MAX {
                    self.shared.set_checksums_wanted(true);
                }
                unsettled.clears.drain(..clears.len());
                unsettled.object_clears.extend(clears.into_iter().filter(|_| !has_all_subjects));
            }
            Debt::ObjectClears(clears) => drop(unsettled.object_clears.drain(..clears.len())),
            Debt::GivenUp(..) => unsettled.given_up = None,
            Debt::Unhashed(at) => unsettled.unhashed.retain(|unhashed| *unhashed != at),
        }
        self.close_database(&mut batch, database, own);
        if self.unsettled.is_empty() {
            self.shared.set_checksums_wanted(false);
        }
        self.commit(batch, applied, false)
    }
}
