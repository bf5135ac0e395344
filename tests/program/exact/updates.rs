//! Updates of several operations, of which some are too large for one log entry.

use super::requests::{all_facts, count, statement};
use crate::in_process::LocalCluster;
use anyhow::{Result, ensure};
use beam_client::Scope;
use beam_wire::Code;

/// Leaves `:sN :p N` in the graph `:g`, for so many numbers.
fn reset(cluster: &LocalCluster, facts: usize) -> Result<()> {
    let triples = String::from_iter((1..=facts).map(|n| format!(":s{n} :p {n} . ")));
    cluster.write(&format!("DROP ALL ; INSERT DATA {{ GRAPH :g {{ {triples} }} }}"))?;
    Ok(())
}

#[test]
fn operations_take_effect_in_their_order() -> Result<()> {
    const IN_H: &str = "GRAPH :h { ?s ?p ?o }";
    const DELETE_ONE: &str = "DELETE DATA { GRAPH :g { :s1 :p 1 } }";
    const RENAME: &str = "DELETE { GRAPH :g { ?s :p ?o } } INSERT { GRAPH :g { ?s :q ?o } } WHERE \
                          { GRAPH :g { ?s :p ?o } }";
    const SUBTRACT: &str = "DELETE { GRAPH :h { ?s ?p ?o } } WHERE { GRAPH :g { ?s ?p ?o } }";
    const INSERT_ONE: &str = "INSERT DATA { GRAPH :h { :s1 :p 1 } }";
    let cases: [(&[&str], &str, usize); 8] = [
        (&[DELETE_ONE, "MOVE :g TO :h"], IN_H, 19),
        (&[DELETE_ONE, RENAME], "GRAPH :g { ?s :q ?o }", 19),
        (&[INSERT_ONE, SUBTRACT], IN_H, 0),
        (&[SUBTRACT, INSERT_ONE], IN_H, 1),
        (&["ADD :g TO :h", "DELETE DATA { GRAPH :h { :s1 :p 1 } }"], IN_H, 19),
        (&["ADD :g TO :h", "CLEAR GRAPH :h"], IN_H, 0),
        (&["ADD :g TO :h", SUBTRACT], IN_H, 0),
        (&["MOVE :g TO :between", "MOVE :between TO :h"], IN_H, 20),
    ];
    let cluster = LocalCluster::start(1);
    for (operations, pattern, expected) in cases {
        reset(&cluster, 20)?;
        cluster.write(&operations.join(" ; "))?;
        assert_eq!(count(&cluster, pattern)?, expected, "{operations:?}");
    }

    // Each of the two graphs is small, and together they are large.
    reset(&cluster, 10)?;
    cluster.write("INSERT { GRAPH :h { ?s :q ?o } } WHERE { GRAPH :g { ?s :p ?o } }")?;
    cluster.write(
        "INSERT { ?s ?p ?o } WHERE { GRAPH ?g { ?s ?p ?o } } ; DROP GRAPH :g ; DROP GRAPH \
                 :h",
    )?;
    assert_eq!([count(&cluster, "?s ?p ?o")?, all_facts(&cluster)?.len()], [20, 20]);
    Ok(())
}

#[test]
fn an_update_that_cannot_be_ordered_changes_nothing() -> Result<()> {
    let cluster = LocalCluster::start(1);
    reset(&cluster, 1000)?;
    let before = cluster.version();
    let with_little_memory = |text: &str| {
        let scope = Scope { memory_bytes: Some(100_000), ..Scope::default() };
        let update = statement(text).scope(scope);
        cluster.block_on(cluster.client.update_statement(&update, None, false))
    };

    let error = with_little_memory("MOVE :g TO :between ; MOVE :between TO :h").unwrap_err();
    ensure!(
        error.code() == Some(Code::QueryTooLarge) && error.to_string().contains("separate updates"),
        error
    );

    let union = "INSERT DATA { GRAPH <urn:beam:config> { <urn:beam:config> \
                     <urn:beam:union-default-graph> true } }";
    let error = cluster
        .write(&format!("{union} ; INSERT {{ ?s :q ?o }} WHERE {{ ?s :p ?o }}"))
        .unwrap_err();
    ensure!(error.to_string().contains("`union-default-graph`, and a later WHERE"), error);
    assert_eq!(cluster.version(), before);

    // Operations that do not read each other's changes need no memory for them.
    with_little_memory("COPY :g TO :h ; MOVE :g TO :i ; DELETE DATA { GRAPH :i { :s1 :p 1 } }")?;
    assert_eq!(count(&cluster, "GRAPH ?g { ?s ?p ?o }")?, 1999);
    Ok(())
}
