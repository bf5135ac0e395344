//! `beam history`, `beam revert` and `--at TIME`, as docs/data/history.md shows them.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_client::SHAPES_GRAPH;
use beam_testbed::Home;
use beam_testbed::output::{fails, succeeds, text};
use serde_json::{Value, json};
use std::io::{Cursor, Write};

#[test]
fn a_dropped_graph_is_found_read_and_brought_back() {
    let home = Home::empty(BEAM).unwrap();
    let people = "@prefix ex: <http://example.org/> . ex:people { ex:ann ex:age 41 ; ex:knows [ \
                  ex:age 7 ] }";
    std::fs::write(home.path().join("people.trig"), people).unwrap();
    let _server = serve(&home, &["people.trig"]);
    let run = |line: &str| home.run(&Vec::from_iter(line.split(' ')));
    let json = |line: &str| {
        serde_json::from_str::<Value>(&succeeds(&run(&format!("{line} --json")))).unwrap()
    };
    let export = |at: &str| {
        let mut lines =
            Vec::from_iter(succeeds(&run(&format!("export --at {at}"))).lines().map(str::to_owned));
        lines.sort();
        lines
    };
    let (original, checksum) = (export("latest"), json("verify --checksum")["checksum"].clone());
    succeeds(&home.run(&["update", "DROP GRAPH ex:people", "--client", "writer"]));

    let history = json("history --since -1h --graph ex:people");
    let field = |number: usize, key: &str| history["transactions"][number][key].as_str().unwrap();
    let (dropped, loaded_at) = (field(0, "version"), field(1, "time"));
    let table = succeeds(&run("history --subject ex:ann -n 1"));
    assert_eq!(
        Vec::from_iter(table.split_whitespace().skip(5)),
        [dropped, field(0, "time"), "writer", "0", "2"]
    );
    assert!(
        succeeds(&run(&format!("history {dropped}")))
            .contains("- ex:ann  ex:age  41  in ex:people\n")
    );
    assert_eq!(
        json(&format!("history --diff {loaded_at} -0s"))["changes"].as_array().unwrap().len(),
        3
    );
    assert_eq!(export(loaded_at), original);
    let then = home.run(&["query", "--at", loaded_at, "ASK { ex:ann ex:age 41 }"]);
    assert!(
        succeeds(&then) == "true\n" && text(&then).contains(field(1, "version")),
        "{}",
        text(&then)
    );
    fails(&home.run(&["query", "--at", "-10m", "ASK {}"]), 1, &["the history begins at"]);
    assert!(succeeds(&run("status")).contains(", and by time from 2"));

    assert!(
        succeeds(&run(&format!("revert {dropped} --plan")))
            .contains("inserts 3 facts and deletes 0")
    );
    fails(&run(&format!("revert {dropped}")), 2, &["--yes"]);
    fails(&run(&format!("revert {dropped} --yes --client reader")), 5, &["reader"]);
    fails(&run("revert 999999 --yes"), 1, &["does not exist yet"]);
    fails(&run("revert yesterday"), 2, &["4711..4720"]);
    succeeds(&home.run(&["update", "INSERT DATA { GRAPH ex:people { ex:ann ex:age 42 } }"]));
    fails(
        &run(&format!("revert {dropped} --yes")),
        1,
        &["+ ex:ann  ex:age  42", "--skip", "nothing was changed"],
    );
    assert_eq!(json(&format!("revert {dropped} --yes --skip"))["inserted"], 2);
    assert!(
        succeeds(&run(&format!("revert --to {loaded_at} --yes")))
            .contains("1 fact inserted, 1 deleted")
    );
    assert_eq!(export("latest"), original);
    assert_eq!(json("verify --checksum")["checksum"], checksum);
    assert_ne!(json(&format!("verify --checksum --at {dropped}"))["checksum"], checksum);
    assert!(succeeds(&run(&format!("revert {dropped}..latest"))).contains("nothing to undo"));

    shapes_and_settings_come_back_for_an_admin(&home);
    an_export_comes_back_with_its_blank_nodes(&home);
    a_patch_needs_the_history_and_its_last_row(&home);
}

#[test]
fn a_load_is_one_row_and_is_undone_as_one() {
    let home = Home::empty(BEAM).unwrap();
    let write =
        |name: &str, content: &[u8]| std::fs::write(home.path().join(name), content).unwrap();
    let run = |line: &str| home.run(&Vec::from_iter(line.split(' ')));
    let json = |line: &str| {
        serde_json::from_str::<Value>(&succeeds(&run(&format!("{line} --output json")))).unwrap()
    };
    let values = || {
        let query = [
            "query",
            "--format",
            "csv",
            "SELECT ?o { ?s <urn:p> ?o FILTER isNumeric(?o) } ORDER BY ?o",
        ];
        Vec::from_iter(succeeds(&home.run(&query)).lines().skip(1)).join(" ")
    };
    write(
        "dump.n3.zip",
        &zipped(&[
            ("d/1.n3", "_:b <urn:p> 1 ."),
            ("d/2.n3", "_:b <urn:p> 1 ."),
            ("README", "Hello"),
        ]),
    );
    write("turtle.owl", b"@prefix u: <urn:> . u:s u:p 2 .");
    let _server = serve(&home, &["dump.n3.zip", "turtle.owl"]);
    assert_eq!(values(), "1 1 2", "each member has its own blank nodes");
    let served = json("history")["rows"].clone();
    assert_eq!(
        (&served[0]["load"]["files"], &served[0]["inserted"]),
        (&json!(["dump.n3.zip", "turtle.owl"]), &json!(3))
    );

    // The load stops at an invalid line. Another write and another load come before its rest.
    let lines = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| format!("<urn:{n}> <urn:p> \"{n}\" .\n")))
    };
    write("a.nt", format!("{}oops\n{}", lines(0..40), lines(40..44)).as_bytes());
    write("b", b"<urn:s> <urn:p> 2 . <urn:t> <urn:p> 3 .");
    let stopped = run("load a.nt b --batch 2");
    fails(&stopped, 1, &["a.nt:41:", "to undo this load: beam revert load-"]);
    succeeds(&home.run(&["update", "INSERT DATA { <urn:other> <urn:p> 4 }"]));
    write("piped.zip", &zipped(&[("5.ttl", "<urn:piped> <urn:p> 5 ."), ("notes.txt", "Hello")]));
    fails(
        &home.script(r#""$0" load - < piped.zip"#).output().unwrap(),
        0,
        &["stdin/notes.txt: not loaded"],
    );
    let loaded = json("load a.nt b --batch 2 --skip-invalid");
    let (id, revert) = (loaded["load"].as_str().unwrap(), loaded["revert"].as_str().unwrap());
    assert!(text(&stopped).contains(revert), "the rest has the same name");
    assert_eq!(
        loaded["files"],
        json!([{ "name": "a.nt", "facts": 4 }, { "name": "b", "facts": 2 }])
    );
    assert_eq!((&loaded["facts"], &loaded["skipped"]), (&json!(6), &json!(1)));

    let history = json("history");
    let summary =
        |row: &Value| json!([row["load"]["files"], row["load"]["transactions"], row["inserted"]]);
    let rows = Value::from_iter(history["rows"].as_array().unwrap().iter().map(summary));
    let expected =
        json!([[["a.nt", "b"], 24, 45], [["stdin"], 1, 1], [null, null, 1], summary(&served[0])]);
    assert_eq!((rows, &history["rows"][0]["load"]["id"]), (expected, &json!(id)));
    assert!(history["transactions"].as_array().unwrap().len() > 25);
    let mut page = json("history -n 1");
    for row in &history["rows"].as_array().unwrap()[1..] {
        page = json(&format!("history -n 1 --page {}", page["next_page"].as_str().unwrap()));
        assert_eq!(page["rows"], json!([row]));
    }
    assert_eq!(page["next_page"], Value::Null);
    assert_eq!(summary(&json("history --subject <urn:7>")["rows"][0]), json!([["a.nt"], 1, 1]));
    let table = succeeds(&run("history"));
    assert!(
        table.lines().count() == 5 && table.contains(id) && table.contains("a.nt, b"),
        "{table}"
    );
    assert!(succeeds(&run("history --transactions")).lines().count() > 25);
    assert_eq!(succeeds(&run(&format!("history {id}"))).lines().count(), 45);

    let undo = format!("{} --yes --client writer", revert.strip_prefix("beam ").unwrap());
    let undone = run(&undo);
    assert!(succeeds(&undone).ends_with("0 facts inserted, 45 deleted\n"));
    assert_eq!(values(), "1 1 2 4 5", "what was there before, and what others have written, stays");
    assert!(succeeds(&run(&undo)).contains("nothing to undo"));
    fails(&run("revert load-5-00000000 --yes"), 1, &["no transaction of load-5-00000000"]);
    fails(&run("revert load-5"), 2, &["load-4711-9f3a61c2"]);

    let replaced = json("load --replace b");
    assert_eq!(values(), "2 3");
    assert_eq!(json(&format!("revert {} --yes", replaced["load"].as_str().unwrap()))["deleted"], 1);
    assert_eq!(values(), "1 1 2 4 5");
    assert!(
        !succeeds(&run("export --graph urn:beam:config")).contains("urn:beam:loads"),
        "no receipt is left"
    );

    write("a.csv", b"name,age\nAnn,41\n");
    fails(&run("load b a.csv"), 1, &["a.csv: this is a table"]);
    write("rules.n3", b"<urn:a> <urn:p> 6 .\n{ <urn:a> <urn:p> 7 } => { <urn:a> <urn:p> 8 } .");
    fails(&run("load rules.n3"), 1, &["rules.n3:2:1", "rules of N3"]);
    assert_eq!(values(), "1 1 2 4 5");

    // The receipts of a load that is too large to count.
    for part in 1..=2 {
        let receipt = format!(
            "<urn:beam:loads> <urn:beam:receipt:0> 'load-1-0000000a {part} 600000 large.nt'"
        );
        let update = format!(
            "INSERT DATA {{ <urn:large> <urn:q> {part} GRAPH <urn:beam:config> {{ {receipt} }} }}"
        );
        succeeds(&home.run(&["update", &update]));
    }
    assert!(succeeds(&run("history -n 1")).contains("≤ 1,200,000"));
    assert_eq!(summary(&json("history --default-graph")["rows"][0]), json!([["large.nt"], 2, 2]));
}

fn zipped(members: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn an_export_comes_back_with_its_blank_nodes(home: &Home) {
    let checksum = || {
        let report = succeeds(&home.run(&["verify", "--checksum", "--json"]));
        serde_json::from_str::<Value>(&report).unwrap()["checksum"].clone()
    };
    succeeds(&home.run(&["update", "INSERT DATA { ex:bob ex:knows [ ex:age 7 ; ex:zip 1 ] }"]));
    let original = checksum();
    for file in ["then.nq", "then.trig", "then.jsonld"] {
        succeeds(&home.run(&["export", file]));
        succeeds(&home.run(&[
            "update",
            "DELETE WHERE { GRAPH ?g { ?s ex:age 7 } } ; DELETE WHERE { ?s ex:age 7 }",
        ]));
        assert_ne!(checksum(), original);
        succeeds(&home.run(&["load", "--keep-labels", file]));
        assert_eq!(checksum(), original, "{file}");
    }
    succeeds(&home.run(&["export", "--default-graph", "then.rdf"]));
    fails(&home.run(&["load", "--keep-labels", "then.rdf"]), 1, &["then.rdf", "another format"]);
}

fn a_patch_needs_the_history_and_its_last_row(home: &Home) {
    succeeds(&home.run(&["erase", "--yes"]));
    fails(&home.run(&["backup", "diverged", "--since", "1.3"]), 1, &["--follow URL --to 1.3"]);
    fails(&home.run(&["backup", "diverged", "--since", "77.3"]), 1, &["no version 77.3"]);

    std::fs::write(home.path().join("cut.rdfp"), "TX .\nA <urn:cut> <urn:p> <urn:o> .\n").unwrap();
    fails(&home.run(&["patch", "cut.rdfp"]), 1, &["nothing was changed", "cut.rdfp", "incomplete"]);
    assert_eq!(succeeds(&home.run(&["query", "ASK { <urn:cut> ?p ?o }"])), "false\n");
}

fn shapes_and_settings_come_back_for_an_admin(home: &Home) {
    let run = |line: &str| home.run(&Vec::from_iter(line.split(' ')));
    let commit = |update: &str| {
        let output = succeeds(&home.run(&["update", update]));
        output.split([' ', ':']).find(|word| word.starts_with("1.")).unwrap().to_owned()
    };
    let second_age = "INSERT DATA { ex:ann ex:age 50 }";
    let shape = "ex:S sh:targetNode ex:ann ; sh:property [ sh:path ex:age ; sh:maxCount 1 ]";
    commit(&format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}"));
    let dropped = commit(&format!("DROP GRAPH <{SHAPES_GRAPH}>"));
    fails(
        &run(&format!("revert {dropped} --yes --client writer")),
        5,
        &["4 changes of the shapes", SHAPES_GRAPH],
    );
    fails(
        &run(&format!("revert {dropped} --yes --client writer --graph {SHAPES_GRAPH}")),
        5,
        &["only admins"],
    );

    commit(second_age);
    fails(&run(&format!("revert {dropped} --plan")), 1, &["would be refused", "conform"]);
    fails(&run(&format!("revert {dropped} --yes")), 1, &["conform"]);
    let deleted = commit(&second_age.replace("INSERT", "DELETE"));
    assert!(succeeds(&run(&format!("revert {dropped} --plan"))).contains("inserts 4 facts"));
    assert!(succeeds(&run(&format!("revert {dropped} --yes"))).contains("4 facts inserted"));
    fails(&home.run(&["update", second_age]), 1, &["conform"]);
    fails(&run(&format!("revert {deleted} --plan --client writer")), 1, &["would be refused"]);

    let settings = succeeds(&run("config list"));
    let dropped = commit("DROP GRAPH <urn:beam:config>");
    assert_ne!(succeeds(&run("config list")), settings);
    succeeds(&run(&format!("revert {dropped} --yes")));
    assert_eq!(succeeds(&run("config list")), settings);
}
