//! What a scan finds: each test damages one thing on the disk of an undamaged view.

use super::*;
use crate::apply::Applier;
use crate::storage::{Batch, Heat, Progress};
use crate::tests::model;
use crate::tests::model::{Attempt, Model};
use crate::tests::{all, open_with, run, scan};
use beam_wire::{Point, Range, TransactionId};

const LENGTH: u64 = 150;
/// Almost everything.
const HELD: Range = Range { first: Point(1 << 60), last: Point(u64::MAX) };

/// A random log. Then eight facts, each with its own predicate, are inserted and deleted until they are hot. Then many
/// facts are inserted that stay.
fn log(seed: u64) -> Model {
    let mut model = Model::random(seed, 60);
    let mut write = |deletes, inserts| {
        let last = model.entries.len() as u64;
        let id = TransactionId { born: LogIndex(last), random: last.into() };
        model.attempt(&Attempt { id, read_index: last, reads: Vec::new(), epoch: 1, deletes, inserts });
    };
    let quad = |i| (['s', 'p', 'o'].map(|kind| model::term(kind, i)), None);
    let toggled = || (10..18).map(quad).collect::<Vec<_>>();
    for _ in 0..5 {
        write(Vec::new(), toggled());
        write(toggled(), Vec::new());
    }
    (70..LENGTH).for_each(|i| write(Vec::new(), vec![quad(i)]));
    model
}

fn everything() -> KeyInterval {
    KeyInterval { from: Bytes::new(), to: None }
}

/// Changes the disk of a view that holds almost everything. Returns the difference that a scan reports.
fn difference_after(change: impl FnOnce(&Store, &mut Batch<'_>)) -> String {
    let (model, directory) = (log(11), tempfile::tempdir().unwrap());
    let serves = all(HELD);
    let (store, mut applier) = open_with(directory.path(), &serves, 40, u64::MAX);
    // Entry by entry: within one run, inserting and deleting a fact leaves nothing.
    for until in 1..=LENGTH {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
        store.fold_and_merge(false).unwrap();
    }
    assert_eq!(scan(&store, &applier).unwrap(), None, "it is undamaged");
    let mut batch = store.batch();
    change(&store, &mut batch);
    batch.commit().unwrap();
    match scan(&store, &applier) {
        Ok(difference) => difference.expect("a difference"),
        Err(error) => {
            assert!(error.is_damage());
            error.to_string()
        }
    }
}

fn live(store: &Store, order: Order) -> (Fact, LogIndex) {
    store.snapshot().live_range(order, &everything()).unwrap().next().expect("there are facts").unwrap()
}

#[test]
fn a_lost_fact_is_found_in_every_order() {
    for order in [Order::Spog, Order::Posg, Order::Opsg] {
        let found = difference_after(|store, batch| batch.put_live(order, &live(store, order).0, None, Heat::Cold));
        let place = format!("in the live facts ({})", order.name());
        assert!(found.starts_with("there are ") && found.contains(&place), "{found}");
    }
}

#[test]
fn a_wrong_insert_index_is_found() {
    for order in [Order::Spog, Order::Posg, Order::Opsg] {
        let found = difference_after(|store, batch| {
            let (fact, inserted) = live(store, order);
            batch.put_live(order, &fact, Some(LogIndex(inserted.0 ^ 1)), Heat::Cold);
        });
        assert!(found.contains("are not all as they were written in the live facts"), "{found}");
    }
}

#[test]
fn a_fact_that_was_never_written_is_found() {
    let found = difference_after(|store, batch| {
        let (mut fact, inserted) = live(store, Order::Spog);
        fact.object.0[16] ^= 1;
        batch.put_live(Order::Spog, &fact, Some(inserted), Heat::Cold);
    });
    assert!(found.contains("the live facts (spog)"), "{found}");
    let elsewhere = |id: &TermId| id.point() < HELD.first;
    let found = difference_after(|store, batch| {
        let (mut fact, inserted) = live(store, Order::Opsg);
        while !elsewhere(&fact.object) {
            fact.object.0[16] = fact.object.0[16].wrapping_add(1);
        }
        batch.put_live(Order::Opsg, &fact, Some(inserted), Heat::Cold);
    });
    assert!(found.contains("outside the view's ranges"), "{found}");
}

#[test]
fn a_past_version_that_only_one_order_has_is_found() {
    for order in [Order::Spog, Order::Posg] {
        let found = difference_after(|store, batch| {
            let (fact, inserted) = live(store, order);
            batch.put_past(order, &fact, LogIndex(LENGTH), inserted);
        });
        assert!(found.contains("in the past versions (posg)"), "{found}");
    }
}

#[test]
fn a_changed_term_is_found() {
    let found = difference_after(|store, batch| {
        let (id, term) = store.snapshot().terms_range(&everything()).unwrap().next().expect("there are terms").unwrap();
        let mut text = term.text.to_vec();
        *text.last_mut().unwrap() ^= 1;
        batch.put_term(&id, &text, term.inserted);
    });
    assert!(found.contains("are not all as they were written in the terms"), "{found}");
}

/// A missing counter counts as 0.
#[test]
fn a_wrong_counter_is_found() {
    for counter in [0, 1_000_000] {
        let found = difference_after(|store, batch| {
            let Fact { predicate, graph, .. } = live(store, Order::Posg).0;
            batch.put_count(&predicate, graph != TermId::DEFAULT_GRAPH, counter);
        });
        assert!(found.contains(&format!("is {counter}, but there are ")), "{found}");
    }
}

#[test]
fn a_wrong_counter_of_a_predicate_without_facts_is_found() {
    // The facts of the first were deleted, and the second never had any.
    for predicate in [10, 1000].map(|i| TermId::of(&model::term('p', i))) {
        let found = difference_after(|_, batch| batch.put_count(&predicate, false, 1));
        assert_eq!(found, format!("the counter of predicate {predicate} is 1, but there are 0 facts"));
    }
}

#[test]
fn a_wrong_total_is_found() {
    let found = difference_after(|store, batch| {
        let progress = store.progress();
        batch.put_progress(&Progress { facts: progress.facts + 1, ..progress });
    });
    assert!(found.starts_with("the counter of all facts is "), "{found}");
}

/// Checksums cover only live facts, so they do not show that a deleted fact lacks its mark. If that fact is inserted
/// again, it is written as an ordinary one. Later its separate row, unchanged for a whole history, overwrites it, and
/// the fact is lost.
#[test]
fn a_hot_fact_without_a_mark_is_found() {
    for order in [Order::Spog, Order::Posg, Order::Opsg] {
        let found = difference_after(|store, batch| batch.put_live(order, &hot_and_deleted(store), None, Heat::Cold));
        let marked = format!("are marked in the live facts ({})", order.name());
        assert!(found.contains("hot facts have a row of their own, but ") && found.ends_with(&marked), "{found}");
    }
    let found = difference_after(|store, batch| {
        let mut fact = hot_and_deleted(store);
        for id in [&mut fact.subject, &mut fact.object] {
            while id.point() >= HELD.first {
                id.0[16] = id.0[16].wrapping_add(1);
            }
        }
        batch.put_hot(&fact, false, LogIndex(LENGTH));
    });
    assert!(found.contains("the rows of hot facts include some outside the view's ranges"), "{found}");
}

#[test]
fn a_mark_without_a_row_is_found() {
    let found = difference_after(|store, batch| batch.remove_hot(&hot_and_deleted(store)));
    assert!(found.contains("a hot fact has no row of its own"), "{found}");
}

/// A hot fact that is not live.
fn hot_and_deleted(store: &Store) -> Fact {
    let (hot, _) = store.cooled(LogIndex(u64::MAX), &[], usize::MAX).unwrap();
    let held = |fact: &Fact| fact.subject.point() >= HELD.first && fact.object.point() >= HELD.first;
    hot.into_iter().find(|(fact, live)| live.is_none() && held(fact)).expect("there is such a fact").0
}

/// Whatever ranges it holds, while facts become hot and ordinary again, predicates lose their last facts, and the
/// engine compacts.
#[test]
fn an_undamaged_view_is_never_reported() {
    let half = Range::partition(1, 2);
    let of = |spaces: &[Space], range| spaces.iter().map(|space| Served { space: *space, range }).collect::<Vec<_>>();
    let apart = [of(&[Space::Subject], Range::partition(0, 2)), of(&[Space::Object], half)].concat();
    let held = [all(Range::ALL), all(half), of(&[Space::Subject], half), of(&[Space::Object], half), apart];
    let (mut cooled, mut empty_counters) = (0, 0);
    for (seed, serves) in (0..).zip(&held) {
        let (model, directory) = (log(seed), tempfile::tempdir().unwrap());
        let (store, mut applier) = open_with(directory.path(), serves, 40, 20);
        let mut hot = 0;
        for until in (3..=LENGTH).step_by(3) {
            let oldest = applier.apply(&run(&model.entries, applier.next(), until)).unwrap().progress.oldest;
            store.fold_and_merge(until % 18 == 0).unwrap();
            if until % 30 == 0 {
                store.allow_pruning(oldest);
                store.compact().unwrap();
            }
            assert_eq!(scan(&store, &applier).unwrap(), None, "{serves:?} at {until}");
            let before =
                std::mem::replace(&mut hot, store.cooled(LogIndex(u64::MAX), &[], usize::MAX).unwrap().0.len());
            cooled += before.saturating_sub(hot);
            empty_counters += store.snapshot().counters().filter(|row| row.as_ref().unwrap().1[..] == [0; 8]).count();
        }
    }
    assert!(cooled > 0 && empty_counters > 0, "{cooled} facts became ordinary, {empty_counters} counters were 0");
}

/// The engine's checksums do not show that a piece is missing or stale.
#[test]
fn a_damaged_checkpoint_is_found_and_not_loaded() {
    let piece = |store: &Store, prefix: &[u8]| {
        let pieces = store.snapshot().checkpoint_pieces().unwrap().map(Result::unwrap);
        let found = pieces.filter(|(key, value)| key.starts_with(prefix) && value.iter().any(|byte| *byte != 0));
        let (key, value) = found.last().expect("there is such a piece");
        (key.to_vec(), value.to_vec())
    };
    let found = difference_after(|_, batch| batch.put_history(std::iter::empty()));
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found = difference_after(|store, batch| {
        let (key, mut chunk) = piece(store, b"slots/");
        let at = chunk.iter().position(|byte| *byte != 0).unwrap();
        chunk[at] ^= 1;
        batch.put_checkpoint_piece(&key, &chunk);
    });
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found = difference_after(|store, batch| batch.remove_checkpoint_piece(&piece(store, b"log/").0));
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found = difference_after(|_, batch| batch.remove_checkpoint_piece(b"head"));
    assert!(found.contains("the head of the verdict checkpoint is missing"), "{found}");

    let model = Model::random(11, LENGTH as usize);
    for prefix in [&b"slots/"[..], b"log/", b"head"] {
        let directory = tempfile::tempdir().unwrap();
        let (store, mut applier) = open_with(directory.path(), &all(HELD), 40, u64::MAX);
        applier.apply(&run(&model.entries, applier.next(), LENGTH)).unwrap();
        drop(applier);
        let options = || crate::tests::apply_options(&all(HELD), 40, u64::MAX);
        assert!(Applier::open(store.clone(), options()).is_ok(), "it is undamaged");
        let mut batch = store.batch();
        match prefix {
            b"slots/" => batch.put_history(std::iter::empty()),
            _ => batch.remove_checkpoint_piece(&piece(&store, prefix).0),
        }
        batch.commit().unwrap();
        let error = Applier::open(store, options()).err().expect("a piece is missing");
        assert!(error.is_damage(), "{error}");
    }
}

#[test]
fn only_the_requested_past_versions_are_returned() {
    let (model, directory) = (Model::random(11, LENGTH as usize), tempfile::tempdir().unwrap());
    let (store, mut applier) = open_with(directory.path(), &all(Range::ALL), 40, u64::MAX);
    applier.apply(&run(&model.entries, applier.next(), LENGTH)).unwrap();
    let ranges = applier.shared().checksums().ranges().clone();
    let counts = |after, until| {
        let mut scan = Scan::new(store.snapshot(), ranges.clone(), (LogIndex(after), LogIndex(until)));
        while scan.slice().unwrap().is_some() {}
        let past = scan.scanned().past;
        let of = |space| past.iter().filter(|sum| sum.served.space == space).map(|sum| sum.count).sum::<u64>();
        (of(Space::Subject), of(Space::Object))
    };
    let (all, early, late) = (counts(0, LENGTH), counts(0, 70), counts(70, LENGTH));
    assert!(early.0 > 0 && late.0 > 0, "{early:?} and {late:?}");
    assert_eq!(all, (early.0 + late.0, early.1 + late.1));
    assert_eq!(all.0, all.1, "each space has each version once");
}
