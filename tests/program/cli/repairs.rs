//! Processes whose files are damaged, and `beam repairs`.

use crate::cli::BEAM;
use beam_testbed::output::{fails, succeeds};
use beam_testbed::{Processes, TopologyBuilder, eventually, name};
use beam_wire::Role;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use tokio::runtime::Runtime;

/// The victim, a node that has all roles.
const VICTIM: &str = "ie-1";

/// Three datacenters of two processes each.
struct Site {
    processes: Processes,
    _dns_runtime: Runtime,
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    Flipped,
    Halved,
    Emptied,
}

impl Site {
    fn start() -> Site {
        let mut builder = TopologyBuilder::new(&["va", "or", "ie"]);
        for datacenter in ["va", "or", "ie"] {
            builder = builder.node(
                &format!("{datacenter}-1"),
                datacenter,
                &[Role::Log, Role::View, Role::Api],
            );
            builder = builder.node(&format!("{datacenter}-2"), datacenter, &[Role::View]);
        }
        let builder = builder.with(|topology| {
            topology.verdicts.slots_log2 = 12;
            topology.view.checkpoint = Some(8);
        });
        let topology = builder.build_on_loopback().unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let mut processes = runtime.block_on(Processes::prepare(BEAM, topology.clone())).unwrap();
        topology.nodes.iter().for_each(|node| processes.run(&node.name).unwrap());

        let mut site = Site { processes, _dns_runtime: runtime };
        site.until_healthy("at first");
        (0..10).for_each(|number| site.write(number));
        site
    }

    fn beam(&self, line: &str) -> Output {
        self.processes.home.run(&Vec::from_iter(line.split(' ')))
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_slice(&self.beam(&format!("{line} --output json")).stdout)
            .unwrap_or_default()
    }

    fn write(&self, number: usize) {
        succeeds(
            &self
                .processes
                .home
                .run(&["update", &format!("INSERT DATA {{ <urn:s{number}> <urn:p> {number} }}")]),
        );
    }

    fn until_healthy(&mut self, when: &str) {
        let findings = || self.json("status")["findings"].clone();
        let are_none = |findings: &Value| findings.as_array().is_some_and(Vec::is_empty);
        if let Err(error) = eventually(format!("it is healthy {when}"))
            .every_ms(300)
            .sees_blocking(findings, are_none)
        {
            panic!("{error}\n{}", self.processes.describe());
        }
    }

    fn data(&self) -> PathBuf {
        self.processes.home.data_of(VICTIM)
    }

    /// Kills the node, damages a file of its directory, and starts it.
    fn damage(&mut self, choose: impl FnOnce(&Path) -> Option<PathBuf>, damage: Damage) {
        self.processes.kill(&name(VICTIM)).unwrap();
        if let Some(file) = choose(&self.data()) {
            let mut bytes = fs::read(&file).unwrap();
            let half = bytes.len() / 2;
            match damage {
                Damage::Flipped => [0, half / 2, half].into_iter().for_each(|at| bytes[at] ^= 4),
                Damage::Halved => bytes.truncate(half),
                Damage::Emptied => bytes.clear(),
            }
            fs::write(file, bytes).unwrap();
        }
        self.processes.run(&name(VICTIM)).unwrap();
    }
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
    let mut site = Site::start();
    assert_eq!(succeeds(&site.beam("repairs list")), "no automatic repair was needed\n");
    fails(&site.beam("repairs pause 31d"), 2, &["at most 30 days"]);
    assert!(succeeds(&site.beam("repairs pause 1h")).contains("paused until"));

    site.damage(|data| Some(data.join("log/meta")), Damage::Halved);
    let output = || site.processes.process(&name(VICTIM)).unwrap().output();
    let waits = |output: &String| {
        output.contains("keeps its damaged log for now: automatic repairs are paused")
    };
    eventually("the node waits").sees_blocking(output, waits).unwrap();
    let status = site.json("status");
    assert!(
        status["repairs"]["paused_until"].is_string() && status["health"] == "degraded",
        "{status}"
    );

    succeeds(&site.beam("repairs resume"));
    site.until_healthy("after the pause");
    let record = site.json("repairs list")["records"][0].clone();
    assert_eq!([&record["action"], &record["node"]], ["rebuild_log", VICTIM], "{record}");
    let status = succeeds(&site.beam("status"));
    assert!(status.contains("rebuild the log of ie-1: its log is damaged: meta"), "{status}");
    let names =
        fs::read_dir(site.data().join("log")).unwrap().map(|entry| entry.unwrap().file_name());
    assert!(names.into_iter().any(|file| file.to_string_lossy().starts_with("aside-rebuilt-")));
}

#[test]
#[ignore = ".ci/long large"]
fn a_node_returns_by_itself_whichever_file_is_damaged() {
    let mut site = Site::start();
    let has_segment =
        |kinds: &BTreeMap<String, PathBuf>| kinds.keys().any(|kind| kind.ends_with("manifest"));
    let kinds = eventually("the view has saved")
        .sees_blocking(|| kinds_of_files(&site.data()), has_segment)
        .unwrap();

    let mut written = 10;
    for kind in kinds.keys() {
        for damage in [Damage::Flipped, Damage::Halved, Damage::Emptied] {
            // So the node does not reach its limit of repairs.
            succeeds(&site.beam("repairs resume"));
            site.damage(|data| kinds_of_files(data).remove(kind), damage);
            site.write(written);
            written += 1;
            site.until_healthy(&format!("after {kind} was {damage:?}"));
        }
    }
    assert_eq!(site.json("verify --scan")["facts"], written);
}
