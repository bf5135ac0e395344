//! The shell in a terminal, and queries that end early. The scripts `queries` and `shell` have the
//! other cases.

use crate::processes::{Home, fails, succeeds, text};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

/// All keys arrive at once, as they do when text is pasted.
#[test]
fn the_prompt_continues_statements_and_completes_names() {
    let version = Command::new("script").arg("--version").output();
    if !version.is_ok_and(|version| text(&version).contains("util-linux")) {
        return beam_testbed::skip("the shell in a terminal", "it needs `script` of util-linux");
    }
    let home = Home::empty();
    let zoo = "@prefix zoo: <http://zoo.example/> . @prefix schema: <https://schema.org/> .
        zoo:cats { zoo:tom a schema:Cat ; zoo:chases zoo:jerry }";
    home.write("zoo.trig", zoo);
    let _server = home.serve("zoo.trig");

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

#[test]
fn a_query_stops_on_all_nodes_however_its_command_ends() {
    let home = Home::replicated();
    let _cluster = home.dev();
    let facts: String = (0..100).map(|i| format!("<urn:{i}> rdf:value {i} . ")).collect();
    succeeds(&home.run(&["update", &format!("INSERT DATA {{ {facts} }}")]));

    let endless = |aggregate| {
        format!(
            "SELECT ({aggregate} AS ?x) {{ ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h . ?i ?p ?j . \
             ?k ?p ?l }}"
        )
    };
    // Matches that are only counted would be multiplied at once.
    let sum = "SUM(?b + ?d + ?f + ?h + ?j + ?l)";
    let listed = || home.json("status --queries")["queries"][0].take();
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
    // A slow query is sent to several api nodes.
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
