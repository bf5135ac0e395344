//! Teams that share a database: their conflicts, and the levels of isolation.

use crate::processes::{Expect, Home, Server};

const ORDERS: &str = "SELECT ?s { GRAPH <urn:a> { ?s a <urn:Order> } }";

fn add_order(graph: &str, name: &str) -> String {
    format!("INSERT DATA {{ GRAPH <urn:{graph}> {{ <urn:{name}> a <urn:Order> }} }}")
}

/// The status of the commit of a transaction that asks a query and inserts a fact, if an admin
/// updates in between.
fn commit_after(
    beam: &Server,
    [token, root]: [&str; 2],
    level: &str,
    query: &str,
    update: &str,
) -> u16 {
    let transaction = beam.begin(token, &format!("isolation-level={level}"));
    transaction.query(query).expect(200);
    transaction.update("INSERT DATA { GRAPH <urn:a> { [] <urn:note> 1 } }").expect(204);
    beam.update(update).bearer_auth(root).expect(204);
    transaction.commit()
}

#[test]
fn only_writes_into_the_graphs_that_were_read_conflict() {
    let home = Home::small();
    let (root, confined) =
        (home.token("root --role admin"), home.token("a --role writer --read urn:a --write urn:a"));
    let beam = home.serve("--tokens tokens.json");
    beam.update(&add_order("a", "0")).bearer_auth(&root).expect(204);
    let anywhere = "SELECT ?s { GRAPH ?g { ?s a <urn:Order> } }";
    let everything = "SELECT * { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
    let table = [
        (&root, ORDERS, add_order("b", "1"), 200),
        (&root, ORDERS, add_order("a", "2"), 409),
        (&root, ORDERS, "CLEAR GRAPH <urn:b>".into(), 200),
        (&root, ORDERS, "CLEAR GRAPH <urn:a>".into(), 409),
        (&root, anywhere, add_order("b", "3"), 409),
        (&confined, anywhere, add_order("b", "4"), 200),
        (&confined, everything, add_order("b", "5"), 200),
        (&confined, everything, "DROP GRAPH <urn:b>".into(), 200),
        (&confined, "ASK { GRAPH <urn:b> { <urn:6> ?p ?o } }", add_order("b", "6"), 200),
        (&confined, anywhere, add_order("a", "7"), 409),
        (&confined, ORDERS, "DROP NAMED".into(), 409),
    ];
    for (token, query, update, status) in table {
        assert_eq!(
            commit_after(&beam, [token, &root], "", query, &update),
            status,
            "{query} and {update}"
        );
    }
}

#[test]
fn a_weaker_level_ignores_what_queries_have_read() {
    let home = Home::small();
    let root = home.token("root --role admin");
    let beam = home.serve("--tokens tokens.json");
    let add = "INSERT DATA { GRAPH <urn:a> { [] a <urn:Order> } }";
    let commit = |level: &str| commit_after(&beam, [&root, &root], level, ORDERS, add);
    let weaker = ["NONE", "READ_UNCOMMITTED", "READ_COMMITTED", "SNAPSHOT_READ", "SNAPSHOT"];
    assert_eq!(weaker.map(commit), [200; 5]);
    assert_eq!(["", "SERIALIZABLE", "UNHEARD_OF"].map(commit), [409; 3]);
}
