//! What the command line says about shapes and axioms.

use crate::processes::{Home, fails, says, succeeds};
use beam_client::SHAPES_GRAPH;

const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX sh: <http://www.w3.org/ns/shacl#>";

#[test]
fn a_load_says_which_shapes_and_terms_have_an_effect() {
    let home = Home::small();
    let _cluster = home.dev();
    let load = |text: &str, options: &[&str]| {
        home.write("file.ttl", format!("{PREFIXES} {text} ."));
        home.run(&[&["load", "file.ttl"], options].concat())
    };
    let as_shapes = ["--replace", "--graph", SHAPES_GRAPH];
    says(&load(":data sh:shapesGraph :shapes", &[]), &["sh:shapesGraph, which has no effect"]);
    says(
        &load(":S a sh:NodeShape ; sh:class :C", &as_shapes),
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
    succeeds(&home.run("config set skip-unusable-shapes true"));
    says(&load(shapes, &as_shapes), &notes);
    says(&home.run("validate"), &notes);
    assert!(succeeds(&home.run("export")).contains("shacl#minCount"));

    fails(&load(":x a :C", &[]), 1, &["at least 1"]);
    succeeds(&home.run("config set allow-shacl-warnings true"));
    succeeds(&load(":x a :C", &[]));
    says(&home.run("validate"), &["lets 1 result pass"]);

    says(&home.run("config set inference owl"), &["every writer", "ontology-graphs"]);
    says(
        &home.run("config set ontology-graphs urn:x:terms"),
        &["has no facts", "Only the writers of <urn:x:terms>"],
    );
    says(
        &home.run("inference check"),
        &["other graphs have no effect", "No axiom of the ontology's graphs"],
    );
}

#[test]
fn what_cannot_run_is_skipped_with_a_warning() {
    let home = Home::small();
    let _cluster = home.dev();
    let shapes =
        ":S sh:targetClass :C ; sh:property [ sh:path :p ; sh:minCount 1 ; sh:pattern '(?<=a)b' ]";
    home.write("shapes.ttl", format!("{PREFIXES} {shapes} ."));
    let load = || home.run(&["load", "--graph", SHAPES_GRAPH, "shapes.ttl"]);
    let warning = ["is skipped, because the shape with the path <urn:x:p> cannot be used"];

    fails(&load(), 1, &["beam config set skip-unusable-shapes true"]);
    says(&home.run("validate --shapes shapes.ttl --skip-unusable-shapes"), &warning);
    succeeds(&home.run("config set skip-unusable-shapes true"));
    says(&load(), &warning);
    says(&home.run("validate"), &warning);
}

#[test]
fn a_load_that_is_refused_for_a_special_graph_counts_all_that_it_has_committed() {
    let home = Home::small();
    let _cluster = home.dev();
    let plain = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| format!("<urn:s> <urn:p> <urn:o{n}> .\n")))
    };
    let special = "<urn:s> <urn:p> <urn:o> <http://www.openrdf.org/schema/sesame#nil> .\n";
    home.write("dump.nq", plain(0..50) + special + &plain(50..100));
    let load = home.run("load --batch 10 dump.nq");

    let facts = succeeds(&home.run(&["query", "--format", "csv", "SELECT ?o { ?s ?p ?o }"]))
        .lines()
        .count()
        - 1;
    let committed = format!("dump.nq: a batch was refused; the load has committed {facts} facts");
    fails(&load, 1, &[&committed, "sesame#nil", "another graph, or none"]);
}
