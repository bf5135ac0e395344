//! Reads a view's data key by key, as of an earlier version, for other views to copy.
//!
//! A view keeps every version back to its oldest one, live or past. So the state at a version can
//! be derived from any later state: facts that were inserted since are skipped, and those that were
//! deleted since are live. A copy may therefore consist of slices that were read at different
//! times, from different views, and is still exactly the state at its version. Live and past
//! versions of a fact are read together, because a version may become past between two slices. All
//! stored terms are sent: the copy drops those that none of its facts has.

use beam_remote::copy::intervals::{Intervals, contains};
use beam_segments::Lifetimes;
use beam_segments::keys::{ID_BYTES, Key, Order};
use beam_store::{Frequent, Snapshot, StorageError, TermScan};
use beam_wire::env::{Size, Sizes};
use beam_wire::message::view::{CopiedFact, CopiedTerm, CopyChunk, KeyInterval};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Point, Range, Space, TermId};
use bytes::Bytes;

/// The size limit of a slice, in bytes, so that long terms take no longer to read than facts.
const SLICE_BYTES: usize = 512 << 10;
/// Facts are left out only for ranges of this many points. For narrower ones, filling a slice could
/// take very long.
const POINTS_MIN: u64 = u64::MAX / 64;
/// What a record takes in memory besides its key or term.
const RECORD_BYTES: usize = 24;
/// Overhead on the wire, in bytes: of a fact besides the part of its key that is sent, and of a
/// term besides its text.
const FACT_BYTES: usize = 8;
const TERM_BYTES: usize = 20;

/// An interval of keys, and the records with these keys.
pub struct Slice {
    /// The interval.
    pub of: KeyInterval,
    /// Versions that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    space: Space,
    /// All records are at these points.
    points: Range,
    records: Vec<Record>,
    /// What the records lack. Each complete interval ends with the referrals for that.
    frequent: Frequent,
}

/// A version of a fact, or a term.
struct Record {
    key: Key,
    inserted: LogIndex,
    deleted: Option<LogIndex>,
    text: Bytes,
}

/// What a copying view requests.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// The version.
    pub at: LogIndex,
    /// The points that the copying view wants.
    pub range: Range,
    /// The keys that are still missing.
    pub keys: Intervals,
}

impl Slice {
    /// Reads records from a key on, at most up to `end`. Facts at other `points` may be left out.
    pub fn read(
        snapshot: &Snapshot,
        space: Space,
        from: Bytes,
        end: Option<Bytes>,
        points: Range,
    ) -> Result<Slice, StorageError> {
        let oldest = snapshot.progress().oldest;
        let points = if points.last.0.saturating_sub(points.first.0) < POINTS_MIN {
            Range::ALL
        } else {
            points
        };
        let window = KeyInterval { from: from.clone(), to: end.clone() };
        let (records, next) = match space {
            Space::Term => terms(snapshot.terms_in(window)?, snapshot.sizes())?,
            Space::Subject => versions(snapshot, Order::Spog, window, points)?,
            Space::Object => versions(snapshot, Order::Opsg, window, points)?,
        };
        debug_assert!(
            records.is_sorted_by_key(|record| record.key.as_ref()),
            "the keys of a slice do not ascend"
        );
        // Only the tables of facts can skip other points.
        let points = if space != Space::Term { points } else { Range::ALL };
        let frequent = if space == Space::Object {
            snapshot.progress().frequent.clone()
        } else {
            Frequent::default()
        };
        Ok(Slice {
            of: KeyInterval { from, to: next.or(end) },
            oldest,
            space,
            points,
            records,
            frequent,
        })
    }

    /// The requested records. The last chunk of each interval marks the interval as complete.
    pub fn chunks(&self, wanted: &Wanted, sizes: &Sizes) -> Vec<CopyChunk> {
        let mut chunks = Vec::new();
        for interval in wanted.keys.within(&self.of) {
            let mut chunk = self.empty();
            let (mut bytes, mut previous): (_, &[u8]) = (0, &[]);
            let mut points = PointFilter::new(if wanted.range == self.points {
                Range::ALL
            } else {
                wanted.range
            });
            let begin =
                self.records.partition_point(|record| record.key.as_ref() < &interval.from[..]);
            for record in self.records[begin..]
                .iter()
                .take_while(|record| contains(&interval, record.key.as_ref()))
            {
                let key = record.key.as_ref();
                if is_planted(Bug::CopyOffByOne) && record.inserted == wanted.at {
                    continue;
                }
                if record.inserted > wanted.at || !points.contain(key) {
                    continue;
                }
                if sizes.is_reached(Size::CopyChunkBytes, bytes) {
                    chunks.push(std::mem::replace(&mut chunk, self.empty()));
                    (bytes, previous) = (0, &[]);
                }
                bytes += RECORD_BYTES + record.text.len() + key.len();
                if self.space == Space::Term {
                    let id = TermId(key.try_into().expect("checked when it was read"));
                    chunk.terms.push(CopiedTerm { id, text: record.text.clone() });
                } else {
                    let shared = shared(previous, key);
                    let rest = Bytes::copy_from_slice(&key[shared..]);
                    let deleted = record.deleted.filter(|deleted| *deleted <= wanted.at);
                    chunk.facts.push(CopiedFact {
                        shared: shared as u8,
                        rest,
                        inserted: record.inserted,
                        deleted,
                    });
                    previous = key;
                }
            }
            for referral in self
                .frequent
                .referrals()
                .filter(|referral| wanted.range.contains(referral.object.point()))
            {
                let rest = Bytes::copy_from_slice(Key::live(Order::Opsg, &referral).as_ref());
                chunk.facts.push(CopiedFact {
                    shared: 0,
                    rest,
                    inserted: LogIndex(0),
                    deleted: None,
                });
            }
            chunk.done = Some(interval);
            chunks.push(chunk);
        }
        chunks
    }

    /// The approximate size on the wire if all records were sent, in bytes.
    pub fn wire_bytes(&self) -> u64 {
        let (mut bytes, mut previous): (_, &[u8]) = (0, &[]);
        for Record { key, text, .. } in &self.records {
            let key = key.as_ref();
            bytes += match self.space {
                Space::Term => TERM_BYTES + text.len(),
                Space::Subject | Space::Object => FACT_BYTES + key.len() - shared(previous, key),
            };
            previous = key;
        }
        bytes as u64
    }

    fn empty(&self) -> CopyChunk {
        CopyChunk { oldest: self.oldest, done: None, facts: Vec::new(), terms: Vec::new() }
    }
}

/// The approximate size of a chunk on the wire, in bytes.
pub fn wire_bytes(chunk: &CopyChunk) -> u64 {
    let facts: usize = chunk.facts.iter().map(|fact| FACT_BYTES + fact.rest.len()).sum();
    let terms: usize = chunk.terms.iter().map(|term| TERM_BYTES + term.text.len()).sum();
    (facts + terms + 32) as u64
}

/// How many bytes a key shares with the key before it.
fn shared(before: &[u8], key: &[u8]) -> usize {
    before.iter().zip(key).take_while(|(a, b)| a == b).count()
}

/// Checks whether the points of keys are in a range. Remembers the last term, because many
/// successive keys begin with the same one.
struct PointFilter {
    range: Range,
    last: Option<([u8; ID_BYTES], bool)>,
}

impl PointFilter {
    fn new(range: Range) -> PointFilter {
        PointFilter { range, last: None }
    }

    fn contain(&mut self, key: &[u8]) -> bool {
        if self.range == Range::ALL {
            return true;
        }
        let first: [u8; ID_BYTES] = key[..ID_BYTES].try_into().expect("checked when it was read");
        match self.last {
            Some((same, contained)) if same == first => contained,
            _ => {
                let point: Point = TermId(first).point();
                let contained = self.range.contains(point);
                self.last = Some((first, contained));
                contained
            }
        }
    }
}

/// Records, and the first key after them if there may be more.
type Read = (Vec<Record>, Option<Bytes>);

fn terms(scan: TermScan, sizes: &Sizes) -> Result<Read, StorageError> {
    let (mut records, mut bytes) = (Vec::new(), 0);
    for row in scan {
        let (id, text) = row?;
        if sizes.is_reached(Size::CopySliceRecords, records.len()) || bytes >= SLICE_BYTES {
            return Ok((records, Some(Bytes::copy_from_slice(&id.0))));
        }
        bytes += text.len();
        records.push(Record {
            key: Key::prefix(&[id]),
            inserted: LogIndex(0),
            deleted: None,
            text,
        });
    }
    Ok((records, None))
}

/// Live and past versions of facts, in the order of the facts' keys.
fn versions(
    snapshot: &Snapshot,
    order: Order,
    window: KeyInterval,
    points: Range,
) -> Result<Read, StorageError> {
    let mut records: Vec<Record> = Vec::with_capacity(snapshot.sizes().get(Size::CopySliceRecords));
    for version in snapshot.versions_in(
        order,
        window,
        Lifetimes::outliving(snapshot.progress().oldest),
        points,
    )? {
        let (fact, inserted, deleted) = version?;
        let key = Key::live(order, &fact);
        // A slice has all versions of its last fact.
        if snapshot.sizes().is_reached(Size::CopySliceRecords, records.len())
            && records.last().is_some_and(|last| last.key.as_ref() != key.as_ref())
        {
            return Ok((records, Some(Bytes::copy_from_slice(key.as_ref()))));
        }
        records.push(Record { key, inserted, deleted, text: Bytes::new() });
    }
    Ok((records, None))
}
