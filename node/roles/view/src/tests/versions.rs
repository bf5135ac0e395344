//! Old versions: of facts that change again and again, and the removal of those that can no longer
//! be read.

use super::*;
use beam_store::ScanStep;

/// A log in which each entry inserts or deletes the same fact.
fn toggling(times: u64) -> Model {
    let mut model = Model::new();
    model.begin(1_000_000);
    (1..times).for_each(|i| model.attempt(&toggle(i)));
    model
}

/// Inserts the fact if `i` is odd, or else deletes it.
fn toggle(i: u64) -> Attempt {
    let quad = ([model::term('s', 0), model::term('p', 0), model::term('o', 0)], None);
    let mut attempt = attempt(i);
    if i % 2 == 1 { &mut attempt.inserts } else { &mut attempt.deletes }.push(quad);
    attempt
}

/// A request for all facts of the subject space at an index.
fn everything(index: u64) -> Request<'static> {
    const EVERYTHING: &[Pattern] =
        &[Pattern { subject: None, predicate: None, object: None, graph: GraphPattern::Any }];
    let at = At::Exact(model::version(index));
    Request { at, space: Space::Subject, range: Range::ALL, patterns: EVERYTHING, limit: u64::MAX }
}

/// A transaction that changes nothing.
fn attempt(i: u64) -> Attempt {
    let id = TransactionId { born: LogIndex(i), random: u128::from(i) };
    Attempt { id, read_index: i, reads: vec![], epoch: 1, deletes: vec![], inserts: vec![] }
}

/// The indexes at which the past versions of an order were deleted.
fn deletions(store: &Store, order: Order) -> BTreeSet<LogIndex> {
    versions(store, order, Lifetimes::ALL).into_iter().filter_map(|(.., deleted)| deleted).collect()
}

#[test]
fn facts_that_changed_often_are_found_in_a_few_pages() {
    const TIMES: u64 = 20_000;
    let (model, directory, serves) =
        (toggling(TIMES), tempfile::tempdir().unwrap(), all(Range::ALL));
    let (store, mut applier) = open(directory.path(), &serves, u64::MAX);
    for until in (500..=TIMES).step_by(500) {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
    }
    store.merge_all(true).unwrap();
    for index in [TIMES, TIMES - 1, TIMES - 2, TIMES - 999, TIMES / 2, TIMES / 2 + 1, 3, 2] {
        for order in [Order::Spog, Order::Posg, Order::Opsg] {
            let (mut found, mut pages) = (0, 0);
            for mut cursor in store
                .snapshot()
                .cursors(&Selection::of(order, Lifetimes::at(LogIndex(index))))
                .unwrap()
            {
                while let step @ (ScanStep::Found(_) | ScanStep::Skipped) = cursor.step().unwrap() {
                    (found, pages) =
                        (found + u64::from(matches!(step, ScanStep::Found(_))), pages + 1);
                }
            }
            assert!(found == (index + 1) % 2 && pages <= 3, "{found} in {pages} pages at {index}");
        }
    }
}

/// Each entry deletes one fact. The oldest readable version still shows those that were deleted
/// after it: exactly these are kept.
#[test]
fn only_versions_deleted_after_the_oldest_index_are_kept() {
    const FACTS: u64 = 60;
    let quad = |i| {
        (
            [model::term('s', i), model::term('p', i % 3), model::term('o', i)],
            Some(model::term('g', 0)),
        )
    };
    let mut model = Model::new();
    model.begin(1_000_000);
    (1..=FACTS).for_each(|i| model.attempt(&Attempt { inserts: vec![quad(i)], ..attempt(i) }));
    (1..=FACTS)
        .for_each(|i| model.attempt(&Attempt { deletes: vec![quad(i)], ..attempt(FACTS + i) }));
    let (last, serves) = (model.entries.len() as u64, all(Range::ALL));
    let (directory, mut chance) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(9));
    let (store, mut applier) = open(directory.path(), &serves, 1000);
    for until in [FACTS + 1, last - 30, last] {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
    }
    for oldest in [last - FACTS, last - FACTS + 1, last - 21, last - 20, last - 1, last] {
        let mut batch = store.batch();
        batch.put_progress(&beam_store::Progress { oldest: LogIndex(oldest), ..store.progress() });
        batch.commit().unwrap();
        store.merge_all(true).unwrap();
        for order in Order::ALL {
            let kept = (oldest + 1..=last).map(LogIndex).collect();
            assert_eq!(
                deletions(&store, order),
                kept,
                "{} when {oldest} is the oldest",
                order.name()
            );
        }
        (oldest..=last)
            .for_each(|index| compare(&model, &store, &applier, &serves, index, &mut chance));
    }
}

#[test]
fn versions_older_than_the_history_are_refused_and_removed() {
    const HISTORY: u64 = 32;
    let (model, directory, serves) =
        (Model::random(5, 400), tempfile::tempdir().unwrap(), all(Range::ALL));
    let (store, mut applier) = open_with(directory.path(), &serves, 50, HISTORY);
    let mut chance = StdRng::seed_from_u64(5);
    while applier.next().0 <= 400 {
        let until = (applier.next().0 + chance.random_range(0..12)).min(400);
        let oldest =
            applier.apply(&run(&model.entries, applier.next(), until)).unwrap().progress.oldest.0;
        assert!(oldest <= until.saturating_sub(HISTORY));
        for index in (oldest.max(model.genesis_at().unwrap())..=until).step_by(7) {
            compare(&model, &store, &applier, &serves, index, &mut chance);
        }
    }
    let oldest = applier.applied().progress.oldest.0;
    assert!(oldest >= 400 - HISTORY - HISTORY / 16 - 12, "oldest {oldest}");
    let refused = |index| match Lookup::open(&store, applier.shared(), &everything(index)) {
        Err(LookupError::Call(e)) => e.code,
        _ => panic!("version {index} was not refused"),
    };
    assert_eq!(refused(oldest - 1), Code::TooOld);
    assert_eq!(refused(401), Code::Ahead);

    // A look-up that has begun keeps what it reads.
    let mut slow = Lookup::open(&store, applier.shared(), &everything(oldest)).unwrap();
    let later = vec![Entry::Skip; 2 * HISTORY as usize];
    applier.apply(&Run { first: applier.next(), entries: later }).unwrap();
    store.merge_all(true).unwrap();
    assert_eq!(deletions(&store, Order::Spog), BTreeSet::new());
    let mut found: BTreeSet<Fact> = BTreeSet::new();
    let mut is_done = false;
    while !is_done {
        let slice = slow.slice().unwrap();
        is_done = slice.done;
        found.extend(slice.facts.into_iter().map(|(_, fact)| fact));
    }
    assert_eq!(found, model.versions[oldest as usize]);
}

#[test]
fn a_version_that_is_copied_stays_readable_while_it_is_requested() {
    const HISTORY: u64 = 32;
    let (model, directory, serves) =
        (Model::random(6, 400), tempfile::tempdir().unwrap(), all(Range::ALL));
    let (_store, mut applier) = open_with(directory.path(), &serves, 50, HISTORY);
    // The oldest readable index after applying up to `until`. A copy of `copied` is requested then.
    let mut oldest_at = |until: u64, copied: Option<u64>| {
        while applier.next().0 <= until {
            let to = (applier.next().0 + 9).min(until);
            applier.apply(&run(&model.entries, applier.next(), to)).unwrap();
        }
        let oldest = applier.applied().progress.oldest.0;
        copied
            .into_iter()
            .for_each(|at| applier.shared().keep_readable(LogIndex(at), LogIndex(until)));
        oldest
    };
    assert!(oldest_at(100, Some(90)) > 50);
    assert!(oldest_at(130, Some(90)) <= 90, "without the copy it is about 98");
    assert!(oldest_at(160, None) <= 90);
    assert!(oldest_at(200, None) > 150, "it was not requested for a whole history");
}
