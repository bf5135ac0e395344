//! When terms leave a view.

use super::*;
use beam_store::Progress;
use beam_wire::command::{Bulk, Command, PartBuilder};
use beam_wire::{Term, codec};

const HISTORY: u64 = 4;

/// Odd objects are long literals.
fn quad(i: u64) -> ([Term; 3], Option<Term>) {
    (
        [model::term('s', i), model::term('p', i), model::term('o', 2 * i + 1)],
        Some(model::term('g', i)),
    )
}

/// Applies a log and a whole history after it, entry by entry. Returns the view without what that
/// has made too old.
fn pruned(mut model: Model, directory: &Path, serves: &[Served]) -> Store {
    (0..2 * HISTORY).for_each(|_| model.add(Entry::Skip, None));
    let (store, mut applier) = open_with(directory, serves, 1000, HISTORY);
    for until in 1..=model.entries.len() as u64 {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
    }
    store.merge_all(true).unwrap();
    store
}

fn has(store: &Store, term: &Term) -> bool {
    store.snapshot().has_term(&TermId::of(term)).unwrap()
}

#[test]
fn terms_go_with_their_last_fact_unless_another_partition_may_have_it() {
    for range in [Range::ALL, Range::partition(0, 2), Range::partition(1, 2)] {
        let mut model = Model::new();
        model.begin(1000);
        model.attempt(&Attempt { inserts: (0..20).map(quad).collect(), ..attempt(&model) });
        // Inserting a live fact again leaves nothing behind.
        model.attempt(&Attempt { inserts: (0..20).map(quad).collect(), ..attempt(&model) });
        model.attempt(&Attempt { deletes: (10..30).map(quad).collect(), ..attempt(&model) });
        let directory = tempfile::tempdir().unwrap();
        let store = pruned(model, directory.path(), &all(range));
        for (i, ([subject, predicate, object], graph)) in (0..30).map(|i| (i, quad(i))) {
            let has_subject = range.contains(TermId::of(&subject).point());
            let may_be_elsewhere = i < 20 && range != Range::ALL;
            let terms = [
                (subject, false),
                (object, false),
                (predicate, may_be_elsewhere),
                (graph.unwrap(), may_be_elsewhere),
            ];
            for (term, is_pinned) in terms {
                let id = TermId::of(&term);
                let is_held = range.contains(id.point()) || id.is_literal() && has_subject;
                assert_eq!(
                    has(&store, &term),
                    is_held && (i < 10 || is_pinned),
                    "{term:?} in {range}"
                );
            }
        }
    }
}

#[test]
fn a_term_that_is_named_by_its_id_outlives_the_fact_that_it_was_read_from() {
    let mut model = Model::new();
    model.begin(1000);
    model.attempt(&Attempt { inserts: vec![quad(0)], ..attempt(&model) });
    let (moving, mut part) = (attempt(&model), PartBuilder::new());
    part.add(false, &model::fact(&quad(0)), |_| None);
    part.add(true, &Fact { graph: TermId::DEFAULT_GRAPH, ..model::fact(&quad(0)) }, |_| None);
    model.add(model::command(Command::Part(part.build(moving.id))), None);
    let Ok(Command::Transact(transact)) = Command::decode(&moving.body()) else {
        panic!("it is a transaction")
    };
    model.add(
        model::command(Command::Bulk(Bulk {
            transact,
            clears: vec![],
            parts: vec![vec![LogIndex(3)]],
        })),
        None,
    );

    let directory = tempfile::tempdir().unwrap();
    let (store, (triple, graph)) = (pruned(model, directory.path(), &all(Range::ALL)), quad(0));
    assert_eq!(versions(&store, Order::Spog, Lifetimes::ALL).len(), 1);
    assert!(triple.iter().all(|term| has(&store, term)) && !has(&store, &graph.unwrap()));
}

#[test]
fn a_copied_term_stays_for_as_long_as_any_layer_has_a_fact_with_it() {
    let directory = tempfile::tempdir().unwrap();
    // One merge can take only one layer.
    let options = StoreOptions { cache_bytes: 100, ..StoreOptions::tiny() };
    let store =
        Store::open(directory.path(), &model::cluster(), &all(Range::ALL), &options).unwrap();
    let object = |i| quad(i).0[2].clone();
    let terms: Vec<_> =
        (0..100).map(|i| (TermId::of(&object(i)), codec::encode(&object(i)).into())).collect();
    store.ingest(std::iter::empty(), &terms).unwrap();
    store.merge_all(true).unwrap();
    let facts: Vec<FactVersion> = (0..50)
        .map(|i| (model::fact(&quad(i)), LogIndex(1), (i >= 20).then_some(LogIndex(2))))
        .collect();
    for _ in ["at first", "again after a crash"] {
        store.ingest(facts.iter().map(|version| (&Order::ALL[..], version)), &[]).unwrap();
    }
    assert_eq!(versions(&store, Order::Opsg, Lifetimes::ALL).len(), 50);
    store
        .finish_copy(&Progress { applied: LogIndex(2), oldest: LogIndex(2), ..Progress::default() })
        .unwrap();
    store.merge_all(true).unwrap();
    assert_eq!(store.snapshot().segments().count(), 2);
    assert!((0..100).all(|i| has(&store, &object(i)) == (i < 20)));
}
