//! Processes whose files are damaged, and `beam repairs`.

use crate::processes::{Nodes, succeeds};
use beam_testbed::{TopologyBuilder, eventually};
use beam_wire::Role;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The victim, a node that has all roles.
const VICTIM: &str = "ie-1";

#[derive(Clone, Copy, Debug)]
enum Damage {
    Flipped,
    Halved,
    Emptied,
}

/// Starts three datacenters of two processes each, and writes ten facts.
fn start() -> Nodes {
    let mut builder = TopologyBuilder::new(&["va", "or", "ie"]);
    for datacenter in ["va", "or", "ie"] {
        builder = builder.node(&format!("{datacenter}-1"), datacenter, &Role::ALL);
        builder = builder.node(&format!("{datacenter}-2"), datacenter, &[Role::View]);
    }
    let builder = builder.with(|topology| {
        topology.verdicts.slots_log2 = 12;
        topology.view.checkpoint = Some(8);
    });

    let mut nodes = Nodes::start(builder, "");
    await_healthy(&mut nodes, "at first");
    (0..10).for_each(|number| insert(&nodes, number));
    nodes
}

fn insert(nodes: &Nodes, number: usize) {
    let update = format!("INSERT DATA {{ <urn:s{number}> <urn:p> {number} }}");
    succeeds(&nodes.home.run(&["update", &update]));
}

fn await_healthy(nodes: &mut Nodes, when: &str) {
    let findings = || nodes.home.status()["findings"].take();
    let are_none = |findings: &Value| findings.as_array().is_some_and(Vec::is_empty);
    let waiting = eventually(format!("it is healthy {when}")).every_ms(300);
    if let Err(error) = waiting.sees_blocking(findings, are_none) {
        panic!("{error}\n{}", nodes.processes.describe());
    }
}

fn data(nodes: &Nodes) -> PathBuf {
    nodes.processes.home.data_of(VICTIM)
}

/// Kills the victim, damages a file of its directory, and starts it.
fn restart_with(nodes: &mut Nodes, choose: impl FnOnce(&Path) -> Option<PathBuf>, damage: Damage) {
    nodes.kill(VICTIM);
    if let Some(file) = choose(&data(nodes)) {
        let mut bytes = fs::read(&file).unwrap();
        let half = bytes.len() / 2;
        match damage {
            Damage::Flipped => [0, half / 2, half].into_iter().for_each(|at| bytes[at] ^= 4),
            Damage::Halved => bytes.truncate(half),
            Damage::Emptied => bytes.clear(),
        }
        fs::write(file, bytes).unwrap();
    }
    nodes.run(VICTIM);
}

/// One file of each kind that a node reads, by its path without digits.
fn kinds_of_files(data: &Path) -> BTreeMap<String, PathBuf> {
    let (mut kinds, mut unvisited) = (BTreeMap::new(), vec![data.to_owned()]);
    while let Some(path) = unvisited.pop() {
        let kind = path.strip_prefix(data).unwrap().to_string_lossy().replace(char::is_numeric, "");
        if kind.contains("aside") || kind.contains("damaged") || kind.ends_with(".new") {
            continue;
        }
        match fs::read_dir(&path) {
            Ok(entries) => unvisited.extend(entries.flatten().map(|entry| entry.path())),
            Err(_) if path.metadata().is_ok_and(|file| file.len() > 0) => {
                drop(kinds.insert(kind, path))
            }
            Err(_) => {}
        }
    }
    kinds
}

#[test]
fn a_repair_waits_for_the_end_of_a_pause_and_is_listed() {
    let mut nodes = start();
    assert_eq!(succeeds(&nodes.home.run("repairs list")), "no automatic repair was needed\n");
    assert!(succeeds(&nodes.home.run("repairs pause 1h")).contains("paused until"));

    restart_with(&mut nodes, |data| Some(data.join("log/meta")), Damage::Halved);
    let output = || nodes.log_of(VICTIM);
    let waits = |output: &String| {
        output.contains("keeps its damaged log for now: automatic repairs are paused")
    };
    eventually("the node waits").sees_blocking(output, waits).unwrap();
    let status = nodes.home.status();
    assert!(
        status["repairs"]["paused_until"].is_string() && status["health"] == "degraded",
        "{status}"
    );

    succeeds(&nodes.home.run("repairs resume"));
    await_healthy(&mut nodes, "after the pause");
    let record = nodes.home.json("repairs list")["records"][0].clone();
    assert_eq!([&record["action"], &record["node"]], ["rebuild_log", VICTIM], "{record}");
    let status = succeeds(&nodes.home.run("status"));
    assert!(status.contains("rebuild the log of ie-1: its log is damaged: meta"), "{status}");
    let names =
        fs::read_dir(data(&nodes).join("log")).unwrap().map(|entry| entry.unwrap().file_name());
    assert!(names.into_iter().any(|file| file.to_string_lossy().starts_with("aside-rebuilt-")));
}

#[test]
#[ignore = ".ci/long large"]
fn a_node_returns_by_itself_whichever_file_is_damaged() {
    let mut nodes = start();
    let has_segment =
        |kinds: &BTreeMap<String, PathBuf>| kinds.keys().any(|kind| kind.ends_with("manifest"));
    let kinds = eventually("the view has saved")
        .sees_blocking(|| kinds_of_files(&data(&nodes)), has_segment)
        .unwrap();

    let mut written = 10;
    for kind in kinds.keys() {
        for damage in [Damage::Flipped, Damage::Halved, Damage::Emptied] {
            // So the node does not reach its limit of repairs.
            succeeds(&nodes.home.run("repairs resume"));
            restart_with(&mut nodes, |data| kinds_of_files(data).remove(kind), damage);
            insert(&nodes, written);
            written += 1;
            await_healthy(&mut nodes, &format!("after {kind} was {damage:?}"));
        }
    }
    assert_eq!(nodes.home.json("verify --scan")["facts"], written);
}
