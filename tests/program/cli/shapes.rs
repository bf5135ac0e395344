//! What the command line says about shapes and axioms.

use crate::cli::Cluster;
use beam_client::SHAPES_GRAPH;
use beam_testbed::output::{fails, succeeds};

const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX sh: <http://www.w3.org/ns/shacl#>";

#[test]
fn a_load_says_which_shapes_and_terms_have_an_effect() {
    let cluster = Cluster::start();
    let load = |text: &str, options: &[&str]| {
        cluster.file("file.ttl", &format!("{PREFIXES} {text} ."));
        cluster.beam(&[&["load", "file.ttl"], options].concat())
    };
    let as_shapes = ["--replace", "--graph", SHAPES_GRAPH];
    fails(&load(":data sh:shapesGraph :shapes", &[]), 0, &["sh:shapesGraph, which has no effect"]);
    fails(
        &load(":S a sh:NodeShape ; sh:class :C", &as_shapes),
        0,
        &["0 shapes in force", "no target leads to <urn:x:S>"],
    );

    let shapes = ":S sh:targetClass :C ; sh:closed 'true' ; sh:rule [] ; <http://datashapes.org/dash#hasValueIn> () ;
        sh:property [ sh:path :p ; sh:mincount 2 ; sh:minCount 1 ; sh:severity sh:Warning ]";
    let notes = [
        "2 shapes in force, 1 with targets",
        "write sh:minCount",
        "sh:closed has no",
        "sh:rule has no",
        "hasValueIn> has no",
    ];
    fails(&load(shapes, &as_shapes), 1, &["3 obstacles", "write sh:minCount"]);
    succeeds(&cluster.beam(&["config", "set", "skip-unusable-shapes", "true"]));
    fails(&load(shapes, &as_shapes), 0, &notes);
    fails(&cluster.beam(&["validate"]), 0, &notes);
    assert!(succeeds(&cluster.beam(&["export"])).contains("shacl#minCount"));

    fails(&load(":x a :C", &[]), 1, &["at least 1"]);
    succeeds(&cluster.beam(&["config", "set", "allow-shacl-warnings", "true"]));
    succeeds(&load(":x a :C", &[]));
    fails(&cluster.beam(&["validate"]), 0, &["lets 1 result pass"]);

    fails(
        &cluster.beam(&["config", "set", "inference", "owl"]),
        0,
        &["every writer", "ontology-graphs"],
    );
    fails(
        &cluster.beam(&["config", "set", "ontology-graphs", "urn:x:terms"]),
        0,
        &["has no facts", "Only the writers of <urn:x:terms>"],
    );
    fails(
        &cluster.beam(&["inference", "check"]),
        0,
        &["other graphs have no effect", "No axiom of the ontology's graphs"],
    );
}

#[test]
fn what_cannot_run_is_skipped_with_a_warning() {
    let cluster = Cluster::start();
    let shapes =
        ":S sh:targetClass :C ; sh:property [ sh:path :p ; sh:minCount 1 ; sh:pattern '(?<=a)b' ]";
    cluster.file("shapes.ttl", &format!("{PREFIXES} {shapes} ."));
    let load = || cluster.beam(&["load", "--graph", SHAPES_GRAPH, "shapes.ttl"]);
    let warning = ["is skipped, because the shape with the path <urn:x:p> cannot be used"];

    fails(&load(), 1, &["beam config set skip-unusable-shapes true"]);
    fails(
        &cluster.beam(&["validate", "--shapes", "shapes.ttl", "--skip-unusable-shapes"]),
        0,
        &warning,
    );
    succeeds(&cluster.beam(&["config", "set", "skip-unusable-shapes", "true"]));
    fails(&load(), 0, &warning);
    fails(&cluster.beam(&["validate"]), 0, &warning);
}

#[test]
fn a_load_that_is_refused_for_a_special_graph_counts_all_that_it_has_committed() {
    let cluster = Cluster::start();
    let plain = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| format!("<urn:s> <urn:p> <urn:o{n}> .\n")))
    };
    let special = "<urn:s> <urn:p> <urn:o> <http://www.openrdf.org/schema/sesame#nil> .\n";
    cluster.file("dump.nq", &(plain(0..50) + special + &plain(50..100)));
    let load = cluster.beam(&["load", "--batch", "10", "dump.nq"]);

    let facts = succeeds(&cluster.beam(&["query", "--format", "csv", "SELECT ?o { ?s ?p ?o }"]))
        .lines()
        .count()
        - 1;
    let committed = format!("dump.nq: a batch was refused; the load has committed {facts} facts");
    fails(&load, 1, &[&committed, "sesame#nil", "another graph, or none"]);
}
