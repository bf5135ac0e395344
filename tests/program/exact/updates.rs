//! Updates of several operations, of which some are too large for one log entry.

use crate::exact::cluster::{Cluster, run, statement};
use anyhow::{Result, ensure};
use beam_client::Scope;
use beam_wire::Code;
use beam_wire::env::Sizes;

/// Leaves `:sN :p N` in the graph `:g`, for so many numbers.
async fn reset(cluster: &Cluster, facts: usize) -> Result<()> {
    let triples = String::from_iter((1..=facts).map(|n| format!(":s{n} :p {n} . ")));
    cluster.update(&format!("DROP ALL ; INSERT DATA {{ GRAPH :g {{ {triples} }} }}")).await?;
    Ok(())
}

#[test]
fn operations_take_effect_in_their_order() {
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
    run(async {
        let cluster = Cluster::start(1, Sizes::tiny()).await?;
        for (operations, pattern, expected) in cases {
            reset(&cluster, 20).await?;
            cluster.update(&operations.join(" ; ")).await?;
            assert_eq!(cluster.count(pattern).await?, expected, "{operations:?}");
        }

        // Each of the two graphs is small, and together they are large.
        reset(&cluster, 10).await?;
        cluster.update("INSERT { GRAPH :h { ?s :q ?o } } WHERE { GRAPH :g { ?s :p ?o } }").await?;
        cluster
            .update(
                "INSERT { ?s ?p ?o } WHERE { GRAPH ?g { ?s ?p ?o } } ; DROP GRAPH :g ; DROP GRAPH \
                 :h",
            )
            .await?;
        assert_eq!([cluster.count("?s ?p ?o").await?, cluster.facts().await?.len()], [20, 20]);
        cluster.stop().await;
        Ok(())
    });
}

#[test]
fn an_update_that_cannot_be_ordered_changes_nothing() {
    run(async {
        let cluster = Cluster::start(1, Sizes::tiny()).await?;
        reset(&cluster, 1000).await?;
        let before = cluster.version().await?;
        let with_little_memory = async |text: &str| {
            let scope = Scope { memory_bytes: Some(100_000), ..Scope::default() };
            cluster.client.update_statement(&statement(text).scope(scope), None, false).await
        };

        let error =
            with_little_memory("MOVE :g TO :between ; MOVE :between TO :h").await.unwrap_err();
        ensure!(
            error.code() == Some(Code::QueryTooLarge)
                && error.to_string().contains("separate updates"),
            error
        );

        let union = "INSERT DATA { GRAPH <urn:beam:config> { <urn:beam:config> \
                     <urn:beam:union-default-graph> true } }";
        let error = cluster
            .update(&format!("{union} ; INSERT {{ ?s :q ?o }} WHERE {{ ?s :p ?o }}"))
            .await
            .unwrap_err();
        ensure!(error.to_string().contains("`union-default-graph`, and a later WHERE"), error);
        assert_eq!(cluster.version().await?, before);

        // Operations that do not read each other's changes need no memory for them.
        with_little_memory("COPY :g TO :h ; MOVE :g TO :i ; DELETE DATA { GRAPH :i { :s1 :p 1 } }")
            .await?;
        assert_eq!(cluster.count("GRAPH ?g { ?s ?p ?o }").await?, 1999);
        cluster.stop().await;
        Ok(())
    });
}
