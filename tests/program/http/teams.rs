//! Teams that share a database: their conflicts, and the levels of isolation.

use crate::processes::{Expect, Home, Server, error_of, succeeds};

const ORDERS: &str = "SELECT ?s { GRAPH <urn:a> { ?s a <urn:Order> } }";
const SHAPE: &str = "PREFIX sh: <http://www.w3.org/ns/shacl#> INSERT DATA { \
    GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> { \
    [] sh:targetSubjectsOf <urn:owner> ; sh:property [ sh:path <urn:owner> ; sh:maxCount 1 ] } }";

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

    succeeds(&home.run("config set isolation read-committed"));
    assert_eq!(["", "SERIALIZABLE"].map(commit), [200, 409]);
    assert!(
        error_of(&home.run("config set isolation weak"))
            .contains("serializable, snapshot or read-committed")
    );
}

#[test]
fn a_weaker_level_takes_an_update_that_only_inserts_for_a_query() {
    let home = Home::small();
    let beam = home.dev();
    for (level, status) in [("SNAPSHOT_READ", 200), ("SNAPSHOT", 200), ("SERIALIZABLE", 409)] {
        beam.update("DROP ALL ; INSERT DATA { <urn:a> a <urn:Order> ; <urn:price> 1 }").expect(204);
        let transaction = beam.begin("none", &format!("isolation-level={level}"));
        transaction
            .update("INSERT { ?s <urn:billed> ?n } WHERE { ?s a <urn:Order> ; <urn:price> ?n }")
            .expect(204);
        transaction.query("ASK { <urn:a> <urn:billed> 1 }").expect(200);
        beam.update("INSERT DATA { <urn:b> a <urn:Order> ; <urn:price> 2 }").expect(204);
        assert_eq!(transaction.commit(), status, "{level}");
        assert_eq!(
            beam.query("SELECT ?n { ?s <urn:billed> ?n }").rows(),
            if status == 200 { "1" } else { "" }
        );
    }
}

#[test]
fn no_level_loses_an_update_or_breaks_a_shape() {
    let home = Home::small();
    let root = home.token("root --role admin");
    let beam = home.serve("--tokens tokens.json");
    let increment = "DELETE { ?s <urn:is> ?n } INSERT { ?s <urn:is> ?m } WHERE { ?s <urn:is> ?n \
                     BIND(?n + 1 AS ?m) }";
    beam.update("INSERT DATA { <urn:counter> <urn:is> 0 }").bearer_auth(&root).expect(204);
    beam.update(SHAPE).bearer_auth(&root).expect(204);

    for (level, status, counter) in [("READ_COMMITTED", 200, "2"), ("SNAPSHOT", 409, "3")] {
        let transaction = beam.begin(&root, &format!("isolation-level={level}"));
        transaction.query(ORDERS).expect(200);
        transaction.update(increment).expect(204);
        beam.update(increment).bearer_auth(&root).expect(204);
        assert_eq!(transaction.commit(), status, "{level}");
        assert_eq!(
            beam.query("SELECT ?n { ?s <urn:is> ?n }").bearer_auth(&root).rows(),
            counter,
            "{level}"
        );

        let transaction = beam.begin(&root, &format!("isolation-level={level}"));
        transaction.query(ORDERS).expect(200);
        transaction.update(&format!("INSERT DATA {{ <urn:{level}> <urn:owner> 1 }}")).expect(204);
        beam.update(&format!("INSERT DATA {{ <urn:{level}> <urn:owner> 2 }}"))
            .bearer_auth(&root)
            .expect(204);
        assert!(matches!(transaction.commit(), 409 | 422), "{level}");
        assert_eq!(
            beam.query(&format!("SELECT ?o {{ <urn:{level}> <urn:owner> ?o }}"))
                .bearer_auth(&root)
                .rows(),
            "2"
        );
    }
}

#[test]
fn a_step_takes_a_text_of_the_documented_size() {
    let home = Home::small();
    let root = home.token("root --role admin");
    let beam = home.serve("--tokens tokens.json");
    let transaction = beam.begin(&root, "");
    transaction
        .update(&format!("INSERT DATA {{ <urn:a> <urn:p> 1 }} # {}", "x".repeat(16 << 20)))
        .expect(204);
    assert_eq!(transaction.commit(), 200);
    assert_eq!(beam.query("SELECT ?o { ?s ?p ?o }").bearer_auth(&root).rows(), "1");
}
