//! Reads everything that a view has on disk, and compares it with what was applied.
//!
//! A scan takes a snapshot and reads every order, the live facts and the past versions, the terms, the counters and the
//! verdict checkpoint. The engine itself reports blocks with a wrong checksum. The scan also finds rows that are
//! missing, or differ from what was written. It reads in slices, so that look-ups can run in between.

use crate::storage;
use crate::storage::checksums::{Checksum, ChecksumRanges, hash_fact, hash_past_version, hash_term};
use crate::storage::{LiveScan, Snapshot, StorageError, Store, StoredFile, TermScan, orders, read_counter};
use crate::verdicts::checkpoint;
use beam_segments::keys;
use beam_segments::keys::Order;
use beam_wire::env::Size;
use beam_wire::message::view::{KeyInterval, RangeChecksum, ScanReport, Served};
use beam_wire::{Fact, LogIndex, SetHash, Space, TermId};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A scan of a snapshot.
pub struct Scan {
    snapshot: Snapshot,
    ranges: ChecksumRanges,
    /// Past versions are included if they were deleted after the first index, up to and including the second.
    deleted: (LogIndex, LogIndex),
    /// The blocks of files that are still to be checked. Rows alone would not show all damage: parts of files are in memory.
    blocks: Vec<(Arc<StoredFile>, usize)>,
    next: VecDeque<Part>,
    rows: Option<(Part, Rows)>,
    found: BTreeMap<Part, Vec<Checksum>>,
    last_range: Option<(Space, TermId, usize)>,
    counting: Option<Counting>,
    counts: Counts,
    hot: BTreeMap<Order, Hot>,
    checkpoint: checkpoint::Verifier,
    /// The first wrong count.
    miscounted: Option<String>,
    records: u64,
}

/// What is read in one pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Live(Order),
    Past(Order),
    Hot,
    Terms,
    Counters,
    Checkpoint,
}

/// The rows of a part.
enum Rows {
    Live(Order, LiveScan),
    Terms(TermScan),
    Stored(storage::Scan),
}

/// The number of facts per predicate, in the default graph (false) and in named graphs (true).
pub type Counts = BTreeMap<(TermId, bool), u64>;

/// The live facts of the current predicate, in the default graph and in named graphs.
struct Counting {
    predicate: TermId,
    counts: [u64; 2],
}

/// The number of hot facts in an order, counted by their marks and by their separate rows. Reading a mark without a
/// separate row fails. So if the two numbers are equal, no separate row lacks its mark either.
#[derive(Default)]
struct Hot {
    /// Rows of the order that only mark their fact as hot.
    marks: u64,
    /// Separate rows of hot facts that the order holds.
    rows: u64,
}

/// Computes the checksums and counters of a store that nothing writes to. `on_read` is called with numbers of records
/// that were read.
pub fn compute_checksums(
    store: &Store,
    ranges: &ChecksumRanges,
    mut on_read: impl FnMut(u64),
) -> Result<(Vec<Checksum>, Counts), StorageError> {
    let mut scan = Scan::new(store.snapshot(), ranges.clone(), (LogIndex(0), LogIndex(0)));
    // One order per space suffices. The one that is sorted by predicate also gives the counters.
    scan.next.retain(|part| matches!(part, Part::Live(Order::Posg | Order::Opsg) | Part::Terms));
    scan.blocks.clear();
    let mut reported = 0;
    while scan.slice()?.is_some() {
        on_read(scan.records - reported);
        reported = scan.records;
    }
    let mut checksums = ranges.empty();
    for (part, found) in &scan.found {
        let of_space = ranges.of_space(part.space());
        checksums[of_space.clone()].copy_from_slice(&found[of_space]);
    }
    Ok((checksums, scan.counts))
}

impl Scan {
    /// A scan of everything in a snapshot. [`Scan::scanned`] includes the past versions that were deleted after the
    /// first index of `deleted`, up to and including the second.
    pub fn new(snapshot: Snapshot, ranges: ChecksumRanges, deleted: (LogIndex, LogIndex)) -> Scan {
        let held = |space: &Space| !ranges.of_space(*space).is_empty();
        let orders: Vec<Order> = Space::ALL.iter().filter(|s| held(s)).flat_map(|s| orders(*s)).copied().collect();
        let mut next: VecDeque<Part> = orders.iter().map(|order| Part::Live(*order)).collect();
        next.extend(orders.iter().map(|order| Part::Past(*order)));
        next.push_back(Part::Hot);
        if held(&Space::Term) {
            next.push_back(Part::Terms);
        }
        // Counters are compared with the facts, so they are read after those.
        next.extend([Part::Counters, Part::Checkpoint]);
        let blocks = snapshot.files().flat_map(|file| (0..file.hashes().blocks.len()).rev().map(|i| (file.clone(), i)));
        Scan {
            blocks: blocks.collect(),
            snapshot,
            ranges,
            deleted,
            next,
            rows: None,
            found: BTreeMap::new(),
            last_range: None,
            counting: None,
            counts: Counts::new(),
            hot: BTreeMap::new(),
            checkpoint: checkpoint::Verifier::default(),
            miscounted: None,
            records: 0,
        }
    }

    /// Reads the next slice. Returns its size in bytes; none when everything was read.
    pub fn slice(&mut self) -> Result<Option<u64>, StorageError> {
        if let Some((file, block)) = self.blocks.pop() {
            return Ok(Some(file.block(block)?.len() as u64));
        }
        let (part, mut rows) = match self.rows.take() {
            Some(rows) => rows,
            None => {
                let Some(part) = self.next.pop_front() else { return Ok(None) };
                self.found.insert(part, self.ranges.empty());
                (part, self.open(part)?)
            }
        };
        let (mut bytes, sizes) = (0, self.snapshot.sizes().clone());
        for _ in (0..).take_while(|rows| !sizes.is_reached(Size::ScanRows, *rows)) {
            let Some(read) = self.read(part, &mut rows)? else {
                self.end(part, &rows)?;
                return Ok(Some(bytes));
            };
            bytes += read as u64;
            self.records += 1;
        }
        self.rows = Some((part, rows));
        Ok(Some(bytes))
    }

    fn open(&self, part: Part) -> Result<Rows, StorageError> {
        let all = KeyInterval { from: Bytes::new(), to: None };
        Ok(match part {
            Part::Live(order) => Rows::Live(order, self.snapshot.live_range(order, &all)?),
            Part::Past(order) => Rows::Stored(self.snapshot.past_range(order, &all)),
            Part::Hot => Rows::Stored(self.snapshot.hot_rows()),
            Part::Terms => Rows::Terms(self.snapshot.terms_range(&all)?),
            Part::Counters => Rows::Stored(self.snapshot.counters()),
            Part::Checkpoint => Rows::Stored(self.snapshot.checkpoint_pieces()?),
        })
    }

    /// Reads one row. Returns its size in bytes; none at the end.
    fn read(&mut self, part: Part, rows: &mut Rows) -> Result<Option<usize>, StorageError> {
        match rows {
            Rows::Live(order, rows) => {
                let Some((fact, inserted)) = rows.next().transpose()? else { return Ok(None) };
                if *order == Order::Posg {
                    self.count(&fact)?;
                }
                self.add_hash(part, term_of(part.space(), &fact), hash_fact(&fact, inserted))?;
                Ok(Some(3 * keys::ID_BYTES))
            }
            Rows::Terms(terms) => {
                let Some((id, term)) = terms.next().transpose()? else { return Ok(None) };
                self.add_hash(part, id, hash_term(&id, &term.text))?;
                Ok(Some(keys::ID_BYTES + term.text.len()))
            }
            Rows::Stored(rows) => {
                let Some((key, value)) = rows.next().transpose()? else { return Ok(None) };
                self.add(part, &key, &value).map(|()| Some(key.len() + value.len()))
            }
        }
    }

    fn add(&mut self, part: Part, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        match part {
            Part::Live(_) | Part::Terms => unreachable!("live facts and terms are not read as bytes"),
            Part::Past(order) => {
                let (fact, deleted, inserted) = keys::read_past(order, key)?;
                let (after, until) = self.deleted;
                if deleted <= after || deleted > until {
                    return Ok(());
                }
                self.add_hash(part, term_of(part.space(), &fact), hash_past_version(&fact, inserted, deleted))
            }
            Part::Hot => self.add_hot(&keys::read_live(Order::Spog, key)?),
            Part::Counters => {
                let (of, counter) = read_counter(key, value)?;
                // Counters of existing facts were compared when the facts were read. This one stays, at 0, after its
                // last fact was deleted.
                if !self.counts.contains_key(&of) {
                    self.compare_counter(&of.0, counter, 0);
                }
                Ok(())
            }
            Part::Checkpoint => self.checkpoint.add(key, value),
        }
    }

    /// Adds a record to the checksum of the range that contains a term.
    fn add_hash(&mut self, part: Part, id: TermId, hash: SetHash) -> Result<(), StorageError> {
        let range = self.find_range(part, id)?;
        let checksum = &mut self.found.get_mut(&part).expect("the part was opened")[range];
        checksum.count += 1;
        checksum.hash += hash;
        Ok(())
    }

    /// The position of the range that contains a term. Computing its point takes long, and adjacent rows often have the
    /// same term.
    fn find_range(&mut self, part: Part, id: TermId) -> Result<usize, StorageError> {
        let space = part.space();
        if let Some((last_space, last_id, range)) = self.last_range
            && (last_space, last_id) == (space, id)
        {
            return Ok(range);
        }
        let range = self.ranges.find(space, id.point()).ok_or_else(|| part.outside_ranges())?;
        self.last_range = Some((space, id, range));
        Ok(range)
    }

    /// Counts the separate row of a hot fact, for each order that must mark the fact.
    fn add_hot(&mut self, fact: &Fact) -> Result<(), StorageError> {
        let mut is_held = false;
        for space in [Space::Subject, Space::Object] {
            if self.ranges.find(space, fact.point(space)).is_some() {
                is_held = true;
                orders(space).iter().for_each(|order| self.hot.entry(*order).or_default().rows += 1);
            }
        }
        if is_held { Ok(()) } else { Err(Part::Hot.outside_ranges()) }
    }

    /// Compares the counts of a part that was read completely.
    fn end(&mut self, part: Part, read: &Rows) -> Result<(), StorageError> {
        if let Rows::Live(order, read) = read {
            self.hot.entry(*order).or_default().marks = read.hot_marks();
        }
        match part {
            Part::Live(_) => self.end_counting()?,
            Part::Hot => {
                if let Some((order, Hot { marks, rows })) = self.hot.iter().find(|(_, hot)| hot.marks != hot.rows) {
                    let marked = Part::Live(*order).name();
                    self.miscounted.get_or_insert(format!(
                        "{rows} hot facts have a row of their own, but {marks} are marked in {marked}"
                    ));
                }
            }
            Part::Counters => {
                let (counter, count) = (self.snapshot.progress().facts, self.counts.values().sum::<u64>());
                if counter != count {
                    self.miscounted
                        .get_or_insert(format!("the counter of all facts is {counter}, but there are {count}"));
                }
            }
            Part::Checkpoint => {
                self.checkpoint.finish()?;
            }
            Part::Past(_) | Part::Terms => {}
        }
        Ok(())
    }

    /// Counts a fact. Facts must be passed sorted by predicate.
    fn count(&mut self, fact: &Fact) -> Result<(), StorageError> {
        if self.counting.as_ref().is_none_or(|counting| counting.predicate != fact.predicate) {
            self.end_counting()?;
            self.counting = Some(Counting { predicate: fact.predicate, counts: [0; 2] });
        }
        let counting = self.counting.as_mut().expect("it was just set");
        counting.counts[usize::from(fact.graph != TermId::DEFAULT_GRAPH)] += 1;
        Ok(())
    }

    fn end_counting(&mut self) -> Result<(), StorageError> {
        let Some(Counting { predicate, counts }) = self.counting.take() else { return Ok(()) };
        for (named, count) in [false, true].into_iter().zip(counts) {
            if count > 0 {
                self.counts.insert((predicate, named), count);
            }
            let counter = self.snapshot.count(&predicate, named)?;
            self.compare_counter(&predicate, counter, count);
        }
        Ok(())
    }

    fn compare_counter(&mut self, predicate: &TermId, counter: u64, count: u64) {
        if counter != count {
            self.miscounted.get_or_insert(format!(
                "the counter of predicate {predicate} is {counter}, but there are {count} facts"
            ));
        }
    }

    /// The first difference between the disk and what was applied, after everything was read. `applied` must be as of
    /// the index of the snapshot.
    pub fn difference(&self, applied: &[Checksum]) -> Option<String> {
        for (part, found) in &self.found {
            for range in self.ranges.of_space(part.space()) {
                let expected = match part {
                    Part::Live(_) | Part::Terms => applied[range],
                    // There are no checksums of past versions, but both orders must have the same.
                    Part::Past(Order::Posg) if !self.may_be_pruned() => self.found[&Part::Past(Order::Spog)][range],
                    Part::Past(_) | Part::Hot | Part::Counters | Part::Checkpoint => continue,
                };
                if let Some(how) = describe_difference(found[range], expected) {
                    let Served { space, range } = self.ranges.served()[range];
                    return Some(format!("{how} in {} of {space} {range}", part.name()));
                }
            }
        }
        self.miscounted.clone()
    }

    /// Whether compaction may have removed some of the past versions that were asked for.
    fn may_be_pruned(&self) -> bool {
        self.snapshot.prunable() > self.deleted.0
    }

    /// The result, to be compared with other views.
    pub fn scanned(&self) -> ScanReport {
        let mut past = Vec::new();
        for (space, order) in [(Space::Subject, Order::Spog), (Space::Object, Order::Opsg)] {
            if let Some(found) = self.found.get(&Part::Past(order)) {
                let checksums: Vec<RangeChecksum> = self.ranges.to_message(found);
                past.extend_from_slice(&checksums[self.ranges.of_space(space)]);
            }
        }
        let oldest = self.snapshot.progress().oldest.max(self.snapshot.prunable());
        ScanReport { past, oldest, records: self.records }
    }
}

impl Part {
    fn space(self) -> Space {
        match self {
            Part::Live(Order::Spog | Order::Posg) | Part::Past(Order::Spog | Order::Posg) => Space::Subject,
            Part::Live(Order::Opsg) | Part::Past(Order::Opsg) => Space::Object,
            // Only terms have points and checksums. The others are in no space.
            Part::Terms | Part::Hot | Part::Counters | Part::Checkpoint => Space::Term,
        }
    }

    fn name(self) -> String {
        match self {
            Part::Live(order) => format!("the live facts ({})", order.name()),
            Part::Past(order) => format!("the past versions ({})", order.name()),
            Part::Hot => "the rows of hot facts".to_owned(),
            Part::Terms => "the terms".to_owned(),
            Part::Counters => "the counters".to_owned(),
            Part::Checkpoint => "the verdict checkpoint".to_owned(),
        }
    }

    fn outside_ranges(self) -> StorageError {
        StorageError::Damaged(format!("{} include some outside the view's ranges", self.name()))
    }
}

/// The term by which a fact is assigned to a range of a space.
fn term_of(space: Space, fact: &Fact) -> TermId {
    if space == Space::Subject { fact.subject } else { fact.object }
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
