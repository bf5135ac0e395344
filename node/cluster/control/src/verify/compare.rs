//! Compares the checksums of views. Pure: checksums in, findings out.
//!
//! Ranges that several views report are compared one by one. Where partitions differ so much that
//! no ranges match, the checksums of parts are added up to that of the whole. If more than half of
//! the views of a range agree, the others are wrong; otherwise only a scan, or a further replica,
//! can tell. Last, the facts by subject must be the facts by object, unless some objects are
//! frequent.

use beam_wire::message::view::{RangeChecksum, Served, ViewVerifyReply};
use beam_wire::{LogIndex, Name, Point, Range, SetHash, Space};
use std::collections::{BTreeMap, BTreeSet};

/// What one view reported.
#[derive(Clone, Debug)]
pub struct ViewChecksums {
    /// The node of the view.
    pub node: Name,
    /// The datacenter of the view.
    pub datacenter: Name,
    /// The checksums of the view.
    pub reply: ViewVerifyReply,
    /// Past versions were asked for if they were deleted after this index.
    pub after: LogIndex,
}

/// What was compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum What {
    /// Live facts, or terms.
    Live,
    /// Earlier versions of facts.
    Past,
    /// The state that verdicts depend on.
    Verdicts,
    /// All facts by subject against all facts by object.
    Totals,
    /// The disk of one view, by itself.
    Disk,
}

/// Something that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was compared.
    pub what: What,
    /// The range; none if all of a view was compared.
    pub served: Option<Served>,
    /// The views that are wrong; none if that cannot be decided.
    pub wrong: Vec<Name>,
    /// All views that were compared here.
    pub between: Vec<Name>,
    /// What they reported.
    pub evidence: Evidence,
}

/// What views reported that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The checksums, each with the views that reported it.
    Checksums(Vec<Reported>),
    /// The number of facts by subject and by object.
    Totals {
        /// By subject.
        by_subject: u64,
        /// By object.
        by_object: u64,
    },
    /// What a view found wrong with its own data.
    Damage(String),
}

/// A checksum, and the views that reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reported {
    /// The number of records; 0 for the state of verdicts.
    pub count: u64,
    /// The hash of the records.
    pub hash: SetHash,
    /// The views.
    pub by: Vec<Name>,
}

/// What could not be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unverified {
    /// No other view holds this range.
    SingleReplica {
        /// The range.
        served: Served,
        /// The view.
        node: Name,
    },
    /// These views pruned past versions while they read them.
    Pruned(Vec<Name>),
}

/// The result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// What differs.
    pub findings: Vec<Finding>,
    /// What could not be compared.
    pub unverified: Vec<Unverified>,
    /// The number of live facts, if all ranges were reported.
    pub facts: Option<u64>,
}

impl Finding {
    /// A view has found its own data damaged.
    pub fn damage(node: Name, error: String) -> Finding {
        let (wrong, between) = (vec![node.clone()], vec![node]);
        Finding {
            what: What::Disk,
            served: None,
            wrong,
            between,
            evidence: Evidence::Damage(error),
        }
    }

    /// Whether a view has found it in its own data.
    pub fn is_damage(&self) -> bool {
        self.what == What::Disk
    }

    /// Whether only a scan can find it.
    pub fn needs_scan(&self) -> bool {
        matches!(self.what, What::Disk | What::Past)
    }

    /// Whether a majority contradicts a checksum that this view has reported itself, and not only a
    /// sum of which it is a part.
    pub fn outvotes(&self, node: &Name, serves: &[Served]) -> bool {
        let holds = |whole: &Served| {
            serves.iter().any(|held| {
                held.space == whole.space && held.range.intersect(&whole.range) == Some(whole.range)
            })
        };
        matches!(self.what, What::Live | What::Verdicts)
            && self.wrong.contains(node)
            && self.served.as_ref().is_none_or(holds)
    }

    /// The views that have reported another checksum than this one.
    pub fn contradicting(&self, node: &Name) -> impl Iterator<Item = &Name> {
        let reported =
            if let Evidence::Checksums(reported) = &self.evidence { &reported[..] } else { &[] };
        reported
            .iter()
            .filter(move |reported| !reported.by.contains(node))
            .flat_map(|reported| &reported.by)
    }

    /// Whether another finding is about the same data.
    pub fn same_place(&self, other: &Finding) -> bool {
        (self.what, self.served) == (other.what, other.served)
    }
}

/// The checksums reported for a range, each with its votes. A vote comes from one view, or from
/// several whose parts add up to the range.
type Votes = BTreeMap<(u64, SetHash), Vec<BTreeSet<Name>>>;

/// Compares all views.
pub fn compare(reported: &[ViewChecksums]) -> Comparison {
    let mut comparison = Comparison::default();
    let live = gather(reported, |reply| &reply.sums);
    compare_ranges(What::Live, &live, &mut comparison);
    let is_complete =
        |view: &&ViewChecksums| view.reply.scanned.as_ref().is_some_and(|s| s.oldest <= view.after);
    let scanned: Vec<ViewChecksums> = reported.iter().filter(is_complete).cloned().collect();
    let pruned = reported.iter().filter(|view| view.reply.scanned.is_some() && !is_complete(view));
    let pruned: Vec<Name> = pruned.map(|view| view.node.clone()).collect();
    if !pruned.is_empty() {
        comparison.unverified.push(Unverified::Pruned(pruned));
    }
    let past =
        gather(&scanned, |reply| reply.scanned.as_ref().map_or(&[][..], |scanned| &scanned.past));
    compare_ranges(What::Past, &past, &mut comparison);
    let mut verdicts = Votes::new();
    for view in reported {
        verdicts.entry((0, view.reply.verdicts)).or_default().push([view.node.clone()].into());
    }
    comparison.findings.extend(difference(What::Verdicts, None, &verdicts));
    let [subject, object] = [Space::Subject, Space::Object].map(|space| total(&live, space));
    if reported.iter().flat_map(|view| &view.reply.sums).any(is_frequent) {
        comparison.facts = subject.map(|(facts, _)| facts);
    } else if let (Some(subject), Some(object)) = (subject, object) {
        comparison.facts = Some(subject.0);
        // If a view is wrong, this follows from it.
        if subject != object && comparison.findings.is_empty() {
            let evidence = Evidence::Totals { by_subject: subject.0, by_object: object.0 };
            let between = reported.iter().map(|view| view.node.clone()).collect();
            let finding =
                Finding { what: What::Totals, served: None, wrong: Vec::new(), between, evidence };
            comparison.findings.push(finding);
        }
    }
    comparison
}

fn gather<'a>(
    reported: &'a [ViewChecksums],
    of: impl Fn(&'a ViewVerifyReply) -> &'a [RangeChecksum],
) -> BTreeMap<Served, Votes> {
    let mut all: BTreeMap<Served, Votes> = BTreeMap::new();
    let disputed = disputed_points(reported.iter().map(|view| of(&view.reply)));
    let is_comparable = |sum: &&RangeChecksum| {
        !is_frequent(sum) && !disputed.iter().any(|point| has_object(sum, *point))
    };
    for view in reported {
        for RangeChecksum { served, count, sum } in of(&view.reply).iter().filter(is_comparable) {
            let votes = all.entry(*served).or_default();
            votes.entry((*count, *sum)).or_default().push([view.node.clone()].into());
        }
    }
    all
}

/// Whether an entry is no checksum, but names a frequent object whose facts the view's object space
/// lacks.
fn is_frequent(RangeChecksum { served, count, sum }: &RangeChecksum) -> bool {
    served.range.first == served.range.last && *count == 0 && *sum != SetHash::default()
}

fn has_object(sum: &RangeChecksum, point: Point) -> bool {
    sum.served.space == Space::Object && sum.served.range.contains(point)
}

/// The points of the objects that are frequent for only some of their views. Their ranges cannot be
/// compared.
fn disputed_points<'a>(
    views: impl Iterator<Item = &'a [RangeChecksum]> + Clone,
) -> BTreeSet<Point> {
    let is_disputed = |frequent: &&RangeChecksum| {
        let holds = |sums: &&[RangeChecksum]| {
            sums.iter().any(|sum| has_object(sum, frequent.served.range.first))
        };
        views.clone().filter(holds).any(|sums| !sums.contains(frequent))
    };
    let frequent = views.clone().flatten().filter(|sum| is_frequent(sum));
    frequent.filter(is_disputed).map(|frequent| frequent.served.range.first).collect()
}

fn compare_ranges(what: What, reported: &BTreeMap<Served, Votes>, comparison: &mut Comparison) {
    for (served, votes) in reported {
        let mut votes = votes.clone();
        // The same range, added up from parts that other views hold.
        for (checksum, nodes) in added_up(reported, *served) {
            votes.entry(checksum).or_default().push(nodes);
        }
        let nodes: BTreeSet<&Name> = votes.values().flatten().flatten().collect();
        if let (1, Some(node)) = (nodes.len(), nodes.first())
            && what == What::Live
            && !is_part(reported, *served)
        {
            add_single_replica(&mut comparison.unverified, *served, node);
        }
        comparison.findings.extend(difference(what, Some(*served), &votes));
    }
}

/// A view has hundreds of ranges with a checksum each, so neighbours are reported as one.
fn add_single_replica(unverified: &mut Vec<Unverified>, next: Served, only: &Name) {
    match unverified.last_mut() {
        Some(Unverified::SingleReplica { served, node })
            if node == only
                && served.space == next.space
                && served.range.last.0.checked_add(1) == Some(next.range.first.0) =>
        {
            served.range.last = next.range.last;
        }
        _ => unverified.push(Unverified::SingleReplica { served: next, node: only.clone() }),
    }
}

/// A finding, if there is more than one checksum.
fn difference(what: What, served: Option<Served>, votes: &Votes) -> Option<Finding> {
    if votes.len() < 2 {
        return None;
    }
    let all: usize = votes.values().map(Vec::len).sum();
    let right =
        votes.iter().find(|(_, voters)| voters.len() * 2 > all).map(|(checksum, _)| checksum);
    let against =
        votes.iter().filter(|(checksum, _)| right.is_some_and(|right| right != *checksum));
    let wrong: BTreeSet<&Name> = against.flat_map(|(_, voters)| voters).flatten().collect();
    let between: BTreeSet<&Name> = votes.values().flatten().flatten().collect();
    let reported = votes.iter().map(|((count, hash), voters)| {
        let by: BTreeSet<&Name> = voters.iter().flatten().collect();
        Reported { count: *count, hash: *hash, by: by.into_iter().cloned().collect() }
    });
    let evidence = Evidence::Checksums(reported.collect());
    let [wrong, between] = [wrong, between].map(|names| names.into_iter().cloned().collect());
    Some(Finding { what, served, wrong, between, evidence })
}

/// The checksum of a range from its parts, for each way in which other views partition it, with the
/// views that hold the parts.
fn added_up(
    reported: &BTreeMap<Served, Votes>,
    whole: Served,
) -> Vec<((u64, SetHash), BTreeSet<Name>)> {
    let inside = |served: &Served| {
        served.space == whole.space
            && served.range != whole.range
            && whole.range.intersect(&served.range) == Some(served.range)
    };
    let parts: Vec<(&Served, &Votes)> =
        reported.iter().filter(|(served, _)| inside(served)).collect();
    let mut sums = Vec::new();
    // Each part at the beginning of the range may begin another partitioning.
    for (first, votes) in parts.iter().filter(|(served, _)| served.range.first == whole.range.first)
    {
        for (checksum, voters) in *votes {
            let mut all: BTreeSet<Name> = voters.iter().flatten().cloned().collect();
            let (mut sum, mut last) = (*checksum, first.range.last);
            while last < whole.range.last {
                let next = Point(last.0 + 1);
                let follows = parts.iter().filter(|(served, _)| served.range.first == next);
                // Where the replicas of a part differ, that is a finding of its own.
                let Some((served, votes)) = follows.max_by_key(|(served, _)| served.range.last)
                else {
                    break;
                };
                let Some((checksum, voters)) = votes.iter().max_by_key(|(_, voters)| voters.len())
                else {
                    break;
                };
                (sum.0, last) = (sum.0 + checksum.0, served.range.last);
                sum.1 += checksum.1;
                all.extend(voters.iter().flatten().cloned());
            }
            if last == whole.range.last {
                sums.push((sum, all));
            }
        }
    }
    sums
}

/// Whether a range is compared as a part of a larger one.
fn is_part(reported: &BTreeMap<Served, Votes>, part: Served) -> bool {
    reported.keys().any(|served| {
        served.space == part.space
            && served.range != part.range
            && served.range.intersect(&part.range) == Some(part.range)
            && !added_up(reported, *served).is_empty()
    })
}

/// The checksum of a whole space, from what most views report of each range; none if no view
/// reports some of it.
fn total(reported: &BTreeMap<Served, Votes>, space: Space) -> Option<(u64, SetHash)> {
    let mut all = reported.clone();
    all.retain(|served, _| served.space == space);
    let whole = Served { space, range: Range::ALL };
    if let Some(votes) = all.get(&whole) {
        return votes.iter().max_by_key(|(_, voters)| voters.len()).map(|(checksum, _)| *checksum);
    }
    added_up(&all, whole)
        .into_iter()
        .max_by_key(|(_, nodes)| nodes.len())
        .map(|(checksum, _)| checksum)
}

#[cfg(test)]
mod tests;
