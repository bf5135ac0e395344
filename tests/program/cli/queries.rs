//! Queries and updates on the command line and in the shell.

use crate::processes::{Home, fails, says, succeeds, text};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output, Stdio};

/// Common prefixes are known, also in the result. Places in errors are those of the text as
/// written.
#[test]
fn people_read_and_write_short_names() {
    let home = Home::small();
    let _cluster = home.dev();
    succeeds(&home.run(&[
        "update",
        "INSERT DATA { <urn:ada> foaf:name \"Ada\"@en ; foaf:age 42 ; a foaf:Person }",
    ]));
    let table = succeeds(&home.run(&["query", "SELECT ?p ?o { <urn:ada> ?p ?o } ORDER BY ?p"]));
    assert_eq!(table, "?p         ?o\nrdf:type   foaf:Person\nfoaf:age   42\nfoaf:name  Ada@en\n");
    let tsv =
        succeeds(&home.run(&["query", "SELECT ?o { <urn:ada> foaf:name ?o }", "--format", "tsv"]));
    assert_eq!(tsv, "?o\n\"Ada\"@en\n", "other formats are for programs");
    let output = home.run(&["query", "SELECT ?o { <urn:ada> foaf:name ?o ; ex:age ?a }"]);
    fails(&output, 1, &["beam: line 1, column 38: the prefix `ex:` is not declared"]);
    home.write("windows.rq", "\u{FEFF}ASK {\r\n\u{A0} <urn:ada> a foaf:Person }\r\n");
    assert_eq!(succeeds(&home.run("query @windows.rq")), "true\n");

    succeeds(&home.run(&["update", "CLEAR DEFAULT"]));
    home.write("my zoo.trig", ZOO);
    succeeds(&home.run(&["load", "my zoo.trig"]));
    prefixes_of_loaded_files_need_no_declaration(&home);
    an_empty_result_says_where_the_facts_are(&home);
    the_shell_loads_lists_and_explains(&home);
    the_prompt_continues_statements_and_completes_names(&home);
}

/// Facts in two named graphs. Its `schema:` is not the common one.
const ZOO: &str = "@prefix zoo: <http://zoo.example/> . @prefix schema: <https://schema.org/> .
    zoo:cats { zoo:tom a schema:Cat ; zoo:chases zoo:jerry } zoo:mice { zoo:jerry zoo:chases zoo:cheese }";

fn prefixes_of_loaded_files_need_no_declaration(home: &Home) {
    let query = |text: &str, options: &[&str]| {
        home.run(&[&["query", "--union-default-graph", text], options].concat())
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

fn an_empty_result_says_where_the_facts_are(home: &Home) {
    let stderr = |arguments: &[&str]| {
        let output = home.run(arguments);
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
    succeeds(&home.run("config set spatial-relations true"));
    assert_eq!(stderr(&relation), "");

    let delete = "DELETE WHERE { zoo:tom ?p ?o }";
    let said = stderr(&["update", delete]);
    assert!(said.contains(hint) && said.contains("To delete from a named graph"), "{said}");
    let under_union = home.run(&["update", "--union-default-graph", delete]);
    fails(&under_union, 1, &["<http://zoo.example/cats>", "Nothing was changed"]);
    let flee =
        "INSERT { GRAPH zoo:mice { ?b zoo:flees ?a } } WHERE { ?a a schema:Cat ; zoo:chases ?b }";
    assert!(stderr(&["update", flee]).contains(hint));
    assert!(
        succeeds(&home.run(&["update", "--union-default-graph=true", flee]))
            .contains("1 fact inserted")
    );

    succeeds(&home.run("config set union-default-graph true"));
    assert_eq!(succeeds(&home.run(&["query", "ASK { ?s ?p ?o }"])), "true\n");
    assert_eq!(
        succeeds(&home.run(&["query", "--union-default-graph=false", "ASK { ?s ?p ?o }"])),
        "false\n"
    );
}

fn the_shell_loads_lists_and_explains(home: &Home) {
    home.write(
        "my farm.ttl",
        "@prefix farm: <http://farm.example/> . farm:rex farm:guards farm:hens .",
    );
    let script = ".load 'my farm.ttl' --graph http://farm.example/dogs\n.graphs\n.union\nSELECT \
                  ?o { farm:rex ?p ?o }";
    let graphs = "?graph         ?facts\ndefault graph  0\nfarm:dogs      1\nzoo:cats       \
                  2\nzoo:mice       2\n";
    let rest = "union is on, by the setting of the database\n?o\nfarm:hens\n";
    assert_eq!(succeeds(&run_shell(home, script, &[])), format!("{graphs}{rest}"));

    let output = run_shell(
        home,
        "ASK { ?s farm:guards ?o }\n.explain\n.analyze ASK {\n?s zoo:flees ?o }",
        &["--union-default-graph=false"],
    );
    says(
        &output,
        &[
            "false\n",
            ".union on",
            "ESTIMATE  OPERATOR",
            "?s farm:guards ?o",
            "ROWS",
            "?s zoo:flees ?o",
        ],
    );
    fails(&run_shell(home, ".explain ASK { zoo:tom }", &[]), 1, &["line 1, column 24: "]);
    fails(&run_shell(home, ".explain", &[]), 1, &["there is no query yet"]);
    fails(&run_shell(home, ".load nowhere.ttl", &[]), 1, &["nowhere.ttl", "No such file"]);
}

/// All keys arrive at once, as they do when text is pasted.
fn the_prompt_continues_statements_and_completes_names(home: &Home) {
    let version = Command::new("script").arg("--version").output();
    if !version.is_ok_and(|version| text(&version).contains("util-linux")) {
        return beam_testbed::skip("the shell in a terminal", "it needs `script` of util-linux");
    }
    let mut command = home.shell("TERM=xterm exec timeout 60 script -qec 'beam shell' /dev/null");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut screen = BufReader::new(child.stdout.take().unwrap());
    screen.skip_until(b'>').unwrap();
    let keys = "SELECT ?o {\r  zoo:to\ta schema:C\t;\r  zoo:ch\t?o };\r.quit\r";
    child.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    let screen = std::io::read_to_string(screen).unwrap();
    assert!(child.wait().unwrap().success(), "{screen}");
    assert!(screen.contains(" ...> ") && screen.contains("zoo:jerry\r\n1 row"), "{screen}");
}

fn run_shell(home: &Home, script: &str, options: &[&str]) -> Output {
    let mut command = home.command("shell");
    command.args(options).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

#[test]
fn queries_are_explained_limited_listed_and_cancelled() {
    let home = Home::replicated();
    let _cluster = home.dev();
    let facts: String = (0..100).map(|i| format!("<urn:{i}> rdf:value {i} . ")).collect();
    succeeds(&home.run(&["update", &format!("INSERT DATA {{ {facts} }}")]));
    let json = |arguments: &[&str]| {
        serde_json::from_str::<serde_json::Value>(&succeeds(&home.run(arguments))).unwrap()
    };
    let query = "SELECT * { ?s rdf:value ?n FILTER(?n < 7) }";
    assert!(succeeds(&home.run(&["query", "--explain", query])).contains("?s rdf:value ?n"));
    let spaced = "ASK { ?s ?p ?o FILTER(CONTAINS(?o, 'a   b')) }";
    assert!(succeeds(&home.run(&["query", "--explain", spaced])).contains("a   b"));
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
        let mut command = home.command(&["query", &endless(sum)]);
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
        &home.run(&["query", "--memory-mib", "1", &endless("GROUP_CONCAT(?a)")]),
        1,
        &["more than 1 MiB"],
    );
    assert_ne!(listed()["state"], "running");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let rows =
        ["query", "--format", "tsv", "SELECT * { ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h }"];
    let unread = home.command(&rows).stdout(writer).output().unwrap();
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
    succeeds(&home.run(&cancel));
    fails(&process.wait_with_output().unwrap(), 1, &["cancelled"]);
    assert_ne!(listed()["state"], "running");
    fails(&home.run(&cancel), 1, &["no query", "beam status --queries"]);
}

#[test]
fn queries_can_be_read_from_stdin_and_files() {
    let home = Home::empty();
    let mut child = home
        .command("query -")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"ASK {}").unwrap();
    let output = child.wait_with_output().unwrap();
    fails(&output, 1, &["topology.toml", "--topology"]);
    let output = home.run("query @missing.rq");
    fails(&output, 1, &["missing.rq"]);
    home.write("all.rq", "ASK {}");
    let output = home.run("query all.rq");
    fails(&output, 1, &["is the name of a file", "@all.rq"]);
}

/// The shell reads a pipe without a prompt, keeps prefixes, and ends at the first error.
#[test]
fn the_shell_reads_statements_from_a_pipe() {
    let home = Home::small();
    let _cluster = home.dev();
    let shell = |script: &str, options: &[&str]| run_shell(&home, script, options);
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
