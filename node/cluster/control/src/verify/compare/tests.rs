//! Views with their checksums, and the findings that follow.

use super::*;
use crate::coverage::testing::name;
use beam_wire::message::view::ScanReport;

/// The checksum of those members that lie in a range: number `m` lies at `m`/240 of all points.
fn sum(space: Space, range: Range, members: &[u64]) -> RangeChecksum {
    let here = members
        .iter()
        .filter(|member| range.contains(Range::partition(**member as u32, 240).first));
    let mut all =
        RangeChecksum { served: Served { space, range }, count: 0, sum: SetHash::default() };
    here.for_each(|member| {
        all.count += 1;
        all.sum += SetHash::of(&member.to_be_bytes());
    });
    all
}

const MEMBERS: [u64; 8] = [3, 30, 70, 100, 130, 170, 200, 239];

/// Partition `i` of `n`, reported by a view that holds these members.
fn view(node: &str, (i, n): (u32, u32), members: &[u64]) -> ViewChecksums {
    let range = Range::partition(i, n);
    let sums = vec![sum(Space::Subject, range, members), sum(Space::Object, range, members)];
    let reply = ViewVerifyReply { sums, verdicts: SetHash::of(b"verdicts"), scanned: None };
    ViewChecksums { node: name(node), datacenter: name("va"), reply, after: LogIndex(7) }
}

fn wrong(comparison: &Comparison) -> Vec<Vec<&str>> {
    comparison
        .findings
        .iter()
        .map(|finding| finding.wrong.iter().map(Name::as_str).collect())
        .collect()
}

#[test]
fn views_that_agree_are_no_finding() {
    let halves = |name: &str| {
        [view(&format!("{name}1"), (0, 2), &MEMBERS), view(&format!("{name}2"), (1, 2), &MEMBERS)]
    };
    let comparison = compare(&[halves("a"), halves("b")].concat());
    assert_eq!(comparison, Comparison { findings: vec![], unverified: vec![], facts: Some(8) });
    assert_eq!(compare(&[]), Comparison::default());
}

#[test]
fn of_three_views_the_one_that_differs_is_wrong() {
    let lost = &MEMBERS[1..];
    let comparison = compare(&[
        view("a", (0, 1), &MEMBERS),
        view("b", (0, 1), lost),
        view("c", (0, 1), &MEMBERS),
    ]);
    assert_eq!(wrong(&comparison), [["b"], ["b"]], "by subject and by object");
    assert_eq!(
        comparison.findings[0].served,
        Some(Served { space: Space::Subject, range: Range::ALL })
    );
    let text = comparison.findings[0].to_string();
    assert!(text.starts_with("facts in subject 1/1: b differs from the majority ("), "{text}");
    assert!(text.contains("a and c: 8 records") && text.contains("b: 7 records"), "{text}");
    // Of two, no majority shows which is wrong.
    let comparison = compare(&[view("a", (0, 1), &MEMBERS), view("b", (0, 1), lost)]);
    assert_eq!(wrong(&comparison), [[""; 0], [""; 0]]);
    let text = comparison.findings[0].to_string();
    assert!(text.contains("no majority shows which are wrong"), "{text}");
}

/// Two have copied from the same damaged view: there is no majority.
#[test]
fn of_two_against_two_none_is_wrong() {
    let lost = &MEMBERS[1..];
    let views = [
        view("a", (0, 1), &MEMBERS),
        view("b", (0, 1), &MEMBERS),
        view("c", (0, 1), lost),
        view("d", (0, 1), lost),
    ];
    assert_eq!(wrong(&compare(&views)), [[""; 0], [""; 0]]);
}

#[test]
fn other_facts_of_the_same_number_are_found() {
    let mut others = MEMBERS;
    others[2] += 1;
    let comparison = compare(&[
        view("a", (0, 1), &MEMBERS),
        view("b", (0, 1), &others),
        view("c", (0, 1), &MEMBERS),
    ]);
    assert_eq!(wrong(&comparison), [["b"], ["b"]]);
}

#[test]
fn partitions_without_common_ranges_are_compared_by_adding_up() {
    let partitions = |name: &str, n: u32, members: &[u64]| -> Vec<ViewChecksums> {
        (0..n).map(|i| view(&format!("{name}{i}"), (i, n), members)).collect()
    };
    let whole = || view("w", (0, 1), &MEMBERS);
    let comparison = compare(
        &[partitions("a", 2, &MEMBERS), partitions("b", 3, &MEMBERS), vec![whole()]].concat(),
    );
    assert_eq!(comparison, Comparison { findings: vec![], unverified: vec![], facts: Some(8) });
    let comparison = compare(
        &[partitions("a", 2, &MEMBERS), partitions("b", 3, &MEMBERS[1..]), vec![whole()]].concat(),
    );
    assert_eq!(wrong(&comparison), [["b0", "b1", "b2"], ["b0", "b1", "b2"]], "one of these");
    // Without a view that covers both, each range has a single replica, and only the totals are
    // compared.
    let comparison = compare(&partitions("a", 2, &MEMBERS));
    assert_eq!(
        (comparison.findings.len(), comparison.unverified.len(), comparison.facts),
        (0, 4, Some(8))
    );
    assert_eq!(comparison.unverified[0].to_string(), "subject 1/2 has its only replica on a0");
}

#[test]
fn facts_by_subject_that_are_not_the_facts_by_object_are_found() {
    let mut one = view("a", (0, 1), &MEMBERS);
    one.reply.sums[1] = sum(Space::Object, Range::ALL, &MEMBERS[1..]);
    let comparison = compare(&[one.clone(), ViewChecksums { node: name("b"), ..one }]);
    assert_eq!(comparison.findings.len(), 1);
    assert_eq!(comparison.findings[0].what, What::Totals);
    assert_eq!(comparison.findings[0].evidence, Evidence::Totals { by_subject: 8, by_object: 7 });
}

#[test]
fn another_state_of_verdicts_is_found() {
    let mut odd = view("b", (0, 1), &MEMBERS);
    odd.reply.verdicts = SetHash::of(b"others");
    let comparison = compare(&[view("a", (0, 1), &MEMBERS), odd, view("c", (0, 1), &MEMBERS)]);
    assert_eq!(wrong(&comparison), [["b"]]);
    let text = comparison.findings[0].to_string();
    assert!(
        text.starts_with("the state that verdicts depend on: b differs from the majority"),
        "{text}"
    );
}

#[test]
fn past_versions_are_compared_where_they_are_complete() {
    let scanned = |node: &str, members: &[u64], oldest: u64| {
        let mut view = view(node, (0, 1), &MEMBERS);
        let past = vec![sum(Space::Subject, Range::ALL, members)];
        view.reply.scanned = Some(ScanReport { past, oldest: LogIndex(oldest), records: 9 });
        view
    };
    let comparison =
        compare(&[scanned("a", &[1, 2], 7), scanned("b", &[2], 6), scanned("c", &[1, 2], 7)]);
    assert_eq!(wrong(&comparison), [["b"]]);
    let text = comparison.findings[0].to_string();
    assert!(text.starts_with("past versions of facts in subject 1/1"), "{text}");
    let comparison =
        compare(&[scanned("a", &[1, 2], 7), scanned("b", &[2], 8), scanned("c", &[1, 2], 7)]);
    assert_eq!(wrong(&comparison).len(), 0, "b has pruned some of what was asked for");
    assert_eq!(comparison.unverified, [Unverified::Pruned(vec![name("b")])]);
}
