//! Files that are loaded and exported.

use crate::cli::{Cluster, count};
use beam_testbed::output::{fails, succeeds, text};
use beam_testbed::{Process, eventually};
use rustix::process::Signal;
use std::process::Output;

/// Files as people have them: marked, compressed, relative, in directories, partly invalid, empty.
#[test]
fn files_of_all_kinds_are_loaded() {
    let cluster = Cluster::start();
    let says = |output: &Output, words: &[&str]| fails(output, 0, words);
    std::fs::create_dir_all(cluster.home.path().join("data/more")).unwrap();
    cluster.file("data/1.ttl", "\u{feff}@prefix : <urn:> . <#me> :p 1 . [] :p 2 .");
    cluster.file("data/more/2.nt", "<urn:s> <urn:p> \"3\" .\r\n");
    cluster.file("data/notes.txt", "no RDF");
    let loaded = cluster.beam(&["load", "data", "--graph", "urn:g"]);
    says(&loaded, &["notes.txt: not loaded", "relative IRIs", "loaded 3 facts"]);
    // The same files give the same facts.
    succeeds(&cluster.beam(&["load", "data", "--graph", "urn:g"]));
    let in_graph = "SELECT (COUNT(*) AS ?n) { GRAPH <urn:g> { ?s <urn:p> ?o } }";
    assert!(succeeds(&cluster.beam(&["query", in_graph, "--format", "tsv"])).contains("\n3"));

    std::fs::create_dir(cluster.home.path().join("nothing")).unwrap();
    fails(&cluster.beam(&["load", "nothing"]), 1, &["there is no RDF file in nothing:"]);

    cluster.file("empty.nt", "");
    says(&cluster.beam(&["load", "empty.nt"]), &["warning: empty.nt has no facts"]);

    let invalid = "<urn:b> <urn:p> <http://e.org/a b> .";
    let line = |n: usize| {
        if n == 17 { format!("{invalid}\n") } else { format!("_:b{n} <urn:p> \"{n}\" .\n") }
    };
    cluster.file("partly.nt", &(0..25).map(line).collect::<String>());
    let load = ["load", "partly.nt", "--batch", "10"];
    let stopped = [
        "partly.nt:18:",
        "10 facts before it were loaded",
        "--skip-invalid",
        "Run the same command again",
    ];
    fails(&cluster.beam(&load), 1, &stopped);
    assert_eq!(count(&cluster), "10");
    // The rest of it, without new blank nodes for the beginning.
    let skipping = [&load[..], &["--skip-invalid"]].concat();
    says(
        &cluster.beam(&skipping),
        &["going on after 10 facts", "skipped 1 invalid part,", "beam-skipped.txt"],
    );
    assert_eq!(count(&cluster), "24");
    let list = std::fs::read_to_string(cluster.home.path().join("beam-skipped.txt")).unwrap();
    assert!(
        list.starts_with("# partly.nt:18:") && list.ends_with(&format!("{invalid}\n")),
        "{list}"
    );
    says(&cluster.beam(&skipping), &["loaded 24 facts", "beam-skipped-2.txt"]);
    assert_eq!(count(&cluster), "24", "the same file gives the same facts");

    cluster.file("bad.ttl", "<urn:s> <urn:p> oops .");
    fails(&cluster.beam(&["load", "bad.ttl"]), 1, &["bad.ttl:1:", "nothing was loaded"]);
    json_ld_loses_nothing_silently(&cluster);
}

fn json_ld_loses_nothing_silently(cluster: &Cluster) {
    let replace = |arguments: &[&str]| {
        cluster.beam(&[&["load", "--replace", "--graph", "urn:json"], arguments].concat())
    };
    let facts = || {
        succeeds(&cluster.beam(&["export", "--allow-empty", "--graph", "urn:json"])).lines().count()
    };
    cluster.file("a=b.json", r#"{"@context": {"name": "urn:name"}}"#);
    cluster.file(
        "ada.jsonld",
        r#"{"@context": "https://example.org/c?v=1", "@id": "urn:ada", "name": "Ada", "age": 36}"#,
    );
    fails(
        &replace(&["ada.jsonld"]),
        1,
        &["ada.jsonld:1:14", "--context https://example.org/c?v=1=FILE"],
    );
    fails(
        &replace(&["ada.jsonld", "--context", "https://example.org/c=none.json"]),
        2,
        &["none.json"],
    );
    fails(
        &replace(&["ada.jsonld", "--context", "https://example.org/c?v=1=a=b.json"]),
        0,
        &["1 fact", "\"age\""],
    );

    cluster.file("error.jsonld", r#"{"error": "not found"}"#);
    cluster.file("invalid.jsonld", r#"{"@id": "urn:a b", "urn:p": 1}"#);
    fails(
        &replace(&["error.jsonld", "--skip-invalid"]),
        1,
        &["holds no RDF", "nothing was changed"],
    );
    fails(&replace(&["invalid.jsonld"]), 1, &["invalid.jsonld:1:9", "urn:a b", "--skip-invalid"]);
    fails(
        &replace(&["invalid.jsonld", "--skip-invalid"]),
        1,
        &["no valid fact", "nothing was changed"],
    );
    assert_eq!(facts(), 1);
    cluster.file("empty.jsonld", "[]");
    fails(&replace(&["empty.jsonld"]), 1, &["no valid fact", "--allow-empty"]);
    assert_eq!(facts(), 1);
    succeeds(&replace(&["empty.jsonld", "--allow-empty"]));
    assert_eq!(facts(), 0);
}

/// Loads that end early go on where they were, after a signal, and after a time without a majority.
#[test]
fn interrupted_loads_go_on() {
    const FACTS: usize = 20_000;
    let mut cluster = Cluster::start();
    let facts: String = (0..FACTS).map(|i| format!("_:b{i} <urn:p> \"{i}\" .\n")).collect();
    cluster.file("facts.nt", &facts);
    let load = ["load", "facts.nt"];
    // It commits one fact at a time, so that most of the file is left when the test sees the first
    // new ones.
    let begun = || {
        let before: usize = count(&cluster).parse().unwrap();
        let slowly = ["--batch", "1", "--in-flight", "1"];
        let process = Process::spawn(cluster.home.command(&load).args(slowly)).unwrap();
        let loaded = || count(&cluster).parse::<usize>().unwrap();
        eventually("the load has committed facts")
            .sees_blocking(loaded, |loaded| *loaded > before + 2)
            .unwrap();
        process
    };

    let mut process = begun();
    process.signal(Signal::INT).unwrap();
    let ended = eventually("the load ends")
        .sees_blocking(|| process.exit_status(), Option::is_some)
        .unwrap();
    assert_eq!(ended.and_then(|status| status.code()), Some(130), "{process}");
    for words in ["interrupted after", "Run the same command again"] {
        assert!(process.output().contains(words), "{process}");
    }

    let mut process = begun();
    process.kill().unwrap();
    assert!(process.output().contains("going on after"), "{process}");

    cluster.kill();
    let gone = cluster.beam(&["load", "facts.nt", "--timeout", "2"]);
    fails(&gone, 4, &[]);
    cluster.run();
    fails(&cluster.beam(&load), 0, &["going on after"]);
    assert_eq!(count(&cluster), FACTS.to_string());
    fails(&cluster.beam(&load), 0, &[&format!("loaded {},000 facts", FACTS / 1000)]);
    assert_eq!(count(&cluster), FACTS.to_string());
}

/// What `beam export` writes loads as the same facts. A broken export never has the name of a
/// complete one.
#[test]
fn a_database_is_exported_and_loaded_again() {
    let mut cluster = Cluster::start();
    let facts: String = (0..200)
        .map(|i| {
            format!(
                "_:b{i} <urn:p> \"{i} is a text with its own entry in the dictionary\" <urn:g{}> \
                 .\n",
                i % 2
            )
        })
        .collect();
    cluster.file("facts.nq", &(facts + "<urn:s> <urn:p> \"in the default graph\" .\n"));
    succeeds(&cluster.beam(&["load", "facts.nq"]));

    let output = cluster.beam(&["export", "all.trig.zst"]);
    succeeds(&output);
    assert!(text(&output).contains("all.trig.zst: 201 facts of version 1."), "{}", text(&output));
    assert_eq!(
        succeeds(&cluster.beam(&["export", "--format", "nt", "--graph", "urn:g1"])).lines().count(),
        100
    );
    assert_eq!(
        succeeds(&cluster.beam(&["export", "--default-graph", "--format", "ttl"])).lines().count(),
        1
    );
    let before = succeeds(&cluster.beam(&["export"]));

    fails(&cluster.beam(&["export", "all.ttl"]), 1, &["<urn:g", "--graph", "trig"]);
    fails(&cluster.beam(&["export", "all.csv"]), 1, &["all.csv", "--format"]);
    cluster.file("kept.nt", "yesterday");
    let kept = || std::fs::read_to_string(cluster.home.path().join("kept.nt")).unwrap();
    let of_nothing = ["export", "kept.nt", "--graph", "http://nope/", "--allow-empty"];
    fails(&cluster.beam(&of_nothing[..4]), 1, &["has no facts", "--allow-empty"]);
    fails(&cluster.beam(&["export", "kept.nt", "--at", "2"]), 1, &["would replace kept.nt"]);
    assert_eq!(kept(), "yesterday");
    succeeds(&cluster.beam(&of_nothing));
    assert_eq!(kept(), "");
    fails(&cluster.beam(&["export", "nowhere/all.nq"]), 1, &["nowhere/all.nq"]);
    fails(&cluster.beam(&["export", "--graph", "no iri"]), 2, &["invalid IRI"]);
    fails(&cluster.beam(&["export", "--at", "999999999"]), 1, &["999999999"]);
    fails(&cluster.beam(&["export", "--client", "reader"]), 5, &["reader", "admin"]);
    let names =
        std::fs::read_dir(cluster.home.path()).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(
        names.filter(|name| name.to_string_lossy().contains("all.")).count(),
        1,
        "only complete exports stay"
    );

    // The reader leaves after the first line.
    let head = cluster.home.script(r#""$0" export | head -n 1"#).output().unwrap();
    assert_eq!(
        (succeeds(&head).lines().count(), String::from_utf8_lossy(&head.stderr).contains("pipe")),
        (1, false)
    );

    succeeds(&cluster.beam(&["update", "CLEAR ALL"]));
    assert_eq!(succeeds(&cluster.beam(&["export"])), "");
    succeeds(&cluster.beam(&["load", "all.trig.zst"]));
    let without_labels = |text: &str| {
        let line = |line: &str| line.split_once(" <urn:p>").map(|(_, rest)| rest.to_owned());
        let mut lines: Vec<_> = text.lines().filter_map(line).collect();
        lines.sort_unstable();
        lines
    };
    assert_eq!(without_labels(&succeeds(&cluster.beam(&["export"]))), without_labels(&before));

    succeeds(&cluster.beam(&["export", "all.jsonld"]));
    succeeds(&cluster.beam(&["update", "CLEAR ALL"]));
    succeeds(&cluster.beam(&["load", "all.jsonld"]));
    assert_eq!(without_labels(&succeeds(&cluster.beam(&["export"]))), without_labels(&before));
    prefixes_are_kept_and_exported(&mut cluster);
}

fn prefixes_are_kept_and_exported(cluster: &mut Cluster) {
    succeeds(&cluster.beam(&["update", "CLEAR ALL"]));
    cluster.file(
        "1.ttl",
        "@prefix yso: <http://www.yso.fi/onto/yso/> . yso:p570 yso:near <http://other.example/a> .",
    );
    cluster.file("2.ttl", "@prefix yso: <http://other.example/> . @prefix unused: <urn:unused:> .");
    succeeds(&cluster.beam(&["load", "1.ttl", "2.ttl"]));
    let turtle = "@prefix unused: <urn:unused:> .\n@prefix yso: <http://www.yso.fi/onto/yso/> .\n\n\
        yso:p570 yso:near <http://other.example/a> .\n";
    assert_eq!(succeeds(&cluster.beam(&["export", "--format", "ttl"])), turtle);
    let xml = succeeds(&cluster.beam(&["export", "--format", "rdf"]));
    assert!(xml.contains(r#"<yso:near rdf:resource="http://other.example/a"/>"#), "{xml}");
    assert_eq!(
        succeeds(&cluster.beam(&["export"])).lines().count(),
        1,
        "only an admin could load the settings"
    );
    assert_eq!(
        succeeds(&cluster.beam(&["export", "--graph", "urn:beam:config"])).lines().count(),
        2
    );

    cluster.process.stop().unwrap();
    let views = cluster
        .home
        .path()
        .join("beam-data/nodes")
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut export = cluster.home.command(&["export", "--format", "ttl"]);
    for view in views.filter(|node| node.join("view").exists()) {
        export.arg("--data").arg(view);
    }
    assert_eq!(succeeds(&export.output().unwrap()), turtle);
}
