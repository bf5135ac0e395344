//! `beam history`, `beam revert` and `--at TIME`, as docs/data/history.md shows them.

use crate::inputs::zip;
use crate::processes::{Home, fails, says, succeeds, text};
use beam_client::SHAPES_GRAPH;
use serde_json::{Value, json};

#[test]
fn a_dropped_graph_is_found_read_and_brought_back() {
    let home = Home::empty();
    let people = "@prefix ex: <http://example.org/> . ex:people { ex:ann ex:age 41 ; ex:knows [ \
                  ex:age 7 ] }";
    home.write("people.trig", people);
    let _server = home.serve("people.trig");
    let export = |at: &str| {
        let mut lines = Vec::from_iter(
            succeeds(&home.run(&format!("export --at {at}"))).lines().map(str::to_owned),
        );
        lines.sort();
        lines
    };
    let (original, checksum) =
        (export("latest"), home.json("verify --checksum")["checksum"].clone());
    succeeds(&home.run(&["update", "DROP GRAPH ex:people", "--client", "writer"]));

    let history = home.json("history --since -1h --graph ex:people");
    let field = |number: usize, key: &str| history["transactions"][number][key].as_str().unwrap();
    let (dropped, loaded_at) = (field(0, "version"), field(1, "time"));
    let table = succeeds(&home.run("history --subject ex:ann -n 1"));
    assert_eq!(
        Vec::from_iter(table.split_whitespace().skip(5)),
        [dropped, field(0, "time"), "writer", "0", "2"]
    );
    assert!(
        succeeds(&home.run(&format!("history {dropped}")))
            .contains("- ex:ann  ex:age  41  in ex:people\n")
    );
    assert_eq!(
        home.json(&format!("history --diff {loaded_at} -0s"))["changes"].as_array().unwrap().len(),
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
    assert!(succeeds(&home.run("status")).contains(", and by time from 2"));

    assert!(
        succeeds(&home.run(&format!("revert {dropped} --plan")))
            .contains("inserts 3 facts and deletes 0")
    );
    fails(&home.run(&format!("revert {dropped}")), 2, &["--yes"]);
    fails(&home.run(&format!("revert {dropped} --yes --client reader")), 5, &["reader"]);
    fails(&home.run("revert 999999 --yes"), 1, &["does not exist yet"]);
    fails(&home.run("revert yesterday"), 2, &["4711..4720"]);
    succeeds(&home.run(&["update", "INSERT DATA { GRAPH ex:people { ex:ann ex:age 42 } }"]));
    fails(
        &home.run(&format!("revert {dropped} --yes")),
        1,
        &["+ ex:ann  ex:age  42", "--skip", "nothing was changed"],
    );
    assert_eq!(home.json(&format!("revert {dropped} --yes --skip"))["inserted"], 2);
    assert!(
        succeeds(&home.run(&format!("revert --to {loaded_at} --yes")))
            .contains("1 fact inserted, 1 deleted")
    );
    assert_eq!(export("latest"), original);
    assert_eq!(home.json("verify --checksum")["checksum"], checksum);
    assert_ne!(home.json(&format!("verify --checksum --at {dropped}"))["checksum"], checksum);
    assert!(succeeds(&home.run(&format!("revert {dropped}..latest"))).contains("nothing to undo"));

    shapes_and_settings_come_back_for_an_admin(&home);
    an_export_comes_back_with_its_blank_nodes(&home);
    a_patch_needs_the_history_and_its_last_row(&home);
}

#[test]
fn a_load_is_one_row_and_is_undone_as_one() {
    let home = Home::empty();
    let values = || home.rows("SELECT ?o { ?s <urn:p> ?o FILTER isNumeric(?o) } ORDER BY ?o");
    home.write(
        "dump.n3.zip",
        zip(&[("d/1.n3", "_:b <urn:p> 1 ."), ("d/2.n3", "_:b <urn:p> 1 ."), ("README", "Hello")]),
    );
    home.write("turtle.owl", b"@prefix u: <urn:> . u:s u:p 2 .");
    let _server = home.serve("dump.n3.zip turtle.owl");
    assert_eq!(values(), "1 1 2", "each member has its own blank nodes");
    let served = home.json("history")["rows"].clone();
    assert_eq!(
        (&served[0]["load"]["files"], &served[0]["inserted"]),
        (&json!(["dump.n3.zip", "turtle.owl"]), &json!(3))
    );

    // The load stops at an invalid line. Another write and another load come before its rest.
    let lines = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| format!("<urn:{n}> <urn:p> \"{n}\" .\n")))
    };
    home.write("a.nt", format!("{}oops\n{}", lines(0..40), lines(40..44)).as_bytes());
    home.write("b", b"<urn:s> <urn:p> 2 . <urn:t> <urn:p> 3 .");
    let stopped = home.run("load a.nt b --batch 2");
    fails(&stopped, 1, &["a.nt:41:", "to undo this load: beam revert load-"]);
    succeeds(&home.run(&["update", "INSERT DATA { <urn:other> <urn:p> 4 }"]));
    home.write("piped.zip", zip(&[("5.ttl", "<urn:piped> <urn:p> 5 ."), ("notes.txt", "Hello")]));
    says(
        &home.shell("beam load - < piped.zip").output().unwrap(),
        &["stdin/notes.txt: not loaded"],
    );
    let loaded = home.json("load a.nt b --batch 2 --skip-invalid");
    let (id, revert) = (loaded["load"].as_str().unwrap(), loaded["revert"].as_str().unwrap());
    assert!(text(&stopped).contains(revert), "the rest has the same name");
    assert_eq!(
        loaded["files"],
        json!([{ "name": "a.nt", "facts": 4 }, { "name": "b", "facts": 2 }])
    );
    assert_eq!((&loaded["facts"], &loaded["skipped"]), (&json!(6), &json!(1)));

    let history = home.json("history");
    let summary =
        |row: &Value| json!([row["load"]["files"], row["load"]["transactions"], row["inserted"]]);
    let rows = Value::from_iter(history["rows"].as_array().unwrap().iter().map(summary));
    let expected =
        json!([[["a.nt", "b"], 24, 45], [["stdin"], 1, 1], [null, null, 1], summary(&served[0])]);
    assert_eq!((rows, &history["rows"][0]["load"]["id"]), (expected, &json!(id)));
    assert!(history["transactions"].as_array().unwrap().len() > 25);
    let mut page = home.json("history -n 1");
    for row in &history["rows"].as_array().unwrap()[1..] {
        page = home.json(&format!("history -n 1 --page {}", page["next_page"].as_str().unwrap()));
        assert_eq!(page["rows"], json!([row]));
    }
    assert_eq!(page["next_page"], Value::Null);
    assert_eq!(
        summary(&home.json("history --subject <urn:7>")["rows"][0]),
        json!([["a.nt"], 1, 1])
    );
    let table = succeeds(&home.run("history"));
    assert!(
        table.lines().count() == 5 && table.contains(id) && table.contains("a.nt, b"),
        "{table}"
    );
    assert!(succeeds(&home.run("history --transactions")).lines().count() > 25);
    assert_eq!(succeeds(&home.run(&format!("history {id}"))).lines().count(), 45);

    let undo = format!("{} --yes --client writer", revert.strip_prefix("beam ").unwrap());
    let undone = home.run(&undo);
    assert!(succeeds(&undone).ends_with("0 facts inserted, 45 deleted\n"));
    assert_eq!(values(), "1 1 2 4 5", "what was there before, and what others have written, stays");
    assert!(succeeds(&home.run(&undo)).contains("nothing to undo"));
    fails(&home.run("revert load-5-00000000 --yes"), 1, &["no transaction of load-5-00000000"]);
    fails(&home.run("revert load-5"), 2, &["load-4711-9f3a61c2"]);

    let replaced = home.json("load --replace b");
    assert_eq!(values(), "2 3");
    assert_eq!(
        home.json(&format!("revert {} --yes", replaced["load"].as_str().unwrap()))["deleted"],
        1
    );
    assert_eq!(values(), "1 1 2 4 5");
    assert!(
        !succeeds(&home.run("export --graph urn:beam:config")).contains("urn:beam:loads"),
        "no receipt is left"
    );

    home.write("a.csv", b"name,age\nAnn,41\n");
    fails(&home.run("load b a.csv"), 1, &["a.csv: this is a table"]);
    home.write(
        "rules.n3",
        b"<urn:a> <urn:p> 6 .\n{ <urn:a> <urn:p> 7 } => { <urn:a> <urn:p> 8 } .",
    );
    fails(&home.run("load rules.n3"), 1, &["rules.n3:2:1", "rules of N3"]);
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
    assert!(succeeds(&home.run("history -n 1")).contains("≤ 1,200,000"));
    assert_eq!(
        summary(&home.json("history --default-graph")["rows"][0]),
        json!([["large.nt"], 2, 2])
    );
}

fn an_export_comes_back_with_its_blank_nodes(home: &Home) {
    let checksum = || home.json("verify --checksum")["checksum"].take();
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
    succeeds(&home.run("export --default-graph then.rdf"));
    fails(&home.run("load --keep-labels then.rdf"), 1, &["then.rdf", "another format"]);
}

fn a_patch_needs_the_history_and_its_last_row(home: &Home) {
    succeeds(&home.run("erase --yes"));
    fails(&home.run("backup diverged --since 1.3"), 1, &["--follow URL --to 1.3"]);
    fails(&home.run("backup diverged --since 77.3"), 1, &["no version 77.3"]);

    home.write("cut.rdfp", "TX .\nA <urn:cut> <urn:p> <urn:o> .\n");
    fails(&home.run("patch cut.rdfp"), 1, &["nothing was changed", "cut.rdfp", "incomplete"]);
    assert_eq!(succeeds(&home.run(&["query", "ASK { <urn:cut> ?p ?o }"])), "false\n");
}

fn shapes_and_settings_come_back_for_an_admin(home: &Home) {
    let commit = |update: &str| {
        let output = succeeds(&home.run(&["update", update]));
        output.split([' ', ':']).find(|word| word.starts_with("1.")).unwrap().to_owned()
    };
    let second_age = "INSERT DATA { ex:ann ex:age 50 }";
    let shape = "ex:S sh:targetNode ex:ann ; sh:property [ sh:path ex:age ; sh:maxCount 1 ]";
    commit(&format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}"));
    let dropped = commit(&format!("DROP GRAPH <{SHAPES_GRAPH}>"));
    fails(
        &home.run(&format!("revert {dropped} --yes --client writer")),
        5,
        &["4 changes of the shapes", SHAPES_GRAPH],
    );
    fails(
        &home.run(&format!("revert {dropped} --yes --client writer --graph {SHAPES_GRAPH}")),
        5,
        &["only admins"],
    );

    commit(second_age);
    fails(&home.run(&format!("revert {dropped} --plan")), 1, &["would be refused", "conform"]);
    fails(&home.run(&format!("revert {dropped} --yes")), 1, &["conform"]);
    let deleted = commit(&second_age.replace("INSERT", "DELETE"));
    assert!(succeeds(&home.run(&format!("revert {dropped} --plan"))).contains("inserts 4 facts"));
    assert!(succeeds(&home.run(&format!("revert {dropped} --yes"))).contains("4 facts inserted"));
    fails(&home.run(&["update", second_age]), 1, &["conform"]);
    fails(&home.run(&format!("revert {deleted} --plan --client writer")), 1, &["would be refused"]);

    let settings = succeeds(&home.run("config list"));
    let dropped = commit("DROP GRAPH <urn:beam:config>");
    assert_ne!(succeeds(&home.run("config list")), settings);
    succeeds(&home.run(&format!("revert {dropped} --yes")));
    assert_eq!(succeeds(&home.run("config list")), settings);
}
