//! Ranges as partitions: `1/5, 4/5` for people, and the lines of `topology.toml`.

use beam_wire::message::view::Served;
use beam_wire::space::overlay;
use beam_wire::{Partitioning, Range, Space};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Ranges are shown as partitions up to this number of partitions, and by their points beyond it.
const PARTITIONS_SHOWN_MAX: u32 = 4096;
/// The first partition of `4+1`, `3+2` and so on is the same range.
const CANDIDATES_MAX: usize = 8;

/// Ranges in short: `1/5, 4/5`; with the names of the spaces where these differ.
pub fn describe(serves: &[Served]) -> String {
    let by_space = by_space(serves);
    let mut by_ranges: BTreeMap<&BTreeSet<Range>, Vec<&str>> = BTreeMap::new();
    for (space, ranges) in &by_space {
        by_ranges.entry(ranges).or_default().push(space.as_str());
    }
    let described =
        by_ranges.into_iter().map(|(ranges, spaces)| match spaces.len() == Space::ALL.len() {
            true => names(ranges).join(", "),
            false => format!("{} {}", spaces.join("+"), names(ranges).join(", ")),
        });
    described.collect::<Vec<_>>().join("; ")
}

/// The lines of `topology.toml` that assign these ranges; none if it cannot express them.
pub fn topology_lines(serves: &[Served]) -> Option<String> {
    let by_space = by_space(serves);
    let ranges = by_space.values().next()?;
    if by_space.values().any(|other| other != ranges) || partitionings(ranges).is_empty() {
        return None;
    }
    let quoted: Vec<String> = names(ranges).iter().map(|name| format!("{name:?}")).collect();
    let mut lines = match &quoted[..] {
        [one] => format!("partition = {one}"),
        more => format!("partition = [{}]", more.join(", ")),
    };
    if by_space.len() < Space::ALL.len() {
        let spaces: Vec<String> =
            by_space.keys().map(|space| format!("{:?}", space.as_str())).collect();
        lines += &format!("\nspaces = [{}]", spaces.join(", "));
    }
    Some(lines)
}

/// Whether two sets of ranges differ in any point of any space, however each is partitioned.
pub fn differ(a: &[Served], b: &[Served]) -> bool {
    let merged = |serves: &[Served]| {
        let mut merged: Vec<Served> = Vec::new();
        let mut serves = serves.to_vec();
        serves.sort_unstable();
        for served in serves {
            match merged.last_mut() {
                Some(last)
                    if last.space == served.space
                        && last.range.last.0.saturating_add(1) >= served.range.first.0 =>
                {
                    last.range.last = last.range.last.max(served.range.last);
                }
                _ => merged.push(served),
            }
        }
        merged
    };
    merged(a) != merged(b)
}

/// Whether the `held` ranges together have every point of the `wanted` ones.
pub fn covers<'a>(held: impl IntoIterator<Item = &'a Served>, wanted: &[Served]) -> bool {
    let held = Vec::from_iter(held);
    wanted.iter().all(|wanted| {
        let of_space = Vec::from_iter(
            held.iter().filter(|held| held.space == wanted.space).map(|held| (held.range, ())),
        );
        overlay(&of_space)
            .iter()
            .all(|(part, holders)| !holders.is_empty() || part.intersect(&wanted.range).is_none())
    })
}

/// A range as `2/4`, or by its points if it is no equal partition.
pub fn range_name(range: &Range) -> String {
    names(&BTreeSet::from([*range])).concat()
}

/// The smallest number of equal partitions of which a range is one; none if there is none.
pub fn partition_count(range: &Range) -> Option<u32> {
    common_count(&BTreeSet::from([*range]))
}

/// Which of `n` partitions a range is, from 0; none if it is none of them.
fn partition_of(range: Range, n: u32) -> Option<u32> {
    let near = ((u128::from(range.first.0) * u128::from(n)) >> 64) as u32;
    (near..=near + 1).find(|i| *i < n && Range::partition(*i, n) == range)
}

fn by_space(serves: &[Served]) -> BTreeMap<Space, BTreeSet<Range>> {
    let mut by_space: BTreeMap<Space, BTreeSet<Range>> = BTreeMap::new();
    for served in serves {
        by_space.entry(served.space).or_default().insert(served.range);
    }
    by_space
}

/// The smallest number of partitions that has all these ranges.
fn common_count(ranges: &BTreeSet<Range>) -> Option<u32> {
    (1..=PARTITIONS_SHOWN_MAX)
        .find(|n| ranges.iter().all(|range| partition_of(*range, *n).is_some()))
}

/// The partitionings of which these ranges are some partitions: one of equal partitions if there is
/// any, and then those with added ones.
fn partitionings(ranges: &BTreeSet<Range>) -> Vec<Partitioning> {
    let listed = Vec::from_iter(ranges.iter().copied());
    let equal = common_count(ranges).and_then(|count| Partitioning::new(count, 0).ok());
    // No added partition has all points, and the search for one would try every partitioning.
    let with_added =
        (listed != [Range::ALL]).then(|| Partitioning::added_with(&listed)).into_iter().flatten();
    let mut all = Vec::from_iter(equal.into_iter().chain(with_added.take(CANDIDATES_MAX)));
    all.sort_by_key(|partitioning| (partitioning.count(), partitioning.added()));
    all
}

/// The partitioning that most of some views have. `rank` decides between those that equally many
/// views have.
pub fn prevailing<'a, R: Ord>(
    views: impl Iterator<Item = &'a [Served]>,
    rank: impl Fn(Partitioning) -> R,
) -> Option<Partitioning> {
    let mut votes: BTreeMap<Partitioning, usize> = BTreeMap::new();
    for ranges in views.filter_map(|serves| by_space(serves).into_values().next()) {
        let mut candidates = partitionings(&ranges);
        match candidates.first().map(|fewest| fewest.count()) {
            Some(count) => candidates.retain(|candidate| candidate.count() == count),
            // The view mixes partitionings, and counts for each of them.
            None => candidates.extend(
                ranges
                    .iter()
                    .filter_map(|range| Partitioning::new(partition_count(range)?, 0).ok()),
            ),
        }
        BTreeSet::from_iter(candidates)
            .into_iter()
            .for_each(|candidate| *votes.entry(candidate).or_default() += 1);
    }
    let best = votes
        .into_iter()
        .max_by_key(|(found, votes)| (*votes, rank(*found), found.count(), Reverse(found.added())));
    best.map(|(partitioning, _)| partitioning)
}

fn names(ranges: &BTreeSet<Range>) -> Vec<String> {
    if let Some(partitioning) = partitionings(ranges).first()
        && let Some(numbers) = partitioning.partitions_with(&Vec::from_iter(ranges.iter().copied()))
    {
        return numbers
            .into_iter()
            .map(|number| format!("{}/{partitioning}", number + 1))
            .collect();
    }
    let name = |range: &Range| match partition_count(range)
        .and_then(|n| Some((partition_of(*range, n)?, n)))
    {
        Some((i, n)) => format!("{}/{n}", i + 1),
        None => range.to_string(),
    };
    ranges.iter().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::testing::serves;
    use beam_wire::Point;

    #[test]
    fn ranges_are_described_in_short_and_for_the_topology() {
        let two = serves("4/5,1/5", None).unwrap();
        assert_eq!(describe(&two), "1/5, 4/5");
        assert_eq!(topology_lines(&two).unwrap(), "partition = [\"1/5\", \"4/5\"]");
        assert_eq!(topology_lines(&serves("2/2", None).unwrap()).unwrap(), "partition = \"2/2\"");
        let subjects = serves("1/2", Some("subject+term")).unwrap();
        assert_eq!(describe(&subjects), "subject+term 1/2");
        assert_eq!(
            topology_lines(&subjects).unwrap(),
            "partition = \"1/2\"\nspaces = [\"subject\", \"term\"]"
        );
        let free =
            vec![Served { space: Space::Object, range: Range { first: Point(1), last: Point(7) } }];
        assert_eq!(describe(&free), "object 0000000000000001..=0000000000000007");
        assert_eq!(topology_lines(&free), None);
    }

    #[test]
    fn added_partitions_are_named_and_recognised_together() {
        let partitioning: Partitioning = "4+1".parse().unwrap();
        let in_all_spaces = |ranges: Vec<Range>| {
            Vec::from_iter(Space::ALL.iter().flat_map(|space| {
                ranges.iter().map(|range| Served { space: *space, range: *range })
            }))
        };
        let views = Vec::from_iter(partitioning.ranges().into_iter().map(in_all_spaces));
        assert_eq!(describe(&views[1]), "2/4+1");
        assert_eq!(topology_lines(&views[4]).unwrap(), "partition = \"5/4+1\"");
        assert_eq!(describe(&[&views[1][..], &views[4]].concat()), "2/4+1, 5/4+1");
        assert_eq!(prevailing(views.iter().map(Vec::as_slice), |_| ()), Some(partitioning));
    }

    #[test]
    fn the_same_points_in_other_partitions_do_not_differ() {
        let differ = |a, b, spaces| differ(&serves(a, None).unwrap(), &serves(b, spaces).unwrap());
        assert!(!differ("1/2", "2/4,1/4", None));
        assert!(differ("1/2", "1/4", None));
        assert!(differ("1/2", "1/2", Some("subject")));
        assert!(!differ("2/2", "3/4,4/4", None));
    }
}
