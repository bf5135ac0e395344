//! Data as it is published: a file for each record, contexts elsewhere, RDF-star and odd terms.

use crate::processes::{Home, fails, says, succeeds, text};
use serde_json::Value;

#[test]
fn files_with_the_same_bytes_share_no_blank_node() {
    let home = Home::empty();
    let _server = home.serve("");
    for name in ["a", "b", "c"] {
        home.write(&format!("records/{name}/nodes.nt"), "_:b <urn:p> <urn:o> .");
        home.write(&format!("records/{name}/plain.nt"), "<urn:s> <urn:q> <urn:o> .");
    }
    for _ in 0..2 {
        let loaded = home.run("load records");
        assert!(
            loaded.status.success() && !text(&loaded).contains("has no facts"),
            "{}",
            text(&loaded)
        );
        assert_eq!(home.rows("SELECT (COUNT(*) AS ?n) { ?b <urn:p> ?o }"), "3");
    }
    succeeds(&home.run("load --compare records"));
}

#[test]
fn many_small_files_share_transactions_but_fail_and_resume_by_file() {
    let home = Home::empty();
    let _server = home.serve("");
    let record = |number: usize| {
        format!(
            "@prefix p{}: <urn:> . <urn:r{number}> <urn:has> _:b . _:b <urn:p> {number} .",
            number % 2
        )
    };
    (0..300).for_each(|number| home.write(&format!("records/{number:03}.ttl"), record(number)));
    home.write("records/200.ttl", record(200) + "\noops");
    let nodes = "SELECT (COUNT(DISTINCT ?b) AS ?nodes) (COUNT(*) AS ?all) { ?r <urn:has> ?b . ?b \
                 <urn:p> ?n }";

    fails(
        &home.run("load records"),
        1,
        &["records/200.ttl:2:", "nothing was loaded from this file", "goes on from there"],
    );
    assert_eq!(home.rows(nodes), "200,200");
    home.write("records/200.ttl", record(200));
    let resumed = home.run("load records --output json");
    says(&resumed, &["going on after 200 files", "loaded 200 facts from 300 files"]);
    let report: Value = serde_json::from_slice(&resumed.stdout).unwrap();
    assert_eq!(report["files"][99], serde_json::json!({ "name": "records/299.ttl", "facts": 2 }));
    assert_eq!(home.rows(nodes), "300,300");
    assert!(succeeds(&home.run("config list")).contains("prefix.p1 = urn:"));

    let history = home.json("history");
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
    let home = Home::empty();
    let facts = "<urn:s> <urn:p> [ <urn:q> (1 1 [ <urn:r> 2 ]) ], [ <urn:q> 3 ] . << [] <urn:p> 4 \
                 >> <urn:by> <urn:w> .";
    home.write("a.ttls", facts);
    let _server = home.serve("a.ttls");
    home.write("b.ttls", format!("# The same facts.\n{facts}"));
    says(&home.run("load --compare b.ttls"), &["no differences"]);
    succeeds(&home.run("export all.nq"));
    succeeds(&home.run("load --compare all.nq"));

    home.write("c.ttls", facts.replace("<urn:q> 3", "<urn:q> 5"));
    let differences = home.run("load --compare c.ttls");
    fails(&differences, 1, &["2 facts only in the files (A), 2 facts only in the database (D)"]);
    home.write("differences.rdfp", differences.stdout);
    succeeds(&home.run("patch differences.rdfp"));
    succeeds(&home.run("load --compare c.ttls"));
}

#[test]
fn a_copy_of_rdf_star_follows_the_patches_of_its_source() {
    let home = Home::empty();
    let [first, second] = ["1", "2"].map(|value| format!("<< <urn:a> <urn:p> \"{value}\" >>"));
    home.write(
        "before.nq",
        format!("{first} <urn:src> <urn:w> <urn:g> .\n{second} <urn:src> <urn:w> <urn:g> .\n"),
    );
    let _server = home.serve("before.nq");
    home.write(
        "1.rdfp",
        format!(
            "TX .\nA {first} <urn:sure> \"0.9\" <urn:g> .\nD {second} <urn:src> <urn:w> <urn:g> \
             .\nTC .\n"
        ),
    );
    succeeds(&home.run("patch 1.rdfp"));
    assert_eq!(
        home.rows("SELECT ?o ?s ?c { << <urn:a> <urn:p> ?o >> <urn:src> ?s ; <urn:sure> ?c }"),
        "1,urn:w,0.9"
    );
    home.write(
        "after.nq",
        format!("{first} <urn:src> <urn:w> <urn:g> .\n{first} <urn:sure> \"0.9\" <urn:g> .\n"),
    );
    succeeds(&home.run("load --compare after.nq"));
}

#[test]
fn serve_reads_files_with_the_options_of_load_and_a_stored_context_serves_every_load() {
    let home = Home::empty();
    home.write("odd.dat", "<s> <urn:p> <a|b> .\noops .\n");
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
    let server = home.serve(&[&["odd.dat"], &options[..]].concat());
    assert_eq!(
        home.rows("SELECT ?s ?o { GRAPH <urn:g> { ?s ?p ?o } }"),
        "http://e.org/s,http://e.org/a%7Cb"
    );
    assert!(
        server.process.output().contains("skipped 1 invalid part"),
        "{}",
        server.process.output()
    );
    let repairs = home.read("beam-repaired.txt");
    assert!(repairs.starts_with("# odd.dat:1:13: replaced <http://e.org/a|b> by"), "{repairs}");

    let key = "context.https://e.org/c";
    home.write("ada.jsonld", r#"{"@context": "https://e.org/c", "@id": "urn:ada", "name": "Ada"}"#);
    fails(&home.run("load ada.jsonld"), 1, &[&format!("beam config set {key} FILE")]);
    fails(&home.run(&["config", "set", key, "odd.dat"]), 1, &["no JSON-LD context"]);
    for name in ["urn:old", "urn:name"] {
        home.write(
            "c.json",
            format!(
                "{{\"@context\":\r\n{{\"name\": \"{name}\", \"?url\": \"urn:\\u0041?text\"}}}}"
            ),
        );
        succeeds(&home.run(&["config", "set", key, "c.json"]));
    }
    assert_eq!(succeeds(&home.run(&["config", "get", key])).trim_end(), home.read("c.json"));
    succeeds(&home.run("load ada.jsonld"));
    assert_eq!(home.rows("SELECT ?p { <urn:ada> ?p ?o }"), "urn:name");
    assert!(text(&home.run(&["config", "unset", key])).contains("removed"));
    fails(&home.run("load ada.jsonld"), 1, &["contexts are not fetched"]);
}
