//! What a scan finds: each test damages one thing on the disk of an undamaged view.

use super::*;
use crate::apply::Applier;
use crate::tests::model;
use crate::tests::model::{Attempt, Model};
use crate::tests::{all, open_with, run, scan, versions};
use beam_store::{Batch, Progress};
use beam_wire::{Fact, Point, Range, TransactionId};

const LENGTH: u64 = 150;
/// Almost everything.
const HELD: Range = Range { first: Point(1 << 60), last: Point(u64::MAX) };

/// A random log. Then eight facts, each with its own predicate, are inserted and deleted a few
/// times. Then many facts are inserted that stay.
fn log(seed: u64) -> Model {
    let mut model = Model::random(seed, 60);
    let mut write = |deletes, inserts| {
        let last = model.entries.len() as u64;
        let id = TransactionId { born: LogIndex(last), random: last.into() };
        model.attempt(&Attempt {
            id,
            read_index: last,
            reads: Vec::new(),
            epoch: 1,
            deletes,
            inserts,
        });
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

/// Changes the disk of a view that holds almost everything. Returns the difference that a scan
/// reports.
fn difference_after(change: impl FnOnce(&Store, &mut Batch<'_>)) -> String {
    let (model, directory) = (log(11), tempfile::tempdir().unwrap());
    let serves = all(HELD);
    let (store, mut applier) = open_with(directory.path(), &serves, 40, u64::MAX);
    // Entry by entry: within one run, inserting and deleting a fact leaves nothing.
    for until in 1..=LENGTH {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
        store.merge_all(false).unwrap();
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
    let (fact, inserted, _) = versions(store, order, Lifetimes::LIVE)[0];
    (fact, inserted)
}

/// Takes the first live fact from one order, as if it had never been there.
fn lose(store: &Store, batch: &mut Batch<'_>, order: Order) -> (Fact, LogIndex) {
    let (fact, inserted) = live(store, order);
    batch.delete(&Order::ALL[order as usize..][..1], &fact, inserted, LogIndex(0));
    (fact, inserted)
}

#[test]
fn a_lost_fact_is_found_in_every_order() {
    for order in Order::ALL {
        let found = difference_after(|store, batch| {
            lose(store, batch, order);
        });
        let place = format!("in the live facts ({})", order.name());
        assert!(found.starts_with("there are ") && found.contains(&place), "{found}");
    }
}

#[test]
fn a_wrong_insert_index_is_found() {
    for order in Order::ALL {
        let found = difference_after(|store, batch| {
            let (fact, inserted) = lose(store, batch, order);
            batch.put_version(&[order], &(fact, LogIndex(inserted.0 ^ 1), None));
        });
        assert!(found.contains("are not all as they were written in the live facts"), "{found}");
    }
}

#[test]
fn a_fact_that_was_never_written_is_found() {
    let found = difference_after(|store, batch| {
        let (mut fact, inserted) = live(store, Order::Spog);
        fact.object.0[16] ^= 1;
        batch.put_version(&[Order::Spog], &(fact, inserted, None));
    });
    assert!(found.contains("the live facts (spog)"), "{found}");
    let elsewhere = |id: &TermId| id.point() < HELD.first;
    let found = difference_after(|store, batch| {
        let (mut fact, inserted) = live(store, Order::Opsg);
        while !elsewhere(&fact.object) {
            fact.object.0[16] = fact.object.0[16].wrapping_add(1);
        }
        batch.put_version(&[Order::Opsg], &(fact, inserted, None));
    });
    assert!(found.contains("outside the view's ranges"), "{found}");
}

#[test]
fn a_past_version_that_only_one_order_has_is_found() {
    for order in [Order::Spog, Order::Posg] {
        let found = difference_after(|store, batch| {
            let (fact, inserted) = live(store, order);
            batch.put_version(&[order], &(fact, inserted, Some(LogIndex(LENGTH))));
        });
        assert!(found.contains("in the past versions (posg)"), "{found}");
    }
}

#[test]
fn a_changed_term_is_found() {
    let found = difference_after(|store, batch| {
        let (mut id, text) = store
            .snapshot()
            .terms_in(everything())
            .unwrap()
            .next()
            .expect("there are terms")
            .unwrap();
        let flip = |id: &mut TermId| id.0[16] = id.0[16].wrapping_add(1);
        flip(&mut id);
        while id.point() < HELD.first {
            flip(&mut id);
        }
        batch.put_term(&id, &text);
    });
    assert!(found.ends_with("is not as it was written"), "{found}");
}

#[test]
fn a_missing_term_is_reported_to_be_compared_with_replicas() {
    let directory = tempfile::tempdir().unwrap();
    let (store, mut applier) = open_with(directory.path(), &all(Range::ALL), 40, u64::MAX);
    applier.apply(&run(&log(11).entries, LogIndex(1), LENGTH)).unwrap();
    let missing = || {
        let mut scan = Scan::new(
            store.snapshot(),
            ChecksumRanges::of(store.held()),
            (LogIndex(0), LogIndex(0)),
        );
        while scan.slice().unwrap().is_some() {}
        scan.scanned().past.iter().map(|sum| sum.count).sum::<u64>()
    };
    assert_eq!(missing(), 0);
    let (mut batch, (fact, inserted)) = (store.batch(), live(&store, Order::Spog));
    batch.put_version(
        &Order::ALL,
        &(Fact { subject: TermId::of(&model::term('s', 1000)), ..fact }, inserted, None),
    );
    batch.commit().unwrap();
    assert_eq!(missing(), 1);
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
        assert_eq!(
            found,
            format!("the counter of predicate {predicate} is 1, but there are 0 facts")
        );
    }
}

#[test]
fn a_wrong_total_is_found() {
    let found = difference_after(|store, batch| {
        let progress = store.progress();
        batch.put_own_progress(Progress { facts: progress.facts + 1, ..progress });
    });
    assert!(found.starts_with("the counter of all facts is "), "{found}");
}

/// Whatever ranges it holds, while predicates lose their last facts and old versions are removed.
#[test]
fn an_undamaged_view_is_never_reported() {
    let half = Range::partition(1, 2);
    let of = |spaces: &[Space], range| {
        spaces.iter().map(|space| Served { space: *space, range }).collect::<Vec<_>>()
    };
    let apart =
        [of(&[Space::Subject], Range::partition(0, 2)), of(&[Space::Object], half)].concat();
    let held = [
        all(Range::ALL),
        all(half),
        of(&[Space::Subject], half),
        of(&[Space::Object], half),
        apart,
    ];
    for (seed, serves) in (0..).zip(&held) {
        let (model, directory) = (log(seed), tempfile::tempdir().unwrap());
        let (store, mut applier) = open_with(directory.path(), serves, 40, 20);
        for until in (3..=LENGTH).step_by(3) {
            applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
            store.merge_all(until % 18 == 0).unwrap();
            assert_eq!(scan(&store, &applier).unwrap(), None, "{serves:?} at {until}");
        }
    }
}

/// The checksums of pages do not show that a piece is missing or stale.
#[test]
fn a_damaged_checkpoint_is_found_and_not_loaded() {
    let piece = |store: &Store, prefix: &[u8]| {
        let pieces = store.snapshot().checkpoint_pieces(&[]).map(Result::unwrap);
        let found = pieces
            .filter(|(key, value)| key.starts_with(prefix) && value.iter().any(|byte| *byte != 0));
        let (key, value) = found.last().expect("there is such a piece");
        (key.to_vec(), value.to_vec())
    };
    let found =
        difference_after(|store, batch| batch.remove_checkpoint_piece(&piece(store, b"slots/").0));
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found = difference_after(|store, batch| {
        let (key, mut chunk) = piece(store, b"slots/");
        let at = chunk.iter().position(|byte| *byte != 0).unwrap();
        chunk[at] ^= 1;
        batch.put_checkpoint_piece(&key, &chunk);
    });
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found =
        difference_after(|store, batch| batch.remove_checkpoint_piece(&piece(store, b"log/").0));
    assert!(found.contains("the verdict checkpoint does not match its hash"), "{found}");
    let found = difference_after(|_, batch| batch.remove_checkpoint_piece(b"head"));
    assert!(found.contains("the head of the verdict checkpoint is missing"), "{found}");

    let model = Model::random(11, LENGTH as usize);
    for prefix in [&b"slots/"[..], b"log/", b"head"] {
        let directory = tempfile::tempdir().unwrap();
        let (store, mut applier) = open_with(directory.path(), &all(HELD), 40, u64::MAX);
        applier.apply(&run(&model.entries, applier.next(), LENGTH)).unwrap();
        drop(applier);
        let options = || crate::tests::apply_options(40, u64::MAX);
        assert!(Applier::open(store.clone(), options()).is_ok(), "it is undamaged");
        let mut batch = store.batch();
        batch.remove_checkpoint_piece(&piece(&store, prefix).0);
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
        let mut scan =
            Scan::new(store.snapshot(), ranges.clone(), (LogIndex(after), LogIndex(until)));
        while scan.slice().unwrap().is_some() {}
        let past = scan.scanned().past;
        let of = |space| {
            past.iter().filter(|sum| sum.served.space == space).map(|sum| sum.count).sum::<u64>()
        };
        (of(Space::Subject), of(Space::Object))
    };
    let (all, early, late) = (counts(0, LENGTH), counts(0, 70), counts(70, LENGTH));
    assert!(early.0 > 0 && late.0 > 0, "{early:?} and {late:?}");
    assert_eq!(all, (early.0 + late.0, early.1 + late.1));
    assert_eq!(all.0, all.1, "each space has each version once");
}
