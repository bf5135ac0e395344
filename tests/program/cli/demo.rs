//! The demo.

use crate::processes::{Home, await_exit, await_log, succeeds};
use beam_testbed::Process;
use rustix::process::Signal;
use std::path::PathBuf;

/// A folder for commands, whose `tmp` is their temporary directory.
fn home() -> Home {
    let home = Home::empty();
    std::fs::create_dir(home.path("tmp")).unwrap();
    home
}

fn start(home: &Home, arguments: &str) -> Process {
    let mut command =
        home.shell(&format!("exec beam demo --wan none --output json {arguments} > report.json"));
    Process::spawn(command.env("TMPDIR", home.path("tmp"))).unwrap()
}

fn temporary(home: &Home) -> Vec<PathBuf> {
    std::fs::read_dir(home.path("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn the_demo_shows_its_answer_and_leaves_only_the_data_of_the_file() {
    let home = home();
    let file = "@prefix zoo: <http://zoo.example/> . zoo:tom zoo:chases zoo:jerry . zoo:cats { \
                zoo:tom zoo:age 3 }";
    home.write("zoo.trig", file);
    let mut demo = start(&home, "zoo.trig --keep --no-http");
    for step in ["Lose a whole datacenter", "Bring it back", "Ctrl-C stops it"] {
        await_log(&mut demo, step);
    }
    let tour = demo.output();
    assert!(
        tour.contains("say about zoo:tom?") && tour.contains("zoo:age 3, zoo:chases zoo:jerry\n"),
        "{tour}"
    );

    let topology = temporary(&home)[0].join("topology.toml");
    let topology = topology.to_str().unwrap();
    assert!(tour.contains(topology), "{tour}");
    let all = "SELECT ?p { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } } ORDER BY ?p";
    assert_eq!(
        succeeds(&home.run(&["query", "--topology", topology, all])),
        "?p\nzoo:age\nzoo:chases\n"
    );
    home.run_until_success(&["status", "--topology", topology]);

    demo.stop().unwrap();
    assert_eq!(temporary(&home), [""; 0].map(PathBuf::from));
    let report = home.read("report.json");
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    let keys = "version wan facts_loaded load_seconds datacenter_lost writes_acked writes_lost \
                writes_failed write_gap_ms queries_ok queries_failed hedges requests seconds";
    assert!(keys.split(' ').all(|key| report.get(key).is_some()), "{report}");
    assert_eq!(
        (report["facts_loaded"].as_u64(), report["writes_lost"].as_u64()),
        (Some(2), Some(0))
    );
    assert!(report["writes_acked"].as_u64() > Some(0), "{report}");
}

#[test]
fn an_interrupted_demo_leaves_no_files() {
    let home = home();
    let mut demo = start(&home, "");
    await_log(&mut demo, "nodes start");
    demo.signal(Signal::INT).unwrap();
    assert_eq!(await_exit(&mut demo).code(), Some(130), "{demo}");
    assert_eq!(temporary(&home), [""; 0].map(PathBuf::from));
}

#[test]
fn three_disasters_lose_nothing() {
    let output = home().run("demo --disasters --wan none --json");
    let report: serde_json::Value = serde_json::from_str(&succeeds(&output)).unwrap();
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(
        !warnings.contains("no base that the log continues"),
        "each view restores itself: {warnings}"
    );
    let disasters = report["disasters"].as_array().unwrap().iter();
    let found: Vec<_> = disasters
        .map(|disaster| (disaster["what"].as_str(), disaster["facts_lost"].as_u64()))
        .collect();
    assert_eq!(
        found,
        ["a datacenter is lost", "DROP ALL", "all datacenters are lost"]
            .map(|what| (Some(what), Some(0)))
    );
}

#[test]
fn a_spare_replaces_a_voter() {
    let output = home().run("demo --spare --wan none");
    let tour = succeeds(&output);
    let words = [
        "replace voter log-va by spare spare-va",
        "The voters are log-ie, log-or, spare-va. The spare is log-va.",
    ];
    assert!(words.iter().all(|words| tour.contains(words)), "{tour}");
}

#[test]
fn reads_are_timed_before_and_after_they_become_local() {
    let output = home().run("demo --reads --wan none --json");
    let report: serde_json::Value = serde_json::from_str(&succeeds(&output)).unwrap();

    let calls = report["calls"].as_array().unwrap();
    let pages = calls
        .iter()
        .filter(|call| call["what"] == "a page at latest" && call["milliseconds"]["ie"].is_u64());
    assert_eq!(Vec::from_iter(pages.map(|page| &page["local_reads"])), [false, true], "{report}");
}
