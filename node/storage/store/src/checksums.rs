//! Checksums of a view's data, kept up to date while entries are applied. They are compared with
//! those of other views, and with the data on the view's own disk.
//!
//! Each range that the view holds is divided at every boundary that partitioning a space into up to
//! [`PARTITIONS_MAX`] equal parts would have. So views of different partitionings have checksums of
//! the same ranges. The checksum of a range is the number and the set hash of its live facts, each
//! with its database and the index of its insertion. One more hash covers the state that verdicts
//! depend on. Terms have no checksums, because replicas drop unused ones at different times: the id
//! of a term is its hash.
//!
//! The changes by recent entries are kept as well. So the checksums can also be returned as of a
//! slightly older index, which all replicas have applied.

use super::Snapshot;
use super::held::HeldRanges;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::view::{RangeChecksum, Served};
use beam_wire::{DatabaseId, Fact, LogIndex, Point, Range, SetHash, Space, TermId};
use foldhash::HashMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Views that are partitioned into more parts, or at other boundaries, have shorter ranges of their
/// own at their ends.
pub const PARTITIONS_MAX: u32 = 32;

/// The hash of a live fact.
pub fn hash_fact(database: DatabaseId, fact: &Fact, inserted: LogIndex) -> SetHash {
    SetHash::of(FactBytes::new(1, database, fact, &[inserted]).as_slice())
}

/// The hash of a past version of a fact.
pub fn hash_past_version(
    database: DatabaseId,
    fact: &Fact,
    inserted: LogIndex,
    deleted: LogIndex,
) -> SetHash {
    SetHash::of(FactBytes::new(2, database, fact, &[inserted, deleted]).as_slice())
}

/// What a view reports beside its checksums for each frequent pair of any database: no facts at the
/// object's point, and a hash of the pair.
pub fn of_frequent(snapshot: &Snapshot) -> Vec<RangeChecksum> {
    let entry = |database, referral: Fact| {
        let point = referral.object.point();
        let served = Served { space: Space::Object, range: Range { first: point, last: point } };
        RangeChecksum { served, count: 0, sum: hash_fact(database, &referral, LogIndex(0)) }
    };
    let mut entries = Vec::new();
    for (database, state) in snapshot.whole.stored() {
        entries
            .extend(state.progress.frequent.referrals().map(|referral| entry(database, referral)));
    }
    entries
}

/// The bytes of a fact that are hashed, on the stack. Those of a live fact in the default graph fit
/// one block of the hash.
///
/// They are the kind (1 for a live fact, 2 for a past version), the ids of subject, predicate and
/// object, the graph unless it is the default graph, the index of the insertion, that of the
/// deletion of a past version, and the id of the database unless it is `default`. Numbers have 8
/// bytes, big-endian.
struct FactBytes {
    bytes: [u8; 1 + 4 * 17 + 3 * 8],
    length: usize,
}

impl FactBytes {
    fn new(kind: u8, database: DatabaseId, fact: &Fact, indexes: &[LogIndex]) -> FactBytes {
        let mut bytes = FactBytes { bytes: [0; 1 + 4 * 17 + 3 * 8], length: 0 };
        bytes.push(&[kind]);
        [fact.subject, fact.predicate, fact.object].iter().for_each(|id| bytes.push(&id.0));
        if fact.graph != TermId::DEFAULT_GRAPH {
            bytes.push(&fact.graph.0);
        }
        indexes.iter().for_each(|index| bytes.push(&index.0.to_be_bytes()));
        if !database.is_default() {
            bytes.push(&database.0.to_be_bytes());
        }
        bytes
    }

    fn push(&mut self, bytes: &[u8]) {
        self.bytes[self.length..][..bytes.len()].copy_from_slice(bytes);
        self.length += bytes.len();
    }

    fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

/// The checksum of a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checksum {
    /// The number of facts.
    pub count: u64,
    /// The hash of their set.
    pub hash: SetHash,
}

impl Checksum {
    /// Adds a member.
    pub fn add(&mut self, hash: SetHash) {
        self.count += 1;
        self.hash += hash;
    }
}

/// The ranges of a view that have a checksum each. Those of the term space stay empty, except in
/// scans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChecksumRanges {
    served: Vec<Served>,
    /// The position in `served` at which each space begins.
    spaces: [usize; 4],
}

impl ChecksumRanges {
    /// Divides all ranges that a view holds.
    pub fn of(held: &HeldRanges) -> ChecksumRanges {
        let boundaries: BTreeSet<u64> = (1..=PARTITIONS_MAX)
            .flat_map(|n| (0..n).map(move |i| Range::partition(i, n).first.0))
            .collect();
        let (mut served, mut spaces) = (Vec::new(), [0; 4]);
        for space in Space::ALL {
            for range in held.ranges(space) {
                let mut first = range.first;
                let inside = boundaries
                    .range(range.first.0..=range.last.0)
                    .filter(|start| **start > range.first.0);
                for start in inside {
                    served.push(Served { space, range: Range { first, last: Point(start - 1) } });
                    first = Point(*start);
                }
                served.push(Served { space, range: Range { first, last: range.last } });
            }
            spaces[space as usize + 1] = served.len();
        }
        ChecksumRanges { served, spaces }
    }

    /// The ranges, ordered by space and point.
    pub fn served(&self) -> &[Served] {
        &self.served
    }

    /// The position of the range that contains a point; none if the view does not hold the point.
    pub fn find(&self, space: Space, point: Point) -> Option<usize> {
        let of_space = self.of_space(space);
        let served = &self.served[of_space.clone()];
        if point < served.first()?.range.first || point > served.last()?.range.last {
            return None;
        }
        let next = served.partition_point(|served| served.range.first <= point);
        let position = of_space.start + next.checked_sub(1)?;
        self.served[position].range.contains(point).then_some(position)
    }

    /// The positions of a space's ranges.
    pub fn of_space(&self, space: Space) -> std::ops::Range<usize> {
        self.spaces[space as usize]..self.spaces[space as usize + 1]
    }

    /// The position that is used for the state of the verdicts.
    pub fn verdicts(&self) -> usize {
        self.served.len()
    }

    /// The checksums of ranges without content.
    pub fn empty(&self) -> Vec<Checksum> {
        vec![Checksum::default(); self.served.len()]
    }

    /// The checksums of one space, as they are sent to other nodes.
    pub fn to_message(&self, space: Space, checksums: &[Checksum]) -> Vec<RangeChecksum> {
        let each = self.served.iter().zip(checksums).filter(|(served, _)| served.space == space);
        each.map(|(served, Checksum { count, hash })| RangeChecksum {
            served: *served,
            count: *count,
            sum: *hash,
        })
        .collect()
    }
}

/// What an entry changed in one range, or in the state of the verdicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    /// The entry.
    index: LogIndex,
    /// The position of the range.
    range: u32,
    /// The change of the count.
    count: i64,
    /// The hash to add.
    hash: SetHash,
}

/// The changes that entries make to checksums, one for each entry and range.
#[derive(Default)]
pub struct ChecksumChanges(BTreeMap<LogIndex, HashMap<u32, Change>>);

impl ChecksumChanges {
    /// An entry adds a fact.
    pub fn add(&mut self, index: LogIndex, range: usize, hash: SetHash) {
        self.add_all(index, range, Checksum { count: 1, hash });
    }

    /// An entry adds some facts.
    pub fn add_all(&mut self, index: LogIndex, range: usize, facts: Checksum) {
        let change = self.of(index, range);
        change.count += facts.count as i64;
        change.hash += facts.hash;
    }

    /// An entry removes some facts.
    pub fn remove(&mut self, index: LogIndex, range: usize, facts: Checksum) {
        let change = self.of(index, range);
        change.count -= facts.count as i64;
        change.hash -= facts.hash;
    }

    /// An entry changes the state of the verdicts. `range` is [`ChecksumRanges::verdicts`].
    pub fn verdicts(&mut self, index: LogIndex, range: usize, before: SetHash, after: SetHash) {
        if before != after {
            let change = self.of(index, range);
            change.hash += after;
            change.hash -= before;
        }
    }

    /// Adds other changes.
    pub fn absorb(&mut self, ChecksumChanges(others): ChecksumChanges) {
        for (index, changes) in others {
            if self.0.get(&index).is_none_or(HashMap::is_empty) {
                self.0.insert(index, changes);
                continue;
            }
            for Change { range, count, hash, .. } in changes.into_values() {
                let change = self.of(index, range as usize);
                change.count += count;
                change.hash += hash;
            }
        }
    }

    fn of(&mut self, index: LogIndex, range: usize) -> &mut Change {
        let range = range as u32;
        self.0.entry(index).or_default().entry(range).or_insert(Change {
            index,
            range,
            count: 0,
            hash: SetHash::default(),
        })
    }

    /// By index and range.
    fn by_index(self) -> impl Iterator<Item = Change> {
        self.0.into_values().flat_map(HashMap::into_values)
    }
}

/// The checksums of a view, as of the newest index and of recent ones.
pub struct Checksums {
    ranges: ChecksumRanges,
    newest: ChecksumsAt,
    /// Facts and terms are included up to this entry.
    applied: LogIndex,
    /// Verdicts are included up to this entry. Lower than `applied` while a restarted view catches
    /// up.
    judged: LogIndex,
    /// Recent changes, oldest first.
    changes: VecDeque<Change>,
    /// All changes after this index are in `changes`.
    complete_after: LogIndex,
    /// Whether the rows show everything up to `applied`, and nothing later.
    settled: bool,
    sizes: Sizes,
}

/// The checksums as of one index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChecksumsAt {
    /// The checksum of each range.
    pub ranges: Vec<Checksum>,
    /// The checksum of the state of the verdicts.
    pub verdicts: SetHash,
}

/// Why there are no checksums as of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The view has not applied and judged that entry yet.
    NotApplied,
    /// A large transaction or a cleared graph is not complete yet.
    Unsettled,
    /// The index is too old. The value is the oldest index with checksums.
    TooOld(LogIndex),
}

impl Checksums {
    /// Starts from the state of an opened view. `settled` as in [`Checksums::add`].
    pub fn new(
        ranges: ChecksumRanges,
        newest: ChecksumsAt,
        applied: LogIndex,
        judged: LogIndex,
        settled: bool,
        sizes: Sizes,
    ) -> Checksums {
        let complete_after = applied.max(judged);
        Checksums {
            ranges,
            newest,
            applied,
            judged,
            changes: VecDeque::new(),
            complete_after,
            settled,
            sizes,
        }
    }

    /// The ranges that have checksums.
    pub fn ranges(&self) -> &ChecksumRanges {
        &self.ranges
    }

    /// The checksum of each range, as of the newest index.
    pub fn newest(&self) -> &[Checksum] {
        &self.newest.ranges
    }

    /// Adds the changes of entries up to `applied` and `judged`.
    /// While the rows are not `settled`, they are of no single index, so there are no checksums as
    /// of any.
    pub fn add(
        &mut self,
        changes: ChecksumChanges,
        applied: LogIndex,
        judged: LogIndex,
        settled: bool,
    ) {
        debug_assert!(
            applied >= self.applied && judged >= self.judged,
            "checksums go back to an earlier entry"
        );
        for change in changes.by_index() {
            match self.newest.ranges.get_mut(change.range as usize) {
                None => self.newest.verdicts += change.hash,
                Some(checksum) => {
                    checksum.count = checksum.count.wrapping_add_signed(change.count);
                    checksum.hash += change.hash;
                }
            }
            if change.index > self.complete_after {
                self.changes.push_back(change);
            }
        }
        while self.sizes.is_exceeded(Size::ChecksumChanges, self.changes.len()) {
            let oldest = self.changes.pop_front().expect("there are more than the limit");
            self.complete_after = oldest.index;
        }
        if !(settled && self.settled) {
            self.changes.clear();
            self.complete_after = applied.max(judged);
        }
        (self.applied, self.judged, self.settled) = (applied, judged, settled);
    }

    /// Whether the rows are of one index: see [`Checksums::add`].
    pub fn is_settled(&self) -> bool {
        self.settled
    }

    /// The checksums as of an index.
    pub fn as_of(&self, index: LogIndex) -> Result<ChecksumsAt, Unavailable> {
        if index > self.applied.min(self.judged) {
            return Err(Unavailable::NotApplied);
        }
        if !self.settled {
            return Err(Unavailable::Unsettled);
        }
        if index < self.complete_after {
            return Err(Unavailable::TooOld(self.complete_after));
        }
        let mut then = self.newest.clone();
        for change in self.changes.iter().rev().take_while(|change| change.index > index) {
            match then.ranges.get_mut(change.range as usize) {
                None => then.verdicts -= change.hash,
                Some(checksum) => {
                    checksum.count = checksum.count.wrapping_add_signed(-change.count);
                    checksum.hash -= change.hash;
                }
            }
        }
        Ok(then)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(serves: &[(Space, Range)]) -> ChecksumRanges {
        let serves: Vec<Served> =
            serves.iter().map(|(space, range)| Served { space: *space, range: *range }).collect();
        ChecksumRanges::of(&HeldRanges::new(&serves))
    }

    #[test]
    fn up_to_32_partitions_have_the_ranges_of_an_undivided_space() {
        let whole = ranges(&[(Space::Object, Range::ALL)]);
        for n in 1..=PARTITIONS_MAX {
            let parts =
                (0..n).flat_map(|i| ranges(&[(Space::Object, Range::partition(i, n))]).served);
            assert_eq!(parts.collect::<Vec<_>>(), whole.served, "{n} partitions");
        }
    }

    #[test]
    fn each_point_is_in_one_range() {
        let odd = Range { first: Point(5), last: Point(u64::MAX / 3) };
        let ranges = ranges(&[
            (Space::Subject, Range::partition(1, 3)),
            (Space::Subject, odd),
            (Space::Term, odd),
        ]);
        assert_eq!(ranges.of_space(Space::Object).len(), 0);
        assert_eq!(ranges.find(Space::Object, Point(5)), None);
        assert_eq!(
            [4, 5].map(|point| ranges.find(Space::Term, Point(point)).is_some()),
            [false, true]
        );
        for (position, served) in ranges.served().iter().enumerate() {
            let Range { first, last } = served.range;
            for point in [first, last, Point(first.0 + (last.0 - first.0) / 2)] {
                assert_eq!(ranges.find(served.space, point), Some(position));
            }
        }
    }

    #[test]
    fn checksums_are_available_as_of_recent_indexes_only() {
        let ranges = ranges(&[(Space::Term, Range::partition(0, 32))]);
        let (count, zero) = (ranges.served().len(), SetHash::default());
        let hash = |i: u64| SetHash::of_pair(i, i);
        let at = |ranges: &[Checksum], verdicts| ChecksumsAt { ranges: ranges.to_vec(), verdicts };
        let start = at(&ranges.empty(), hash(10));
        let changes_max = Sizes::tiny().get(Size::ChecksumChanges);
        let mut checksums =
            Checksums::new(ranges.clone(), start, LogIndex(10), LogIndex(7), true, Sizes::tiny());
        // A restarted view first judges entries again that it has applied.
        let judged = |index: LogIndex, before: u64, after: u64| {
            let mut changes = ChecksumChanges::default();
            changes.verdicts(index, ranges.verdicts(), hash(before), hash(after));
            changes
        };
        assert_eq!(checksums.as_of(LogIndex(10)), Err(Unavailable::NotApplied));
        checksums.add(judged(LogIndex(9), 10, 12), LogIndex(10), LogIndex(10), true);
        let mut expected = vec![(LogIndex(10), at(&ranges.empty(), hash(12)))];
        for index in (11..11 + 2 * changes_max as u64).map(LogIndex) {
            let mut changes = judged(index, index.0 + 1, index.0 + 2);
            changes.add(index, index.0 as usize % count, hash(index.0));
            if index.0 % 3 == 0 {
                changes.remove(
                    index,
                    index.0 as usize % count,
                    Checksum { count: 1, hash: hash(index.0) },
                );
            }
            checksums.add(changes, index, index, true);
            expected.push((index, at(checksums.newest(), hash(index.0 + 2))));
        }
        let last = expected.last().unwrap().0;
        let oldest = checksums.complete_after;
        assert_eq!(checksums.as_of(last.next()), Err(Unavailable::NotApplied));
        assert_eq!(checksums.as_of(LogIndex(10)), Err(Unavailable::TooOld(oldest)));
        assert!(oldest.0 > 10 && last.0 - oldest.0 > changes_max as u64 / 3);
        for (index, expected) in expected {
            match checksums.as_of(index) {
                Ok(found) => assert_eq!(found, expected, "at {index}"),
                Err(error) => {
                    assert_eq!((error, index < oldest), (Unavailable::TooOld(oldest), true))
                }
            }
        }
        assert_ne!(checksums.newest.verdicts, zero);
    }
}
