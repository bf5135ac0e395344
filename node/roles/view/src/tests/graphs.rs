//! What listing and clearing graphs costs.

use super::*;
use beam_store::{Clear, ClearedGraphs};

type Sizes = BTreeMap<TermId, u64>;

pub(super) fn sizes_of(facts: impl IntoIterator<Item = Fact>) -> Sizes {
    let mut sizes = Sizes::new();
    facts.into_iter().for_each(|fact| *sizes.entry(fact.graph).or_default() += 1);
    sizes
}

/// The sizes of the named graphs at a version, and the number of pages that were read for them.
pub(super) fn counted(
    store: &Store,
    at: u64,
    subjects: Option<std::ops::Range<TermId>>,
) -> (Sizes, usize) {
    let (layers, past) = store.snapshot().graph_counts(LogIndex(at), subjects.clone()).unwrap();
    let is_wanted =
        |fact: &Fact| subjects.as_ref().is_none_or(|subjects| subjects.contains(&fact.subject));
    let (mut sizes, mut pages) =
        (sizes_of(past.map(|version| version.unwrap().0).filter(is_wanted)), 0);
    for mut layer in layers {
        let segment = layer.segment().clone();
        while layer
            .step(|graph, facts| {
                *sizes.entry(segment.term_id(graph).unwrap()).or_default() += facts
            })
            .unwrap()
        {
            pages += 1;
        }
    }
    (sizes, pages)
}

/// Three large graphs, and one with a single fact.
fn fact(i: u64) -> Fact {
    let triple = [('s', i / 3), ('p', 0), ('o', 0)].map(|(kind, i)| model::term(kind, i));
    model::fact(&(triple, Some(model::term('g', if i == 0 { 9 } else { i % 3 }))))
}

#[test]
fn graphs_are_counted_without_reading_the_pages_inside_them() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(
        directory.path(),
        &model::cluster(),
        &all(Range::ALL),
        &StoreOptions::default(),
    )
    .unwrap();
    let mut batch = store.batch();
    (0..30_000).for_each(|i| {
        batch.put_version(&Order::ALL, &(fact(i), LogIndex(1 + u64::from(i % 1000 == 7)), None))
    });
    batch.commit().unwrap();
    let mut batch = store.batch();
    [0, 4, 5000]
        .iter()
        .for_each(|i| batch.delete(&Order::ALL, &fact(*i), LogIndex(1), LogIndex(3)));
    batch.clear(Clear { graphs: ClearedGraphs::Named(fact(3).graph), at: LogIndex(4) });
    batch.commit().unwrap();

    let [low, high] = [fact(3).subject.min(fact(9).subject), fact(3).subject.max(fact(9).subject)];
    for (at, subjects) in (1..=4).flat_map(|at| [(at, None), (at, Some(low..high))]) {
        let facts = versions(&store, Order::Gspo, Lifetimes::at(LogIndex(at)))
            .into_iter()
            .map(|(fact, ..)| fact);
        let expected =
            sizes_of(facts.filter(|fact| {
                subjects.as_ref().is_none_or(|range| range.contains(&fact.subject))
            }));
        let (sizes, pages) = counted(&store, at, subjects);
        assert_eq!(sizes, expected, "at {at}");
        // The table has 118 pages. Only a version before its newest row needs all of them.
        assert!(at == 1 || pages <= 12, "{pages} pages at {at}");
    }
}

#[test]
fn a_partition_scans_its_object_space_after_a_clear_only_when_checksums_are_wanted() {
    let model = (0..)
        .map(|seed| Model::random_with_bulks(seed, 60))
        .find(|model| model.has_cleared())
        .unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (store, mut applier) = open(directory.path(), &all(Range::partition(0, 2)), 1000);
    applier.apply(&run(&model.entries, LogIndex(1), 60)).unwrap();
    while applier.is_unsettled() {
        applier.settle().unwrap();
    }
    let unsettled = store.progress().unsettled;
    assert!(unsettled.are_counted() && !unsettled.object_clears.is_empty());
    settle(&mut applier);
    assert!(store.progress().unsettled.is_empty());
    check_checksums(&model, &store, &applier);
}
