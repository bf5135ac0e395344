//! Queries and updates on the command line and in the shell.

use crate::cli::{BEAM, Cluster};
use beam_testbed::Home;
use beam_testbed::output::{fails, succeeds, text};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output, Stdio};

/// Common prefixes are known, also in the result. Places in errors are those of the text as
/// written.
#[test]
fn people_read_and_write_short_names() {
    let cluster = Cluster::start();
    succeeds(&cluster.beam(&[
        "update",
        "INSERT DATA { <urn:ada> foaf:name \"Ada\"@en ; foaf:age 42 ; a foaf:Person }",
    ]));
    let table = succeeds(&cluster.beam(&["query", "SELECT ?p ?o { <urn:ada> ?p ?o } ORDER BY ?p"]));
    assert_eq!(table, "?p         ?o\nrdf:type   foaf:Person\nfoaf:age   42\nfoaf:name  Ada@en\n");
    let tsv = succeeds(&cluster.beam(&[
        "query",
        "SELECT ?o { <urn:ada> foaf:name ?o }",
        "--format",
        "tsv",
    ]));
    assert_eq!(tsv, "?o\n\"Ada\"@en\n", "other formats are for programs");
    let output = cluster.beam(&["query", "SELECT ?o { <urn:ada> foaf:name ?o ; ex:age ?a }"]);
    fails(&output, 1, &["beam: line 1, column 38: the prefix `ex:` is not declared"]);
    cluster.file("windows.rq", "\u{FEFF}ASK {\r\n\u{A0} <urn:ada> a foaf:Person }\r\n");
    assert_eq!(succeeds(&cluster.beam(&["query", "@windows.rq"])), "true\n");

    succeeds(&cluster.beam(&["update", "CLEAR DEFAULT"]));
    cluster.file("my zoo.trig", ZOO);
    succeeds(&cluster.beam(&["load", "my zoo.trig"]));
    prefixes_of_loaded_files_need_no_declaration(&cluster);
    an_empty_result_says_where_the_facts_are(&cluster);
    the_shell_loads_lists_and_explains(&cluster);
    the_prompt_continues_statements_and_completes_names(&cluster);
}

/// Facts in two named graphs. Its `schema:` is not the common one.
const ZOO: &str = "@prefix zoo: <http://zoo.example/> . @prefix schema: <https://schema.org/> .
    zoo:cats { zoo:tom a schema:Cat ; zoo:chases zoo:jerry } zoo:mice { zoo:jerry zoo:chases zoo:cheese }";

fn prefixes_of_loaded_files_need_no_declaration(cluster: &Cluster) {
    let query = |text: &str, options: &[&str]| {
        cluster.beam(&[&["query", "--union-default-graph", text], options].concat())
    };
    assert_eq!(succeeds(&query("SELECT ?s { ?s a schema:Cat }", &[])), "?s\nzoo:tom\n");
    assert_eq!(
        succeeds(&query("SELECT ?s { ?s a schema:Cat }", &["--format", "tsv"])),
        "?s\n<http://zoo.example/tom>\n"
    );
    let own = "PREFIX zoo: <https://schema.org/> SELECT * { ?s a zoo:Cat, ?class }";
    assert!(succeeds(&query(own, &[])).ends_with("<http://zoo.example/tom>  zoo:Cat\n"));
    let turtle = succeeds(&query("DESCRIBE zoo:jerry", &[]));
    assert!(
        turtle.contains("zoo: <http://zoo.example/>") && turtle.contains("zoo:chases zoo:cheese"),
        "{turtle}"
    );
    fails(&query("ASK { zoo:tom zoo:chases }", &[]), 1, &["line 1, column 26: "]);
    fails(&query("ASK { example:tom ?p ?o }", &[]), 1, &["the prefix `example:` is not declared"]);

    let json = |text| {
        serde_json::from_str::<serde_json::Value>(&succeeds(&query(text, &["--output", "json"])))
            .unwrap()
    };
    assert_eq!(json("ASK { zoo:tom zoo:chases+ zoo:cheese }")["boolean"], true);
    assert!(
        json("DESCRIBE zoo:jerry").to_string().contains(r#""@id":"http://zoo.example/cheese""#)
    );
}

fn an_empty_result_says_where_the_facts_are(cluster: &Cluster) {
    let stderr = |arguments: &[&str]| {
        let output = cluster.beam(arguments);
        assert!(!succeeds(&output).contains("default graph"), "a hint is no data");
        String::from_utf8(output.stderr).unwrap()
    };
    let hint =
        "The default graph is empty, but 3 facts are in 2 named graphs: zoo:cats, zoo:mice\n";
    for query in [
        "SELECT * { ?s ?p ?o }",
        "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }",
        "ASK { ?s ?p ?o }",
        "CONSTRUCT WHERE { ?s ?p ?o }",
        "DESCRIBE zoo:tom",
    ] {
        let said = stderr(&["query", query]);
        assert!(said.contains(hint) && said.contains("--union-default-graph"), "{query}: {said}");
    }
    assert_eq!(stderr(&["query", "ASK { GRAPH ?g { zoo:dog ?p ?o } }"]), "");
    assert_eq!(stderr(&["query", "--union-default-graph", "ASK { zoo:dog ?p ?o }"]), "");

    let relation = ["query", "ASK { GRAPH ?g { ?a geo:sfWithin/a ?b } }"];
    assert!(stderr(&relation).contains("beam config set spatial-relations true"));
    succeeds(&cluster.beam(&["config", "set", "spatial-relations", "true"]));
    assert_eq!(stderr(&relation), "");

    let delete = "DELETE WHERE { zoo:tom ?p ?o }";
    let said = stderr(&["update", delete]);
    assert!(said.contains(hint) && said.contains("To delete from a named graph"), "{said}");
    let under_union = cluster.beam(&["update", "--union-default-graph", delete]);
    fails(&under_union, 1, &["<http://zoo.example/cats>", "Nothing was changed"]);
    let flee =
        "INSERT { GRAPH zoo:mice { ?b zoo:flees ?a } } WHERE { ?a a schema:Cat ; zoo:chases ?b }";
    assert!(stderr(&["update", flee]).contains(hint));
    assert!(
        succeeds(&cluster.beam(&["update", "--union-default-graph=true", flee]))
            .contains("1 fact inserted")
    );

    succeeds(&cluster.beam(&["config", "set", "union-default-graph", "true"]));
    assert_eq!(succeeds(&cluster.beam(&["query", "ASK { ?s ?p ?o }"])), "true\n");
    assert_eq!(
        succeeds(&cluster.beam(&["query", "--union-default-graph=false", "ASK { ?s ?p ?o }"])),
        "false\n"
    );
}

fn the_shell_loads_lists_and_explains(cluster: &Cluster) {
    cluster.file(
        "my farm.ttl",
        "@prefix farm: <http://farm.example/> . farm:rex farm:guards farm:hens .",
    );
    let script = ".load 'my farm.ttl' --graph http://farm.example/dogs\n.graphs\n.union\nSELECT \
                  ?o { farm:rex ?p ?o }";
    let graphs = "?graph         ?facts\ndefault graph  0\nfarm:dogs      1\nzoo:cats       \
                  2\nzoo:mice       2\n";
    let rest = "union is on, by the setting of the database\n?o\nfarm:hens\n";
    assert_eq!(succeeds(&run_shell(cluster, script, &[])), format!("{graphs}{rest}"));

    let output = run_shell(
        cluster,
        "ASK { ?s farm:guards ?o }\n.explain\n.analyze ASK {\n?s zoo:flees ?o }",
        &["--union-default-graph=false"],
    );
    fails(
        &output,
        0,
        &[
            "false\n",
            ".union on",
            "ESTIMATE  OPERATOR",
            "?s farm:guards ?o",
            "ROWS",
            "?s zoo:flees ?o",
        ],
    );
    fails(&run_shell(cluster, ".explain ASK { zoo:tom }", &[]), 1, &["line 1, column 24: "]);
    fails(&run_shell(cluster, ".explain", &[]), 1, &["there is no query yet"]);
    fails(&run_shell(cluster, ".load nowhere.ttl", &[]), 1, &["nowhere.ttl", "No such file"]);
}

/// All keys arrive at once, as they do when text is pasted.
fn the_prompt_continues_statements_and_completes_names(cluster: &Cluster) {
    let version = Command::new("script").arg("--version").output();
    if !version.is_ok_and(|version| text(&version).contains("util-linux")) {
        return beam_testbed::skip("the shell in a terminal", "it needs `script` of util-linux");
    }
    let mut command = cluster
        .home
        .script(r#"BEAM="$0" TERM=xterm exec timeout 60 script -qec '"$BEAM" shell' /dev/null"#);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut screen = BufReader::new(child.stdout.take().unwrap());
    screen.skip_until(b'>').unwrap();
    let keys = "SELECT ?o {\r  zoo:to\ta schema:C\t;\r  zoo:ch\t?o };\r.quit\r";
    child.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    let screen = std::io::read_to_string(screen).unwrap();
    assert!(child.wait().unwrap().success(), "{screen}");
    assert!(screen.contains(" ...> ") && screen.contains("zoo:jerry\r\n1 row"), "{screen}");
}

fn run_shell(cluster: &Cluster, script: &str, options: &[&str]) -> Output {
    let mut command = cluster.home.command(&["shell"]);
    command.args(options).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

#[test]
fn queries_are_explained_limited_listed_and_cancelled() {
    let cluster = Cluster::start();
    let facts: String = (0..100).map(|i| format!("<urn:{i}> rdf:value {i} . ")).collect();
    succeeds(&cluster.beam(&["update", &format!("INSERT DATA {{ {facts} }}")]));
    let json = |arguments: &[&str]| {
        serde_json::from_str::<serde_json::Value>(&succeeds(&cluster.beam(arguments))).unwrap()
    };
    let query = "SELECT * { ?s rdf:value ?n FILTER(?n < 7) }";
    assert!(succeeds(&cluster.beam(&["query", "--explain", query])).contains("?s rdf:value ?n"));
    let spaced = "ASK { ?s ?p ?o FILTER(CONTAINS(?o, 'a   b')) }";
    assert!(succeeds(&cluster.beam(&["query", "--explain", spaced])).contains("a   b"));
    assert_eq!(json(&["query", "--analyze", "--format", "json", query])["plan"]["rows"], 7);

    let endless = |aggregate| {
        format!(
            "SELECT ({aggregate} AS ?x) {{ ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h . ?i ?p ?j . \
             ?k ?p ?l }}"
        )
    };
    // Matches that are only counted would be multiplied at once.
    let sum = "SUM(?b + ?d + ?f + ?h + ?j + ?l)";
    let listed = || json(&["status", "--queries", "--output", "json"])["queries"][0].take();
    let running = || {
        let mut command = cluster.home.command(&["query", &endless(sum)]);
        let mut process = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut listed =
            std::iter::repeat_with(listed).take_while(|_| process.try_wait().unwrap().is_none());
        let found = listed
            .find(|query| query["state"] == "running" && query["query"] == endless(sum))
            .unwrap();
        (process, found)
    };
    // However a command ends, nothing of it goes on: a slow query is sent to several api nodes.
    fails(
        &cluster.beam(&["query", "--memory-mib", "1", &endless("GROUP_CONCAT(?a)")]),
        1,
        &["more than 1 MiB"],
    );
    assert_ne!(listed()["state"], "running");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let rows =
        ["query", "--format", "tsv", "SELECT * { ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h }"];
    let unread = cluster.home.command(&rows).stdout(writer).output().unwrap();
    assert_eq!((unread.status.code(), text(&unread)), (Some(141), String::new()));
    assert_ne!(listed()["state"], "running");

    let (process, _) = running();
    assert!(
        Command::new("kill").args(["-INT", &process.id().to_string()]).status().unwrap().success()
    );
    let interrupted = process.wait_with_output().unwrap();
    assert_eq!((interrupted.status.signal(), text(&interrupted)), (Some(2), String::new()));
    assert_ne!(listed()["state"], "running");

    let (process, found) = running();
    let cancel = ["cancel", found["id"].as_str().unwrap()];
    succeeds(&cluster.beam(&cancel));
    fails(&process.wait_with_output().unwrap(), 1, &["cancelled"]);
    assert_ne!(listed()["state"], "running");
    fails(&cluster.beam(&cancel), 1, &["no query", "beam status --queries"]);
}

#[test]
fn queries_can_be_read_from_stdin_and_files() {
    let home = Home::empty(BEAM).unwrap();
    let mut child = home
        .command(&["query", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"ASK {}").unwrap();
    let output = child.wait_with_output().unwrap();
    fails(&output, 1, &["topology.toml", "--topology"]);
    let output = home.run(&["query", "@missing.rq"]);
    fails(&output, 1, &["missing.rq"]);
    std::fs::write(home.path().join("all.rq"), "ASK {}").unwrap();
    let output = home.run(&["query", "all.rq"]);
    fails(&output, 1, &["is the name of a file", "@all.rq"]);
}

/// The shell reads a pipe without a prompt, keeps prefixes, and ends at the first error.
#[test]
fn the_shell_reads_statements_from_a_pipe() {
    let cluster = Cluster::start();
    let shell = |script: &str, options: &[&str]| run_shell(&cluster, script, options);
    let script = "\u{feff}PREFIX ex: <urn:example:>\r\n\r\nINSERT DATA { ex:a ex:p 1 } \
                  ;\r\nINSERT DATA {\n  ex:b ex:p 2 ;\n\n  ex:q 3\n};\n.format tsv\nSELECT ?o { \
                  ?s ex:p ?o }\nORDER BY ?o\n\nCONSTRUCT WHERE { ex:a ex:p ?o }";
    let output = shell(script, &[]);
    let printed = succeeds(&output);
    let lines: Vec<&str> = printed.lines().collect();
    assert!(lines[..2].iter().all(|line| line.starts_with("committed at version")), "{printed}");
    assert_eq!(lines[2..5], ["?o", "1", "2"]);
    assert!(lines[5..].join(" ").contains("ex:a ex:p 1"), "{printed}");

    let broken = "ASK {};\nSELECT nonsense;\nASK { <urn:none> ?p ?o }";
    let output = shell(broken, &[]);
    fails(&output, 1, &["statement in line 2", "line 1, column 8"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "true\n");
    let output = shell(broken, &["--keep-going"]);
    fails(&output, 1, &["line 2", "a statement failed"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "true\nfalse\n");
    fails(&shell(".nonsense", &[]), 1, &["nonsense", ".help"]);
    assert_eq!(succeeds(&shell("ASK {}\n.quit\nnonsense", &[])), "true\n");
}
