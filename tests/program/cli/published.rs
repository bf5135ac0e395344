//! Data as it is published: a file for each record, contexts elsewhere, RDF-star and odd terms.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_testbed::Home;
use beam_testbed::output::{fails, succeeds, text};
use serde_json::Value;
use std::fs;

fn write(home: &Home, name: &str, content: &str) {
    let path = home.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn rows(home: &Home, query: &str) -> String {
    Vec::from_iter(succeeds(&home.run(&["query", "--format", "csv", query])).lines().skip(1))
        .join(" ")
}

fn json(home: &Home, arguments: &[&str]) -> Value {
    serde_json::from_str(&succeeds(&home.run(&[arguments, &["--output", "json"]].concat())))
        .unwrap()
}

#[test]
fn files_with_the_same_bytes_share_no_blank_node() {
    let home = Home::empty(BEAM).unwrap();
    let _server = serve(&home, &[]);
    for name in ["a", "b", "c"] {
        write(&home, &format!("records/{name}/nodes.nt"), "_:b <urn:p> <urn:o> .");
        write(&home, &format!("records/{name}/plain.nt"), "<urn:s> <urn:q> <urn:o> .");
    }
    for _ in 0..2 {
        let loaded = home.run(&["load", "records"]);
        assert!(
            loaded.status.success() && !text(&loaded).contains("has no facts"),
            "{}",
            text(&loaded)
        );
        assert_eq!(rows(&home, "SELECT (COUNT(*) AS ?n) { ?b <urn:p> ?o }"), "3");
    }
    succeeds(&home.run(&["load", "--compare", "records"]));
}

#[test]
fn many_small_files_share_transactions_but_fail_and_resume_by_file() {
    let home = Home::empty(BEAM).unwrap();
    let _server = serve(&home, &[]);
    let record = |number: usize| {
        format!(
            "@prefix p{}: <urn:> . <urn:r{number}> <urn:has> _:b . _:b <urn:p> {number} .",
            number % 2
        )
    };
    (0..300).for_each(|number| write(&home, &format!("records/{number:03}.ttl"), &record(number)));
    write(&home, "records/200.ttl", &(record(200) + "\noops"));
    let nodes = "SELECT (COUNT(DISTINCT ?b) AS ?nodes) (COUNT(*) AS ?all) { ?r <urn:has> ?b . ?b \
                 <urn:p> ?n }";

    fails(
        &home.run(&["load", "records"]),
        1,
        &["records/200.ttl:2:", "nothing was loaded from this file", "goes on from there"],
    );
    assert_eq!(rows(&home, nodes), "200,200");
    write(&home, "records/200.ttl", &record(200));
    let resumed = home.run(&["load", "records", "--output", "json"]);
    fails(&resumed, 0, &["going on after 200 files", "loaded 200 facts from 300 files"]);
    let report: Value = serde_json::from_slice(&resumed.stdout).unwrap();
    assert_eq!(report["files"][99], serde_json::json!({ "name": "records/299.ttl", "facts": 2 }));
    assert_eq!(rows(&home, nodes), "300,300");
    assert!(succeeds(&home.run(&["config", "list"])).contains("prefix.p1 = urn:"));

    let history = json(&home, &["history"]);
    let load = history["rows"]
        .as_array()
        .unwrap()
        .iter()
        .find_map(|row| row.get("load").filter(|load| load.is_object()));
    assert_eq!(
        (&load.unwrap()["transactions"], &load.unwrap()["file_count"]),
        (&2.into(), &300.into()),
        "{history}"
    );
}

#[test]
fn a_comparison_ignores_the_labels_of_blank_nodes_and_nothing_else() {
    let home = Home::empty(BEAM).unwrap();
    let facts = "<urn:s> <urn:p> [ <urn:q> (1 1 [ <urn:r> 2 ]) ], [ <urn:q> 3 ] . << [] <urn:p> 4 \
                 >> <urn:by> <urn:w> .";
    write(&home, "a.ttls", facts);
    let _server = serve(&home, &["a.ttls"]);
    write(&home, "b.ttls", &format!("# The same facts.\n{facts}"));
    fails(&home.run(&["load", "--compare", "b.ttls"]), 0, &["no differences"]);
    succeeds(&home.run(&["export", "all.nq"]));
    succeeds(&home.run(&["load", "--compare", "all.nq"]));

    write(&home, "c.ttls", &facts.replace("<urn:q> 3", "<urn:q> 5"));
    let differences = home.run(&["load", "--compare", "c.ttls"]);
    fails(&differences, 1, &["2 facts only in the files (A), 2 facts only in the database (D)"]);
    fs::write(home.path().join("differences.rdfp"), differences.stdout).unwrap();
    succeeds(&home.run(&["patch", "differences.rdfp"]));
    succeeds(&home.run(&["load", "--compare", "c.ttls"]));
}

#[test]
fn a_copy_of_rdf_star_follows_the_patches_of_its_source() {
    let home = Home::empty(BEAM).unwrap();
    let [first, second] = ["1", "2"].map(|value| format!("<< <urn:a> <urn:p> \"{value}\" >>"));
    write(
        &home,
        "before.nq",
        &format!("{first} <urn:src> <urn:w> <urn:g> .\n{second} <urn:src> <urn:w> <urn:g> .\n"),
    );
    let _server = serve(&home, &["before.nq"]);
    write(
        &home,
        "1.rdfp",
        &format!(
            "TX .\nA {first} <urn:sure> \"0.9\" <urn:g> .\nD {second} <urn:src> <urn:w> <urn:g> \
             .\nTC .\n"
        ),
    );
    succeeds(&home.run(&["patch", "1.rdfp"]));
    assert_eq!(
        rows(&home, "SELECT ?o ?s ?c { << <urn:a> <urn:p> ?o >> <urn:src> ?s ; <urn:sure> ?c }"),
        "1,urn:w,0.9"
    );
    write(
        &home,
        "after.nq",
        &format!("{first} <urn:src> <urn:w> <urn:g> .\n{first} <urn:sure> \"0.9\" <urn:g> .\n"),
    );
    succeeds(&home.run(&["load", "--compare", "after.nq"]));
}

#[test]
fn serve_reads_files_with_the_options_of_load_and_a_stored_context_serves_every_load() {
    let home = Home::empty(BEAM).unwrap();
    write(&home, "odd.dat", "<s> <urn:p> <a|b> .\noops .\n");
    let options = [
        "--format",
        "ttl",
        "--base",
        "http://e.org/",
        "--graph",
        "urn:g",
        "--skip-invalid",
        "--odd-terms",
        "repair",
    ];
    let server = serve(&home, &[&["odd.dat"], &options[..]].concat());
    assert_eq!(
        rows(&home, "SELECT ?s ?o { GRAPH <urn:g> { ?s ?p ?o } }"),
        "http://e.org/s,http://e.org/a%7Cb"
    );
    assert!(server.output().contains("skipped 1 invalid part"), "{}", server.output());
    let repairs = fs::read_to_string(home.path().join("beam-repaired.txt")).unwrap();
    assert!(repairs.starts_with("# odd.dat:1:13: replaced <http://e.org/a|b> by"), "{repairs}");

    let key = "context.https://e.org/c";
    write(
        &home,
        "ada.jsonld",
        r#"{"@context": "https://e.org/c", "@id": "urn:ada", "name": "Ada"}"#,
    );
    fails(&home.run(&["load", "ada.jsonld"]), 1, &[&format!("beam config set {key} FILE")]);
    fails(&home.run(&["config", "set", key, "odd.dat"]), 1, &["no JSON-LD context"]);
    for name in ["urn:old", "urn:name"] {
        write(
            &home,
            "c.json",
            &format!(
                "{{\"@context\":\r\n{{\"name\": \"{name}\", \"?url\": \"urn:\\u0041?text\"}}}}"
            ),
        );
        succeeds(&home.run(&["config", "set", key, "c.json"]));
    }
    assert_eq!(
        succeeds(&home.run(&["config", "get", key])).trim_end(),
        fs::read_to_string(home.path().join("c.json")).unwrap()
    );
    succeeds(&home.run(&["load", "ada.jsonld"]));
    assert_eq!(rows(&home, "SELECT ?p { <urn:ada> ?p ?o }"), "urn:name");
    assert!(text(&home.run(&["config", "unset", key])).contains("removed"));
    fails(&home.run(&["load", "ada.jsonld"]), 1, &["contexts are not fetched"]);
}
