//! Id ranges: the parts in which a large star is asked for, so that its first rows come soon and
//! few wait at a time.
//!
//! The ids of IRIs and blank nodes are hashes, so the rows of a range are proportional to its
//! width. Each range is sized by the rows of the one before. The ids of literals are not spread
//! evenly, and form one last range.

use crate::limits::tuning::{ROWS_GROWTH, WIDTH_DIVISOR, WIDTH_GROWTH_MAX};
use crate::rows::values::IdRange;
use beam_wire::TermId;
use std::ops::Range;

/// The id range of all IRIs and blank nodes. In a request, it stands for all terms.
pub const ALL_ID_PREFIXES: Range<u64> = 1 << 56..3 << 56;
/// The most full replies for one range: six times what is wanted.
pub const REPLIES_MAX: usize = 96;
/// After so many ranges that were too large, the rows are taken to have few centres, which no range
/// divides.
const OVERFLOWS_MAX: usize = 3;

/// The first eight bytes of an id, by which it belongs to an id range.
pub fn id_prefix(term: &TermId) -> u64 {
    u64::from_be_bytes(*term.0.first_chunk().expect("an id has 17 bytes"))
}

/// The terms of an id range.
pub fn centres_of([from, to]: [u64; 2]) -> IdRange {
    let filled = |prefix: u64, rest: u8| {
        TermId(std::array::from_fn(|i| prefix.to_be_bytes().get(i).copied().unwrap_or(rest)))
    };
    IdRange { first: filled(from, 0), last: filled(to.saturating_sub(1), u8::MAX) }
}

/// The terms that the centres of a star may be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Spread {
    /// A single one.
    Constant,
    Subjects,
    /// Also literals and triple terms.
    Objects,
}

/// The id ranges of one request.
pub struct Ranges {
    spread: Spread,
    current: Range<u64>,
    width: f64,
    /// The rows that the current range should have, and that any should at most.
    wanted: f64,
    rows_max: f64,
    overflows: usize,
}

impl Ranges {
    /// The first range should have `wanted` of all `expected` rows.
    pub fn new(spread: Spread, expected: f64, wanted: f64, rows_max: f64) -> Ranges {
        let Range { start, end } = ALL_ID_PREFIXES;
        let width = if spread == Spread::Constant {
            f64::MAX
        } else {
            (end - start) as f64 * wanted / expected
        };
        Ranges { spread, current: start..start, width, wanted, rows_max, overflows: 0 }
    }

    /// The range to ask for; none after the last.
    pub fn next(&mut self) -> Option<[u64; 2]> {
        let from = self.current.start;
        self.current.end = match self.spread {
            Spread::Objects if from == ALL_ID_PREFIXES.end => u64::MAX,
            _ => from.saturating_add((self.width as u64).max(1)).min(ALL_ID_PREFIXES.end),
        };
        self.width = self.current.end.saturating_sub(from) as f64;
        (!self.current.is_empty()).then_some([from, self.current.end])
    }

    /// Whether the current range can be given up and [narrowed](Ranges::narrow) if it has more than
    /// [`REPLIES_MAX`] replies.
    pub fn can_narrow(&self) -> bool {
        self.spread != Spread::Constant
            && self.current.end != u64::MAX
            && self.overflows < OVERFLOWS_MAX
    }

    pub fn narrow(&mut self) {
        self.overflows += 1;
        self.width /= WIDTH_DIVISOR.powi(self.overflows as i32);
    }

    /// Goes on after a range that had so many rows.
    pub fn advance(&mut self, rows: usize) {
        self.wanted = self.rows_max.min(ROWS_GROWTH * self.wanted);
        self.width *= (self.wanted / rows.max(1) as f64).min(WIDTH_GROWTH_MAX);
        self.current.start =
            if self.current == ALL_ID_PREFIXES { u64::MAX } else { self.current.end };
    }
}
