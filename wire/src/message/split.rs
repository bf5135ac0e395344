//! A large query, split over replicas that hold all facts.
//!
//! A view that may [offer](Split::Allowed) a split begins the query as usual, and stops if its
//! first rows show that it is large. The api node then gives each idle replica a [`ScanRange`] of
//! the first scan, and has one view [finish](Split::Finish) the query with their rows. An offer and
//! the answer to a range are each a [`SplitReply`] in the place of rows, without a head before it.

use crate::TermId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// An offer divides a scan into so many parts, which can be dealt evenly to 2, 3, 4, 6 or 8
/// replicas.
pub const PARTS: usize = 24;

/// What a view does for a query that is split, or may be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Split {
    /// The view returns the result, or an [`Offer`].
    Allowed,
    /// The view returns the rows of one range, or declines.
    Range(ScanRange),
    /// The view returns the result. The variant carries the rows of all ranges, and the view
    /// computes them again if its plan is another one.
    Finish(Cut, Vec<Bytes>),
}

/// Where a plan is cut into ranges. Only the engine reads this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// A hash of the plan, and of the version of the program.
    pub plan: u64,
    /// The number of a join.
    pub join: usize,
    /// The position of the pattern that the join scans first.
    pub step: usize,
    /// The variable of that pattern whose terms decide about the range.
    pub variable: usize,
    /// The time of NOW.
    pub now: Duration,
}

/// The facts of the first scan whose terms are in a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanRange {
    /// Which scan and which of its terms.
    pub cut: Cut,
    /// The lowest term; none in the first range.
    pub from: Option<TermId>,
    /// The lowest term of the next range; none in the last one.
    pub before: Option<TermId>,
    /// The view declines if the rows take more bytes.
    pub bytes_max: usize,
}

/// A query is worth splitting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// Where.
    pub cut: Cut,
    /// The ascending terms that divide the scan into [`PARTS`] parts of about one size.
    pub bounds: [TermId; PARTS - 1],
}

impl Offer {
    /// So many ranges, which together have each fact once, and rows of at most so many bytes.
    pub fn ranges(&self, count: usize, bytes_max: usize) -> Vec<ScanRange> {
        let bound =
            |range: usize| self.bounds.get((range * PARTS / count).checked_sub(1)?).copied();
        let range = |i| ScanRange {
            cut: self.cut,
            from: bound(i),
            before: bound(i + 1),
            bytes_max: bytes_max / count,
        };
        assert!((1..=PARTS).contains(&count), "each range has a part");
        (0..count).map(range).collect()
    }
}

/// What a view returns instead of a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitReply {
    /// The view has stopped the query.
    Offer(Box<Offer>),
    /// The rows of a range, which only the engine reads.
    Rows(Bytes),
    /// The view is busy, has another plan, or has found too many rows. The query must run as a
    /// whole.
    Declined,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_begins_where_the_one_before_ends() {
        let cut = Cut { plan: 0, join: 0, step: 0, variable: 0, now: Duration::ZERO };
        let offer = Offer { cut, bounds: std::array::from_fn(|i| TermId([i as u8 + 1; 17])) };
        for count in 1..=PARTS {
            let ranges = offer.ranges(count, 0);
            assert_eq!((ranges[0].from, ranges[count - 1].before), (None, None));
            assert!(
                ranges
                    .windows(2)
                    .all(|pair| pair[0].before == pair[1].from && pair[0].from < pair[1].from)
            );
        }
        let firsts = offer.ranges(4, 0).into_iter().map(|range| range.from.map(|term| term.0[0]));
        assert_eq!(Vec::from_iter(firsts), [None, Some(6), Some(12), Some(18)]);
    }
}
