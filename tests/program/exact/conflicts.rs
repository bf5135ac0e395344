//! The WHERE of an update stays serializable wherever it runs: if a later write changes its rows,
//! its transaction cannot commit.

use super::requests::{count, insert};
use crate::in_process::{Layout, LocalCluster};
use anyhow::{Result, ensure};
use beam_engine::testing::canonical::sorted_lines;
use beam_engine::testing::generate::Generator;
use beam_engine::testing::model::{Model, PREFIX};
use beam_wire::Code;
use beam_wire::env::sim::{amount, seeds};
use beam_wire::env::{Size, Sizes};
use oxrdf::Quad;
use rand::seq::IndexedRandom;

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
fn has_conflict(cluster: &LocalCluster, update: &str, other: &str) -> Result<bool> {
    let transaction = cluster.block_on(cluster.client.begin())?;
    let update = format!("{PREFIX} {update} ; DELETE DATA {{ :absent :absent :absent }}");
    cluster.block_on(transaction.update(&update))?;
    // A transaction that has shown no result would be planned again instead.
    cluster.block_on(transaction.query("ASK {}"))?;
    cluster.write(other)?;
    match cluster.block_on(transaction.commit()) {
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
fn a_write_that_changes_the_rows_of_a_where_is_a_conflict() -> Result<()> {
    let patterns = amount(25, 60);
    for (seed, partitions) in seeds(0..2).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let mut generator = Generator::new(seed);
        let mut model = Model { quads: generator.facts(120, 8), ..Model::default() };
        // With few paths in a read set, views run stars and ordered scans for it.
        let sizes =
            if seed % 2 == 0 { Sizes::tiny().with(Size::ReadPaths, 4) } else { Sizes::tiny() };
        let cluster = Layout::partitions(partitions).sizes(sizes).start();
        insert(&cluster, &model.quads)?;

        let generated = Vec::from_iter((0..patterns).map(|_| generator.text("G")));
        let mut checked = 0;
        for pattern in SHORTCUTS.into_iter().chain(generated.iter().map(String::as_str)) {
            let template = ":absent :first ?a . :absent :second ?b";
            let query = format!("CONSTRUCT {{ {template} }} {{ {pattern} }}");
            let Some((other, changed)) = change_for(&query, &model, &mut generator) else {
                continue;
            };

            let update = format!("DELETE {{ {template} }} WHERE {{ {pattern} }}");
            ensure!(
                has_conflict(&cluster, &update, &other)?,
                "seed {seed}, {partitions} partitions: {update} after {other}"
            );
            model = changed;
            checked += 1;
        }
        ensure!(checked > patterns / 4, "only {checked} patterns were checked");
    }
    Ok(())
}

#[test]
fn a_where_conflicts_only_with_its_keys_and_sees_earlier_operations() -> Result<()> {
    [1, 3].into_iter().try_for_each(with_accounts)
}

fn with_accounts(partitions: usize) -> Result<()> {
    let cluster = Layout::partitions(partitions).sizes(Sizes::default()).start();
    let accounts = String::from_iter(
        (0..500).map(|n| format!(":a{n} :mail 'm{n}' ; :team :t{} ; :balance {n} . ", n / 20)),
    );
    cluster.write(&format!("INSERT DATA {{ {accounts} }}"))?;

    let raise = "DELETE { ?a :balance ?old } INSERT { ?a :balance ?new } WHERE { ?a :team :t0 \
                     ; :balance ?old BIND(?old + 1 AS ?new) }";
    assert!(!has_conflict(&cluster, raise, "INSERT DATA { :a99 :balance -1 }")?);
    assert!(has_conflict(&cluster, raise, "INSERT DATA { :a99 :team :t0 }")?);

    let richest = "INSERT { ?a :is :rich } WHERE { SELECT ?a { ?a :balance ?sum } ORDER BY \
                       DESC(?sum) LIMIT 1 }";
    assert!(has_conflict(&cluster, richest, "INSERT DATA { :new :balance 1000 }")?);

    // Each operation has the declarations before it, its own blank nodes, and the changes so
    // far.
    let mark = "INSERT { ?a x:mark ?b } WHERE { ?a :mail 'm7' BIND(BNODE() AS ?b) }";
    let copy = "INSERT { ?b :marks ?a } WHERE { ?a x:mark ?b FILTER(isBLANK(?b)) }";
    cluster.write(&format!(
        "PREFIX x: <x:> {mark} ; {mark} ; PREFIX x: <x:other> {mark} ; PREFIX x: <x:> \
                 {copy}"
    ))?;
    assert_eq!([count(&cluster, "?b :marks :a7")?, count(&cluster, ":a7 :othermark ?b")?], [2, 1]);
    cluster.write(
        "DELETE DATA { :a7 :mail 'm7' } ; INSERT { ?a :is :found } WHERE { ?a :mail 'm7' \
                 ; :team ?t }",
    )?;
    assert_eq!(count(&cluster, "?a :is :found")?, 0);
    Ok(())
}
