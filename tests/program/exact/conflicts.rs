//! The WHERE of an update stays serializable wherever it runs: if a later write changes its rows,
//! its transaction cannot commit.

use crate::exact::cluster::{Cluster, run};
use anyhow::{Result, ensure};
use beam_engine::testing::canonical::sorted_lines;
use beam_engine::testing::generate::Generator;
use beam_engine::testing::model::{Model, PREFIX};
use beam_wire::Code;
use beam_wire::env::sim::seeds;
use beam_wire::env::{Size, Sizes};
use oxrdf::Quad;
use rand::seq::IndexedRandom;

const PATTERNS: usize = 60;
/// So many single changes are tried with the model, to find one that matters to a pattern.
const TRIES: usize = 30;

/// Patterns that a view reads in ways of its own.
const SHORTCUTS: [&str; 7] = [
    "?a :p0 ?b FILTER(?b > 2)",
    "{ SELECT ?a ?b { ?a :p1 ?b } ORDER BY DESC(?b) ?a LIMIT 2 }",
    "{ SELECT (COUNT(*) AS ?a) { ?x :p2 ?y } }",
    "{ SELECT (?p AS ?a) (COUNT(DISTINCT ?y) AS ?b) { ?x ?p ?y } GROUP BY ?p }",
    "{ SELECT (?g AS ?a) (COUNT(*) AS ?b) { GRAPH ?g { ?x ?p ?y } } GROUP BY ?g }",
    "?a :p0 ?x ; :p1 ?b OPTIONAL { ?a :p2 ?y } FILTER(!BOUND(?y))",
    "?a :p0 ?x . ?x :p1+ ?b FILTER EXISTS { ?b :p2 ?y }",
];

/// Whether a transaction with an update has a conflict with one that commits before it.
async fn has_conflict(cluster: &Cluster, update: &str, other: &str) -> Result<bool> {
    let transaction = cluster.client.begin().await?;
    transaction
        .update(&format!("{PREFIX} {update} ; DELETE DATA {{ :absent :absent :absent }}"))
        .await?;
    // A transaction that has shown no result would be planned again instead.
    transaction.query("ASK {}").await?;
    cluster.update(other).await?;
    match transaction.commit().await {
        Err(error) if error.code() == Some(Code::Conflict) => Ok(true),
        outcome => Ok(outcome.map(|_| false)?),
    }
}

/// A change of one fact after which a query has other rows, with the database that it leaves.
fn change_for(query: &str, model: &Model, generator: &mut Generator) -> Option<(String, Model)> {
    let before = sorted_lines(&model.query(query).ok()?);
    (0..TRIES).find_map(|number| {
        let (verb, Quad { subject, predicate, object, graph_name }) = match number % 2 {
            0 => ("INSERT", generator.facts(1, 8).remove(0)),
            _ => ("DELETE", model.quads.choose(&mut generator.chance)?.clone()),
        };
        let graph = if graph_name.is_default_graph() {
            String::new()
        } else {
            format!("GRAPH {graph_name}")
        };
        let triple = format!("{subject} {predicate} {object}");
        if triple.contains("_:") {
            return None;
        }

        let update = if graph.is_empty() {
            format!("{verb} DATA {{ {triple} }}")
        } else {
            format!("{verb} DATA {{ {graph} {{ {triple} }} }}")
        };
        let changed = model.updated(&update).ok()?;
        (sorted_lines(&changed.query(query).ok()?) != before).then_some((update, changed))
    })
}

#[test]
fn a_write_that_changes_the_rows_of_a_where_is_a_conflict() {
    for (seed, partitions) in seeds(0..2).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        run(async {
            let mut generator = Generator::new(seed);
            let mut model = Model { quads: generator.facts(120, 8), ..Model::default() };
            // With few paths in a read set, views run stars and ordered scans for it.
            let sizes =
                if seed % 2 == 0 { Sizes::tiny().with(Size::ReadPaths, 4) } else { Sizes::tiny() };
            let cluster = Cluster::start(partitions, sizes).await?;
            cluster.insert(&model.quads).await?;

            let generated = Vec::from_iter((0..PATTERNS).map(|_| generator.text("G")));
            let mut checked = 0;
            for pattern in SHORTCUTS.into_iter().chain(generated.iter().map(String::as_str)) {
                let template = ":absent :first ?a . :absent :second ?b";
                let query = format!("CONSTRUCT {{ {template} }} {{ {pattern} }}");
                let Some((other, changed)) = change_for(&query, &model, &mut generator) else {
                    continue;
                };

                let update = format!("DELETE {{ {template} }} WHERE {{ {pattern} }}");
                ensure!(
                    has_conflict(&cluster, &update, &other).await?,
                    "seed {seed}, {partitions} partitions: {update} after {other}"
                );
                model = changed;
                checked += 1;
            }
            ensure!(checked > PATTERNS / 4, "only {checked} patterns were checked");
            cluster.stop().await;
            Ok(())
        });
    }
}

#[test]
fn a_where_conflicts_only_with_its_keys_and_sees_earlier_operations() {
    [1, 3].into_iter().for_each(with_accounts);
}

fn with_accounts(partitions: u32) {
    run(async {
        let cluster = Cluster::start(partitions, Sizes::default()).await?;
        let accounts = String::from_iter(
            (0..500).map(|n| format!(":a{n} :mail 'm{n}' ; :team :t{} ; :balance {n} . ", n / 20)),
        );
        cluster.update(&format!("INSERT DATA {{ {accounts} }}")).await?;

        let raise = "DELETE { ?a :balance ?old } INSERT { ?a :balance ?new } WHERE { ?a :team :t0 \
                     ; :balance ?old BIND(?old + 1 AS ?new) }";
        assert!(!has_conflict(&cluster, raise, "INSERT DATA { :a99 :balance -1 }").await?);
        assert!(has_conflict(&cluster, raise, "INSERT DATA { :a99 :team :t0 }").await?);

        let richest = "INSERT { ?a :is :rich } WHERE { SELECT ?a { ?a :balance ?sum } ORDER BY \
                       DESC(?sum) LIMIT 1 }";
        assert!(has_conflict(&cluster, richest, "INSERT DATA { :new :balance 1000 }").await?);

        // Each operation has the declarations before it, its own blank nodes, and the changes so
        // far.
        let mark = "INSERT { ?a x:mark ?b } WHERE { ?a :mail 'm7' BIND(BNODE() AS ?b) }";
        let copy = "INSERT { ?b :marks ?a } WHERE { ?a x:mark ?b FILTER(isBLANK(?b)) }";
        cluster
            .update(&format!(
                "PREFIX x: <x:> {mark} ; {mark} ; PREFIX x: <x:other> {mark} ; PREFIX x: <x:> \
                 {copy}"
            ))
            .await?;
        assert_eq!(
            [cluster.count("?b :marks :a7").await?, cluster.count(":a7 :othermark ?b").await?],
            [2, 1]
        );
        cluster
            .update(
                "DELETE DATA { :a7 :mail 'm7' } ; INSERT { ?a :is :found } WHERE { ?a :mail 'm7' \
                 ; :team ?t }",
            )
            .await?;
        assert_eq!(cluster.count("?a :is :found").await?, 0);
        cluster.stop().await;
        Ok(())
    });
}
