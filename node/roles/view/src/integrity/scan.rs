//! Reads everything that a view has, and compares it with what was applied.
//!
//! A scan takes a snapshot and reads every block of its files from the disk, past the page cache.
//! Then it reads the live facts and the past versions in every order and the terms of each
//! database, and the verdict checkpoint. So it also finds rows that are missing, or differ from
//! what was written. It reads in slices, so that look-ups can run in between.

use crate::verdicts::checkpoint;
use beam_remote::copy::received::check_term;
use beam_segments::{Lifetimes, Order, keys};
use beam_store::checksums::{Checksum, ChecksumRanges, hash_fact, hash_past_version, of_frequent};
use beam_store::{
    CheckpointPieces, Cursor, FactVersion, ScanStep, Selection, Snapshot, StorageError, Store,
    StoredFile, TermScan,
};
use beam_wire::env::Size;
use beam_wire::message::view::{KeyInterval, ScanReport, Served};
use beam_wire::{DatabaseId, LogIndex, SetHash, Space, TermId};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A scan of a snapshot.
pub struct Scan {
    /// The snapshot of the database that is being read.
    snapshot: Snapshot,
    ranges: ChecksumRanges,
    /// Past versions are included if they were deleted after the first index, up to and including
    /// the second.
    deleted: (LogIndex, LogIndex),
    /// The blocks of files that are still to be checked. Rows alone would not show all damage:
    /// parts of files are in memory.
    blocks: Vec<(Arc<StoredFile>, usize)>,
    next: VecDeque<(DatabaseId, Part)>,
    rows: Option<(Part, Rows)>,
    /// For each part with facts: the checksums of those in the default graph, and of those in named
    /// graphs.
    found: BTreeMap<Part, [Vec<Checksum>; 2]>,
    /// In the ranges of the term space: the subjects and objects of live facts whose terms are
    /// missing.
    missing_terms: Vec<Checksum>,
    /// The last subject or object, and the position of its range.
    last_term: Option<(Part, TermId, usize)>,
    looks_for_terms: bool,
    counts: BTreeMap<DatabaseId, Counts>,
    checkpoint: checkpoint::Verifier,
    records: u64,
}

/// What is read in one pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Live(Order),
    Past(Order),
    Terms,
    Checkpoint,
}

/// The rows of a part.
enum Rows {
    Facts(Order, Vec<Cursor>),
    Terms(TermScan),
    Checkpoint(CheckpointPieces),
}

/// The number of facts per predicate, in the default graph (false) and in named graphs (true).
pub type Counts = BTreeMap<(TermId, bool), u64>;

/// Computes the checksums and counters of a store that nothing writes to. `on_read` is called with
/// numbers of records that were read.
pub fn compute_checksums(
    store: &Store,
    ranges: &ChecksumRanges,
    mut on_read: impl FnMut(u64),
) -> Result<(Vec<Checksum>, BTreeMap<DatabaseId, Counts>), StorageError> {
    let mut scan = Scan::new(store.snapshot(), ranges.clone(), (LogIndex(0), LogIndex(0)));
    // One order per space suffices.
    scan.next.retain(|(_, part)| matches!(part, Part::Live(Order::Spog | Order::Opsg)));
    scan.blocks.clear();
    scan.looks_for_terms = false;
    let mut reported = 0;
    while scan.slice()?.is_some() {
        on_read(scan.records - reported);
        reported = scan.records;
    }
    let checksum = |(range, served): (usize, &Served)| match keys::orders(served.space).first() {
        Some(order) => scan.in_all_graphs(Part::Live(*order), range),
        None => Checksum::default(),
    };
    Ok((ranges.served().iter().enumerate().map(checksum).collect(), scan.counts))
}

impl Scan {
    /// A scan of everything in a snapshot. [`Scan::scanned`] includes the past versions that were
    /// deleted after the first index of `deleted`, up to and including the second, in the databases
    /// that exist then. Views drop the past of the others at different times.
    pub fn new(snapshot: Snapshot, ranges: ChecksumRanges, deleted: (LogIndex, LogIndex)) -> Scan {
        let orders =
            Order::ALL.into_iter().filter(|order| !ranges.of_space(order.space()).is_empty());
        let parts =
            orders.clone().map(Part::Live).chain(orders.map(Part::Past)).chain([Part::Terms]);
        let databases = Vec::from_iter(snapshot.of_all().map(|of_one| of_one.database()));
        let of_databases =
            databases.iter().flat_map(|database| parts.clone().map(|part| (*database, part)));
        let blocks = snapshot
            .files()
            .flat_map(|file| (0..file.hashes().blocks.len()).rev().map(|i| (file.clone(), i)));
        Scan {
            blocks: blocks.collect(),
            next: of_databases.chain([(DatabaseId::DEFAULT, Part::Checkpoint)]).collect(),
            counts: databases.iter().map(|database| (*database, Counts::new())).collect(),
            missing_terms: ranges.empty(),
            snapshot,
            ranges,
            deleted,
            rows: None,
            found: BTreeMap::new(),
            last_term: None,
            looks_for_terms: true,
            checkpoint: checkpoint::Verifier::default(),
            records: 0,
        }
    }

    /// Reads the next slice. Returns its size in bytes; none when everything was read.
    pub fn slice(&mut self) -> Result<Option<u64>, StorageError> {
        if let Some((file, block)) = self.blocks.pop() {
            return Ok(Some(file.block_on_disk(block)?.len() as u64));
        }
        let (part, mut rows) = match self.rows.take() {
            Some(rows) => rows,
            None => {
                let Some((database, part)) = self.next.pop_front() else { return Ok(None) };
                (self.snapshot, self.last_term) = (self.snapshot.of(database), None);
                (part, self.open(part)?)
            }
        };
        let (mut bytes, sizes) = (0, self.snapshot.sizes().clone());
        for _ in (0..).take_while(|rows| !sizes.is_reached(Size::ScanRows, *rows)) {
            let Some(read) = self.read(part, &mut rows)? else { return Ok(Some(bytes)) };
            bytes += read as u64;
            self.records += u64::from(read > 0);
        }
        self.rows = Some((part, rows));
        Ok(Some(bytes))
    }

    fn open(&mut self, part: Part) -> Result<Rows, StorageError> {
        let (order, lifetimes) = match part {
            Part::Live(order) => (order, Lifetimes::LIVE),
            Part::Past(order) => {
                (order, Lifetimes::deleted_between(self.deleted.0, self.deleted.1))
            }
            Part::Terms => {
                return Ok(Rows::Terms(
                    self.snapshot.terms_in(KeyInterval { from: Bytes::new(), to: None })?,
                ));
            }
            Part::Checkpoint => return Ok(Rows::Checkpoint(self.snapshot.checkpoint_pieces(&[]))),
        };
        self.found.entry(part).or_insert_with(|| [self.ranges.empty(), self.ranges.empty()]);
        if part == Part::Past(order) && !self.has_past_of(self.snapshot.database()) {
            return Ok(Rows::Facts(order, Vec::new()));
        }
        Ok(Rows::Facts(order, self.snapshot.cursors(&Selection::of(order, lifetimes))?))
    }

    fn has_past_of(&self, database: DatabaseId) -> bool {
        self.snapshot.catalog().has(database, self.deleted.1)
    }

    /// Reads at most one record. Returns its size in bytes; none at the end.
    fn read(&mut self, part: Part, rows: &mut Rows) -> Result<Option<usize>, StorageError> {
        match rows {
            Rows::Facts(order, cursors) => {
                match cursors.last_mut().map(Cursor::step).transpose()? {
                    Some(ScanStep::Found(version)) => {
                        self.add(part, *order, version).map(|()| Some(3 * keys::ID_BYTES))
                    }
                    Some(ScanStep::Skipped) => Ok(Some(0)),
                    Some(ScanStep::End) | None => Ok(cursors.pop().map(|_| 0)),
                }
            }
            Rows::Terms(terms) => {
                let Some((id, text)) = terms.next().transpose()? else { return Ok(None) };
                if !id.is_literal() {
                    self.ranges
                        .find(Space::Term, id.point())
                        .ok_or_else(|| part.outside_ranges())?;
                }
                check_term(&id, &text).map_err(|_| {
                    StorageError::Damaged(format!("the term {id} is not as it was written"))
                })?;
                Ok(Some(keys::ID_BYTES + text.len()))
            }
            Rows::Checkpoint(pieces) => match pieces.next().transpose()? {
                Some((key, piece)) => {
                    self.checkpoint.add(&key, &piece).map(|()| Some(key.len() + piece.len()))
                }
                None => self.checkpoint.finish().map(|_| None),
            },
        }
    }

    /// Adds a version to the checksum of its range.
    fn add(
        &mut self,
        part: Part,
        order: Order,
        (fact, inserted, deleted): FactVersion,
    ) -> Result<(), StorageError> {
        let term = if order.space() == Space::Subject { fact.subject } else { fact.object };
        let range = match self.last_term {
            // Computing a point takes long, and neighbours often have the same term.
            Some((last_part, last, range)) if (last_part, last) == (part, term) => range,
            _ => {
                if matches!(part, Part::Live(Order::Spog | Order::Opsg)) && self.looks_for_terms {
                    self.look_for_term(&term)?;
                }
                let range = self
                    .ranges
                    .find(order.space(), term.point())
                    .ok_or_else(|| part.outside_ranges())?;
                self.last_term.insert((part, term, range)).2
            }
        };
        let (database, is_named) = (self.snapshot.database(), fact.graph != TermId::DEFAULT_GRAPH);
        if part == Part::Live(Order::Spog) {
            *self
                .counts
                .entry(database)
                .or_default()
                .entry((fact.predicate, is_named))
                .or_default() += 1;
        }
        let hash = match deleted {
            None => hash_fact(database, &fact, inserted),
            Some(deleted) => hash_past_version(database, &fact, inserted, deleted),
        };
        self.found.get_mut(&part).expect("the part was opened")[usize::from(is_named)][range]
            .add(hash);
        Ok(())
    }

    /// Marks the range of a term that the view should store and does not. That is no proof of
    /// damage, because a faulty writer can name any id. But all replicas then lack the term.
    fn look_for_term(&mut self, id: &TermId) -> Result<(), StorageError> {
        if let Some(range) = self.ranges.find(Space::Term, id.point()).filter(|_| !id.is_inline())
            && !self.snapshot.has_term(id)?
        {
            self.missing_terms[range] = Checksum { count: 1, hash: SetHash::default() };
        }
        Ok(())
    }

    fn in_all_graphs(&self, part: Part, range: usize) -> Checksum {
        let [mut all, named] = self.found[&part].each_ref().map(|checksums| checksums[range]);
        all.count += named.count;
        all.hash += named.hash;
        all
    }

    /// The first difference between the disk and what was applied, after everything was read.
    /// `applied` must be as of the index of the snapshot, whose clears must be settled.
    pub fn difference(&self, applied: &[Checksum]) -> Option<String> {
        for part in self.found.keys().copied() {
            let (Part::Live(order) | Part::Past(order)) = part else { continue };
            for range in self.ranges.of_space(order.space()) {
                // There are no checksums of past versions or of named graphs, but the orders of a
                // space must agree.
                let expected = match part {
                    Part::Live(Order::Gspo) => self.found[&Part::Live(Order::Spog)][1][range],
                    Part::Past(Order::Gspo) => self.found[&Part::Past(Order::Spog)][1][range],
                    Part::Past(Order::Posg) => self.in_all_graphs(Part::Past(Order::Spog), range),
                    Part::Live(_) => applied[range],
                    _ => continue,
                };
                if let Some(how) = describe_difference(self.in_all_graphs(part, range), expected) {
                    let Served { space, range } = self.ranges.served()[range];
                    return Some(format!("{how} in {} of {space} {range}", part.name()));
                }
            }
        }
        self.counts
            .iter()
            .find_map(|(database, counts)| wrong_counter(&self.snapshot.of(*database), counts))
    }

    /// The result, to be compared with other views.
    pub fn scanned(&self) -> ScanReport {
        let mut past = Vec::new();
        for order in [Order::Spog, Order::Opsg]
            .into_iter()
            .filter(|order| self.found.contains_key(&Part::Past(*order)))
        {
            let ranges = 0..self.ranges.served().len();
            let found: Vec<Checksum> =
                ranges.map(|range| self.in_all_graphs(Part::Past(order), range)).collect();
            past.extend(self.ranges.to_message(order.space(), &found));
        }
        past.extend(self.ranges.to_message(Space::Term, &self.missing_terms));
        past.extend(of_frequent(&self.snapshot));

        let shortened =
            self.snapshot.shortened_histories().filter(|(database, _)| self.has_past_of(*database));
        let oldest = shortened
            .map(|(_, oldest)| oldest)
            .max()
            .unwrap_or(self.snapshot.overall_progress().oldest);
        ScanReport { past, oldest, records: self.records }
    }
}

fn wrong_counter(snapshot: &Snapshot, counts: &Counts) -> Option<String> {
    for key @ (predicate, named) in
        snapshot.counters().map(|(key, _)| key).chain(counts.keys().copied())
    {
        let (counter, count) =
            (snapshot.count(&predicate, named), counts.get(&key).copied().unwrap_or(0));
        if counter != count {
            return Some(format!(
                "the counter of predicate {predicate} is {counter}, but there are {count} facts"
            ));
        }
    }
    let (counter, count) = (snapshot.progress().facts, counts.values().sum::<u64>());
    (counter != count)
        .then(|| format!("the counter of all facts is {counter}, but there are {count}"))
}

impl Part {
    fn name(self) -> String {
        match self {
            Part::Live(order) => format!("the live facts ({})", order.name()),
            Part::Past(order) => format!("the past versions ({})", order.name()),
            Part::Terms => "the terms".to_owned(),
            Part::Checkpoint => "the verdict checkpoint".to_owned(),
        }
    }

    fn outside_ranges(self) -> StorageError {
        StorageError::Damaged(format!("{} include some outside the view's ranges", self.name()))
    }
}

fn describe_difference(found: Checksum, expected: Checksum) -> Option<String> {
    if found == expected {
        return None;
    }
    Some(match found.count == expected.count {
        true => format!("{} records are not all as they were written", found.count),
        false => format!("there are {} records instead of {}", found.count, expected.count),
    })
}

#[cfg(test)]
mod tests;
