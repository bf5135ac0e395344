//! How the points of a space are divided among partitions.
//!
//! Equal partitions have one range each, so another number of them moves all boundaries. An *added*
//! partition instead takes an equal share from each earlier one, and no other point changes its
//! partition. Every node computes the same ranges from the two numbers, so they must never change.

use crate::space::{Point, Range};
use std::fmt;
use std::str::FromStr;

/// With more partitions, each query would need more views than a datacenter has servers.
const PARTITIONS_MAX: u32 = 4096;
/// An added partition has a range for every one or two earlier partitions. Some requests are sent
/// once for each range.
const ADDED_MAX: u32 = 8;
const PARTITIONS_WITH_ADDED_MAX: u32 = 64;
/// Views keep checksums between the boundaries of up to so many equal partitions.
const CHECKSUM_PARTITIONS: u32 = 32;
/// Rounding moves a boundary by fewer points than this.
const ROUNDING_POINTS: u128 = 1 << 16;
const POINTS: u128 = 1 << 64;

/// A number of equal partitions, and of partitions that were added to them one by one. It is
/// written `4` or `4+1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partitioning {
    equal: u32,
    added: u32,
}

/// A text or a number that names no partitioning.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidPartitioning {
    /// The text has another form.
    #[error(
        "write a number of partitions such as 5, or 4+1 for one partition that is added to four"
    )]
    Malformed,
    /// There are no partitions, or too many.
    #[error("choose 1 to {PARTITIONS_MAX} partitions")]
    OutOfBounds,
    /// Too many partitions are added.
    #[error(
        "at most {ADDED_MAX} partitions can be added, up to {PARTITIONS_WITH_ADDED_MAX} in all: \
         choose a plain number of partitions"
    )]
    TooManyAdded,
}

/// Points from the first up to the second, which is excluded.
type Span = std::ops::Range<u128>;

impl Partitioning {
    /// So many equal partitions, and so many added ones.
    ///
    /// # Errors
    /// If the numbers are out of bounds.
    pub fn new(equal: u32, added: u32) -> Result<Partitioning, InvalidPartitioning> {
        if !(1..=PARTITIONS_MAX).contains(&equal) {
            return Err(InvalidPartitioning::OutOfBounds);
        }
        if added > 0 && (added > ADDED_MAX || equal + added > PARTITIONS_WITH_ADDED_MAX) {
            return Err(InvalidPartitioning::TooManyAdded);
        }
        Ok(Partitioning { equal, added })
    }

    /// The number of all partitions.
    pub fn count(self) -> u32 {
        self.equal + self.added
    }

    /// The number of added partitions.
    pub fn added(self) -> u32 {
        self.added
    }

    /// The ranges of each partition, ascending. Together they cover every point once.
    pub fn ranges(self) -> Vec<Vec<Range>> {
        let span_of = |range: Range| u128::from(range.first.0)..u128::from(range.last.0) + 1;
        let mut partitions =
            Vec::from_iter((0..self.equal).map(|i| vec![span_of(Range::partition(i, self.equal))]));
        for _ in 0..self.added {
            add_partition(&mut partitions);
        }

        let range_of = |span: Span| Range {
            first: Point(span.start as u64),
            last: Point((span.end - 1) as u64),
        };
        partitions.into_iter().map(|spans| spans.into_iter().map(range_of).collect()).collect()
    }

    /// The numbers of the partitions, from 0, that have exactly these ranges together; none if
    /// there are no such partitions.
    pub fn partitions_with(self, ranges: &[Range]) -> Option<Vec<u32>> {
        let partitions = self.ranges();
        let is_listed = |own: &Vec<Range>| own.iter().all(|range| ranges.contains(range));
        let numbers = Vec::from_iter(
            (0..self.count()).filter(|number| is_listed(&partitions[*number as usize])),
        );
        let found: usize = numbers.iter().map(|number| partitions[*number as usize].len()).sum();
        (found > 0 && found == ranges.len()).then_some(numbers)
    }

    /// The partitionings with added partitions of which these ranges are some partitions, those
    /// with fewer partitions first.
    pub fn added_with(ranges: &[Range]) -> impl Iterator<Item = Partitioning> {
        let points: u128 = ranges
            .iter()
            .map(|range| u128::from(range.last.0.saturating_sub(range.first.0)) + 1)
            .sum();
        let has_whole_partitions = move |count: &u32| {
            let rest = (points * u128::from(*count) + POINTS / 2) % POINTS;
            rest.abs_diff(POINTS / 2) < POINTS >> 24
        };
        let counts = (2..=PARTITIONS_WITH_ADDED_MAX).filter(has_whole_partitions);
        let with_count = |count: u32| {
            (1..=ADDED_MAX.min(count - 1))
                .map(move |added| Partitioning { equal: count - added, added })
        };
        counts
            .flat_map(with_count)
            .filter(|partitioning| partitioning.partitions_with(ranges).is_some())
    }
}

/// Neighbours give up the ends that touch, so the new partition gets one range from two of them.
fn add_partition(partitions: &mut Vec<Vec<Span>>) {
    let share = POINTS / (partitions.len() * (partitions.len() + 1)) as u128;
    let mut taken = Vec::new();
    for (number, spans) in partitions.iter_mut().enumerate() {
        take(spans, share, if number % 2 == 0 { End::Upper } else { End::Lower }, &mut taken);
    }

    taken.sort_by_key(|span| span.start);
    taken.dedup_by(|next, span| {
        let touches = span.end == next.start;
        if touches {
            span.end = next.end;
        }
        touches
    });
    partitions.push(taken);
}

#[derive(Clone, Copy)]
enum End {
    Lower,
    Upper,
}

/// Moves so many points from one end of a partition to `taken`.
fn take(spans: &mut Vec<Span>, mut points: u128, end: End, taken: &mut Vec<Span>) {
    while points > ROUNDING_POINTS {
        let position = match end {
            End::Lower => 0,
            End::Upper => spans.len() - 1,
        };
        let span = spans[position].clone();
        if span.end - span.start <= points + ROUNDING_POINTS {
            points = points.saturating_sub(span.end - span.start);
            taken.push(spans.remove(position));
            continue;
        }

        let (kept, given) = match end {
            End::Lower => {
                let boundary = rounded(span.start + points);
                (boundary..span.end, span.start..boundary)
            }
            End::Upper => {
                let boundary = rounded(span.end - points);
                (span.start..boundary, boundary..span.end)
            }
        };
        spans[position] = kept;
        taken.push(given);
        return;
    }
}

/// The boundary of equal partitions that differs from a point only by rounding, or else the point.
fn rounded(point: u128) -> u128 {
    let near_boundary = |count: u128| {
        let multiple = (point * count + POINTS / 2) / POINTS * POINTS;
        // The division is slow, and `added_with` rounds thousands of points.
        (multiple.abs_diff(point * count) <= ROUNDING_POINTS * count).then(|| multiple / count)
    };
    let mut boundaries = (2..=u128::from(CHECKSUM_PARTITIONS)).filter_map(near_boundary);
    boundaries.find(|boundary| boundary.abs_diff(point) < ROUNDING_POINTS).unwrap_or(point)
}

impl FromStr for Partitioning {
    type Err = InvalidPartitioning;

    fn from_str(text: &str) -> Result<Partitioning, InvalidPartitioning> {
        let number = |text: &str| text.parse().map_err(|_| InvalidPartitioning::Malformed);
        match text.rsplit_once('+').filter(|(equal, _)| !equal.is_empty()) {
            Some((equal, added)) => Partitioning::new(number(equal)?, number(added)?),
            None => Partitioning::new(number(text)?, 0),
        }
    }
}

impl fmt::Display for Partitioning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.added {
            0 => write!(f, "{}", self.equal),
            added => write!(f, "{}+{added}", self.equal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(range: &Range) -> u128 {
        u128::from(range.last.0 - range.first.0) + 1
    }

    #[test]
    fn an_added_partition_takes_an_equal_share_from_each_and_nothing_else_moves() {
        for (equal, added) in
            (1..=56).flat_map(|equal| (1..=ADDED_MAX).map(move |added| (equal, added)))
        {
            let partitioning = Partitioning::new(equal, added).unwrap();
            let before = Partitioning::new(equal, added - 1).unwrap().ranges();
            let after = partitioning.ranges();

            let mut all = after.concat();
            all.sort();
            assert_eq!(
                (all[0].first, all[all.len() - 1].last),
                (Range::ALL.first, Range::ALL.last)
            );
            assert!(
                all.windows(2).all(|pair| pair[0].last.0 + 1 == pair[1].first.0),
                "{partitioning}"
            );
            for ranges in &after {
                let share = ranges.iter().map(points).sum::<u128>();
                assert!(
                    share.abs_diff(POINTS / u128::from(partitioning.count())) < 1 << 32,
                    "{partitioning}"
                );
            }
            for (old, new) in before.iter().zip(&after) {
                assert!(
                    new.iter()
                        .all(|range| old.iter().any(|old| old.intersect(range) == Some(*range)))
                );
            }
            assert!(
                Partitioning::added_with(&after[after.len() - 1])
                    .any(|found| found == partitioning)
            );
        }
    }

    #[test]
    fn the_ranges_of_a_partitioning_never_change() {
        let twentieths = |from, to| Range {
            first: Range::partition(from, 20).first,
            last: Range::partition(to, 20).last,
        };
        let expected = [
            vec![twentieths(0, 3)],
            vec![twentieths(6, 9)],
            vec![twentieths(10, 13)],
            vec![twentieths(16, 19)],
            vec![twentieths(4, 5), twentieths(14, 15)],
        ];
        assert_eq!("4+1".parse::<Partitioning>().unwrap().ranges(), expected);
    }

    #[test]
    fn a_text_is_a_partitioning_or_says_what_is_wrong() {
        let parsed =
            |text: &str| text.parse::<Partitioning>().map(|partitioning| partitioning.to_string());
        assert_eq!(
            ["5", "4+1", "4+0"].map(parsed),
            ["5", "4+1", "4"].map(|text| Ok(text.to_owned()))
        );
        assert_eq!(
            ["", "4+", "4+1+1", "-1"].map(parsed),
            [const { Err(InvalidPartitioning::Malformed) }; 4]
        );
        assert_eq!(
            ["0", "4097", "0+1"].map(parsed),
            [const { Err(InvalidPartitioning::OutOfBounds) }; 3]
        );
        assert_eq!(
            ["4+9", "64+1", "1+4294967295"].map(parsed),
            [const { Err(InvalidPartitioning::TooManyAdded) }; 3]
        );
    }
}
