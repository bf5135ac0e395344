//! A view that takes writes has many layers, and cached adjacency lists of other versions than that
//! of a query.

use super::partitioned::{generated, network};
use crate::in_process::Layout;
use beam_engine::testing::Database;
use beam_engine::testing::differential::difference;
use beam_wire::env::sim::amount;
use beam_wire::env::{Size, Sizes};
use oxrdf::{GraphNameRef, QuadRef};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

/// These use the same lists and counters in each round.
const REPEATED: [&str; 3] = [
    "SELECT * { ?a :q ?c . ?c :p ?b . ?d :r ?c }",
    "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }",
    "SELECT ?p (COUNT(*) AS ?n) { ?s ?p ?o } GROUP BY ?p",
];

#[test]
fn queries_between_small_writes_give_the_results_of_the_model_also_at_old_versions() {
    for (partitions, numbered_ids) in [(1, usize::MAX), (2, usize::MAX), (1, 150)] {
        let mut chance = StdRng::seed_from_u64(partitions as u64);
        let mut cluster = Layout::partitions(partitions)
            .sizes(Sizes::tiny().with(Size::NumberedIds, numbered_ids))
            .start();
        let mut facts = network(1, 70, 0.0);
        let mut toggled =
            Vec::from_iter(facts.iter().chain(&network(2, 80, 0.0)).map(QuadRef::into_owned));
        toggled.sort_by_key(ToString::to_string);
        cluster.replace(&facts);

        let mut versions = Vec::new();
        let rounds = amount(12, 36);
        for round in 0..rounds {
            if round == rounds / 3 {
                cluster.set_union(true);
                versions.clear();
            }
            if round == rounds * 7 / 9 {
                cluster.write("CLEAR GRAPH <http://example.com/g>").unwrap();
                facts = facts
                    .iter()
                    .filter(|fact| fact.graph_name == GraphNameRef::DefaultGraph)
                    .collect();
            }
            let count = chance.random_range(1..6);
            for fact in toggled.sample(&mut chance, count) {
                if !facts.remove(fact) {
                    facts.insert(fact);
                }
            }
            cluster.replace(&facts);
            versions.push((cluster.snapshot(), facts.clone()));

            let (old, old_facts) =
                versions[versions.len().saturating_sub(4)..].choose(&mut chance).unwrap();
            for (position, facts) in [(cluster.position, &facts), (*old, old_facts)] {
                cluster.position = position;
                for query in REPEATED.into_iter().chain([&*generated(&mut chance)]) {
                    assert_eq!(
                        difference(query, facts, &cluster),
                        None,
                        "round {round} in {partitions}"
                    );
                }
            }
        }
        assert_eq!(
            cluster.sizes.never_reached().contains(&Size::NumberedIds),
            numbered_ids == usize::MAX
        );
    }
}
