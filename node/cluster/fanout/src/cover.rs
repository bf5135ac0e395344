//! Which views to ask, so that every wanted point is asked for exactly once, however the views are
//! partitioned. Plain data in, plain data out.

use super::choose::{Candidate, hedge_delay, rivals, tier};
use beam_wire::{Name, Point, Range};
use std::time::Duration;

/// A view, and one range that it offers.
#[derive(Clone, Debug)]
pub struct Offer {
    /// The view.
    pub candidate: Candidate,
    /// What it serves.
    pub range: Range,
}

/// One request to one view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The view to ask.
    pub view: Name,
    /// From the first to the last wanted point that it is asked for. The view serves all of it.
    pub range: Range,
    /// If the view is asked for all its ranges in one request, these. Otherwise it is empty.
    pub all_ranges: Vec<Range>,
    /// How many entries the view must apply first: it will wait for them.
    pub behind: u64,
    /// The view is ejected, and no other can answer.
    pub ejected: bool,
    /// Other views that could have been chosen.
    pub rivals: Vec<Name>,
    /// Without an answer after this time, another view is asked as well.
    pub hedge_delay: Duration,
    /// The round trip to the view.
    pub round_trip: Duration,
}

impl Part {
    /// The wanted points that it is for.
    pub fn of_wanted(&self, wanted: &[Range]) -> Vec<Range> {
        match &self.all_ranges[..] {
            [] => within(wanted, self.range),
            ranges => ranges.to_vec(),
        }
    }
}

/// Makes one part of those in which a view is asked for all its `ranges`, if it has several.
pub fn join_parts(parts: &mut Vec<Part>, view: &Name, ranges: Vec<Range>) {
    let is_own = |part: &Part, range: &Range| part.view == *view && part.range == *range;
    if ranges.len() < 2 || !ranges.iter().all(|range| parts.iter().any(|part| is_own(part, range)))
    {
        return;
    }
    parts.retain(|part| !ranges[1..].iter().any(|range| is_own(part, range)));
    let first =
        parts.iter_mut().find(|part| is_own(part, &ranges[0])).expect("each range has a part");
    first.all_ranges = ranges;
}

/// No view serves these points.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uncovered(pub Range);

/// Covers `wanted` (ascending, disjoint) by the offers. At the lowest point that is not covered
/// yet, `choose` picks one of the offers that contain the point and reach at least half as far as
/// the longest. This needs few requests, and does not always pick the view with the largest range.
/// Several near and healthy views are preferred to one that serves everything but is far away,
/// ejected or draining.
pub fn cover(
    wanted: &[Range],
    offers: &[Offer],
    choose: &mut dyn FnMut(&[&Candidate]) -> usize,
) -> Result<Vec<Part>, Uncovered> {
    let mut parts = Vec::new();
    let Some(end) = wanted.last().map(|r| r.last) else { return Ok(parts) };
    let mut open = wanted.iter().copied().peekable();
    let mut from = open.peek().map(|r| r.first);
    while let Some(first) = from {
        let mut offering: Vec<&Offer> = offers.iter().filter(|o| o.range.contains(first)).collect();
        let best_tier = offering.iter().map(|o| tier(&o.candidate)).min();
        offering.retain(|o| Some(tier(&o.candidate)) == best_tier);
        let reach = |o: &Offer| o.range.last.min(end).0 - first.0;
        let Some(best) = offering.iter().map(|o| reach(o)).max() else {
            return Err(Uncovered(uncovered_from(first, wanted, offers)));
        };
        let far: Vec<&Offer> = offering.into_iter().filter(|o| reach(o) >= best / 2).collect();
        let candidates: Vec<&Candidate> = far.iter().map(|o| &o.candidate).collect();
        let number = choose(&candidates);
        let (chosen, hedge_delay, rivals) =
            (far[number], hedge_delay(number, &candidates), rivals(number, &candidates));
        let mut last = first;
        from = None;
        while let Some(range) = open.peek() {
            if range.first > chosen.range.last {
                from = Some(range.first);
                break;
            }
            last = range.last.min(chosen.range.last);
            if range.last > chosen.range.last {
                from = Some(Point(chosen.range.last.0 + 1));
                break;
            }
            open.next();
        }
        let Candidate { view, behind, ejected, round_trip, .. } = chosen.candidate.clone();
        parts.push(Part {
            view,
            range: Range { first, last },
            all_ranges: Vec::new(),
            behind,
            ejected,
            rivals,
            hedge_delay,
            round_trip,
        });
    }
    Ok(parts)
}

/// The uncovered points from `first` on, up to where the wanted range ends or an offer begins.
fn uncovered_from(first: Point, wanted: &[Range], offers: &[Offer]) -> Range {
    let end = wanted.iter().find(|r| r.contains(first)).map_or(first, |r| r.last);
    let next = offers.iter().map(|o| o.range.first).filter(|p| *p > first && *p <= end).min();
    Range { first, last: next.map_or(end, |p| Point(p.0 - 1)) }
}

/// Points that may repeat and be in any order, as ascending ranges of one point each.
pub fn ranges_of(points: impl IntoIterator<Item = Point>) -> Vec<Range> {
    let mut points: Vec<Point> = points.into_iter().collect();
    points.sort_unstable();
    points.dedup();
    points.into_iter().map(|p| Range { first: p, last: p }).collect()
}

/// The parts of `wanted` (ascending, disjoint) that lie in `range`.
pub fn within(wanted: &[Range], range: Range) -> Vec<Range> {
    let from = wanted.partition_point(|r| r.last < range.first);
    wanted[from..].iter().map_while(|r| r.intersect(&range)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn offer(view: usize, first: u64, last: u64) -> Offer {
        let candidate = crate::choose::tests::candidate(&format!("v{view}"), |_| {});
        Offer { candidate, range: Range { first: Point(first), last: Point(last) } }
    }

    fn range(first: u64, last: u64) -> Range {
        Range { first: Point(first), last: Point(last) }
    }

    #[test]
    fn two_partitionings_at_once_cover_everything_once() {
        let halves = [(0, 0, 2), (1, 1, 2)];
        let thirds = [(2, 0, 3), (3, 1, 3), (4, 2, 3)];
        let offers: Vec<Offer> = halves
            .into_iter()
            .chain(thirds)
            .map(|(v, i, n)| {
                offer(v, Range::partition(i, n).first.0, Range::partition(i, n).last.0)
            })
            .collect();
        let mut longest = |c: &[&Candidate]| c.len() - 1;
        let parts = cover(&[Range::ALL], &offers, &mut longest).unwrap();
        let asked: Vec<&str> = parts.iter().map(|p| p.view.as_str()).collect();
        assert_eq!(asked, ["v2", "v3", "v4"], "a third reaches more than half as far as a half");
        assert_eq!(parts[0].range, Range::partition(0, 3));
        assert_eq!(parts[2].range, Range::partition(2, 3));
    }

    #[test]
    fn several_near_views_are_preferred_to_one_that_is_far_ejected_or_draining() {
        let thirds = (0..3).map(|i| {
            offer(i, Range::partition(i as u32, 3).first.0, Range::partition(i as u32, 3).last.0)
        });
        let mut offers: Vec<Offer> = thirds.chain([offer(3, 0, u64::MAX)]).collect();
        let asked =
            |offers: &[Offer]| cover(&[Range::ALL], offers, &mut |c| c.len() - 1).unwrap().len();
        assert_eq!(asked(&offers), 1);
        let spoils: [fn(&mut Candidate); 3] =
            [|c| c.home = false, |c| c.draining = true, |c| c.ejected = true];
        for spoil in spoils {
            let healthy = offers[3].candidate.clone();
            spoil(&mut offers[3].candidate);
            assert_eq!(asked(&offers), 3);
            assert_eq!(asked(&offers[1..]), 1, "no other view serves the first third");
            offers[3].candidate = healthy;
        }
    }

    #[test]
    fn points_that_no_view_serves_are_named() {
        let mut first = |_: &[&Candidate]| 0;
        let offers = [offer(0, 0, 99), offer(1, 200, 299)];
        assert_eq!(cover(&[range(50, 250)], &offers, &mut first), Err(Uncovered(range(100, 199))));
        assert_eq!(
            cover(&[range(50, 60), range(300, 310)], &offers, &mut first),
            Err(Uncovered(range(300, 310)))
        );
        assert_eq!(cover(&[range(5, 5)], &[], &mut first), Err(Uncovered(range(5, 5))));
        assert_eq!(cover(&[], &[], &mut first), Ok(vec![]));
    }

    /// A partitioning of 0..=255 into consecutive ranges.
    fn partitioning() -> impl Strategy<Value = Vec<(u64, u64)>> {
        proptest::collection::btree_set(1u64..256, 0..6).prop_map(|starts| {
            let starts: Vec<u64> = std::iter::once(0).chain(starts).collect();
            let ends = starts.iter().skip(1).map(|s| s - 1).chain([255]);
            starts.iter().copied().zip(ends).collect()
        })
    }

    /// Ascending disjoint ranges in 0..=255.
    fn wanted() -> impl Strategy<Value = Vec<Range>> {
        proptest::collection::btree_set(0u64..256, 0..20).prop_map(|bounds| {
            let bounds: Vec<u64> = bounds.into_iter().collect();
            bounds.chunks(2).map(|pair| range(pair[0], *pair.last().unwrap())).collect()
        })
    }

    proptest! {
        /// Every wanted point is in exactly one part, whose view serves all of its range; or a
        /// wanted range is named that no view serves.
        #[test]
        fn every_wanted_point_is_asked_for_once(
            partitionings in proptest::collection::vec(partitioning(), 1..4),
            alive in proptest::collection::vec(proptest::bool::weighted(0.8), 24),
            wanted in wanted(),
            choices in proptest::collection::vec(0usize..100, 64),
        ) {
            let all: Vec<Offer> = partitionings
                .concat()
                .into_iter()
                .enumerate()
                .map(|(v, (first, last))| offer(v, first, last))
                .collect();
            let offers: Vec<Offer> = all
                .into_iter()
                .zip(&alive)
                .filter(|(_, alive)| **alive)
                .map(|(offer, _)| offer)
                .collect();
            let mut choices = choices.into_iter().cycle();
            let mut choose = |c: &[&Candidate]| choices.next().unwrap() % c.len();
            let served = |point: u64| offers.iter().any(|o| o.range.contains(Point(point)));
            match cover(&wanted, &offers, &mut choose) {
                Ok(parts) => {
                    for point in (0..256).map(Point) {
                        let is_wanted = wanted.iter().any(|r| r.contains(point));
                        let asked = parts.iter().filter(|p| p.range.contains(point)).count();
                        prop_assert!(asked <= 1);
                        prop_assert!(
                            !is_wanted || asked == 1,
                            "{point:?} is wanted and not asked for"
                        );
                    }
                    for part in parts {
                        let serves = |o: &Offer| {
                            o.candidate.view == part.view
                                && o.range.intersect(&part.range) == Some(part.range)
                        };
                        prop_assert!(offers.iter().any(serves));
                        let wanted = within(&wanted, part.range);
                        prop_assert_eq!(wanted.first().map(|r| r.first), Some(part.range.first));
                        prop_assert_eq!(wanted.last().map(|r| r.last), Some(part.range.last));
                    }
                }
                Err(Uncovered(range)) => {
                    for point in range.first.0..=range.last.0 {
                        prop_assert!(
                            !served(point) && wanted.iter().any(|r| r.contains(Point(point)))
                        );
                    }
                }
            }
        }
    }
}
