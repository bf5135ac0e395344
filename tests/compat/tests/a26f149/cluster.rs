//! A directory with a topology, the cluster that runs in it, and the documented commands that are
//! typed there.

use crate::inside;
use beam_testbed::output::{succeeds, text};
use beam_testbed::{Process, TopologyBuilder, eventually};
use beam_wire::Role;
use beam_wire::topology::{Node, Topology};
use std::cell::Cell;
use std::ops::Deref;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

const COMMANDS: &str = include_str!("../../a26f149/commands.txt");
const TOPOLOGY: &str = include_str!("../../a26f149/topology.toml");

/// Which nodes of that commit's topology there are.
#[derive(Clone, Copy)]
pub struct Nodes {
    pub logs: &'static [&'static str],
    /// The datacenters with views.
    pub views: &'static [&'static str],
    /// The datacenters with an api node.
    pub apis: &'static [&'static str],
    /// Two more log nodes, `log-va-2` and `log-or-2`, which are no members yet.
    pub spare_logs: bool,
}

impl Nodes {
    pub fn all() -> Nodes {
        let all = &["va", "or", "ie"];
        Nodes { logs: &["log-va", "log-or", "log-ie"], views: all, apis: all, spare_logs: false }
    }

    /// Log nodes, and all others in the first datacenter only.
    pub fn with_logs(logs: &'static [&'static str]) -> Nodes {
        Nodes { logs, views: &["va"], apis: &["va"], spare_logs: false }
    }

    fn has(&self, node: &Node) -> bool {
        if node.has_role(Role::Log) {
            return self.logs.contains(&node.name.as_str());
        }
        let datacenters = if node.has_role(Role::View) { self.views } else { self.apis };
        datacenters.contains(&node.datacenter.as_str())
    }

    /// The topology with these nodes, on ports that are free now.
    fn topology(&self) -> Topology {
        let released = TopologyBuilder::from(Topology::parse(TOPOLOGY, "topology.toml").unwrap());
        let mut builder = released.with(|topology| topology.nodes.retain(|node| self.has(node)));
        if self.spare_logs {
            builder =
                builder.node("log-va-2", "va", &[Role::Log]).node("log-or-2", "or", &[Role::Log]);
        }
        builder.build_on_loopback().unwrap()
    }
}

/// The directory in which commands are typed.
pub struct Home(beam_testbed::Home);

impl Deref for Home {
    type Target = beam_testbed::Home;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Home {
    pub fn new(nodes: Nodes) -> Home {
        Home(beam_testbed::Home::new(env!("CARGO_BIN_EXE_beam-today"), &nodes.topology()).unwrap())
    }

    /// With the nodes of another topology, on ports that are free now.
    pub fn of_topology(file: &Path) -> Home {
        let topology =
            Topology::parse(&std::fs::read_to_string(file).unwrap(), "topology.toml").unwrap();
        let topology = TopologyBuilder::from(topology).build_on_loopback().unwrap();
        Home(beam_testbed::Home::new(env!("CARGO_BIN_EXE_beam-today"), &topology).unwrap())
    }

    pub fn set_nodes(&self, nodes: Nodes) {
        self.set_topology(&nodes.topology()).unwrap();
    }

    /// Waits until a view has converted the data of an earlier layout.
    pub fn wait_until_converted(&self, node: &str) {
        let (view, within) = (self.data_of(node).join("view"), Duration::from_secs(120));
        let found = || ["segments/manifest", "facts"].map(|name| view.join(name).exists());
        eventually(format!("{node} is converted"))
            .within(within)
            .sees_blocking(found, |found| *found == [true, false])
            .unwrap();
    }

    /// Makes /var/lib/beam the data of a node.
    pub fn link_data(&self, node: &str) {
        let link = inside(self.path(), "/var/lib/beam");
        std::fs::create_dir_all(link.parent().unwrap()).unwrap();
        symlink(self.data_of(node), link).unwrap();
    }

    /// Gives a node its part of what was restored to /var/lib/beam.
    pub fn take_data(&self, node: &str) {
        let part = if node.starts_with("log") { "log" } else { "view" };
        std::fs::create_dir_all(self.data_of(node)).unwrap();
        std::fs::rename(
            inside(self.path(), "/var/lib/beam").join(part),
            self.data_of(node).join(part),
        )
        .unwrap();
    }

    /// Runs a command that must succeed. Returns its stdout.
    #[track_caller]
    pub fn succeeds(&self, arguments: &[&str]) -> String {
        succeeds(&self.run(arguments))
    }

    /// Runs `beam dev`, and waits until it answers queries and serves all ranges.
    pub fn start(&self) -> Process {
        let cluster = self.dev().unwrap();
        self.run_until_success(&["query", "ASK {}", "--timeout", "5"]).unwrap();
        self.run_until_success(&["status"]).unwrap();
        cluster
    }

    /// Runs the documented commands of a stage, and compares their exit codes.
    pub fn run_documented(&self, stage: &str) {
        let token = Cell::new(None);
        let lines =
            COMMANDS.lines().skip_while(|line| line.strip_prefix("@ ") != Some(stage)).skip(1);
        let lines = lines
            .take_while(|line| !line.starts_with('@'))
            .filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut count = 0;
        for line in lines {
            count += 1;
            let (expected, command) = line.split_once(" beam ").expect("EXIT beam ARGUMENTS");
            let words: Vec<String> =
                words(command).into_iter().map(|word| self.localized(word, token.get())).collect();
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            if expected == "runs" {
                let mut process = Process::spawn(&mut self.command(&words)).unwrap();
                process.wait_until("it listens", |output| output.contains("listens on")).unwrap();
                process.stop().unwrap();
                continue;
            }
            // A survivor that has heard a leader within ten seconds may still be wrong about the
            // majority.
            let output = if stage == "a lost majority" {
                self.run_until_success(&words).unwrap()
            } else {
                self.run(&words)
            };
            assert_eq!(
                output.status.code(),
                expected.parse().ok(),
                "beam {command}: {}",
                text(&output)
            );
            let printed = text(&output);
            let after = printed.split("--apply ").nth(1).and_then(|rest| rest.get(..16));
            if let Some(printed) = after.and_then(|token| u64::from_str_radix(token, 16).ok()) {
                token.set(Some(printed));
            }
        }
        assert!(count > 0, "commands.txt has no stage {stage:?}");
    }

    /// A word of a documented command, with directories and token of this test.
    fn localized(&self, word: String, token: Option<u64>) -> String {
        match (word.as_str(), token) {
            ("0123456789abcdef", Some(token)) => format!("{token:016x}"),
            (path, _) if path.starts_with("/var/lib/beam") || path.starts_with("/backup") => {
                let path = inside(self.path(), path);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                path.to_str().unwrap().to_owned()
            }
            _ => word,
        }
    }
}

/// Splits a command line as a shell does, with single quotes only.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (number, part) in line.split('\'').enumerate() {
        match number % 2 {
            0 => words.extend(part.split_whitespace().map(str::to_owned)),
            _ => words.push(part.to_owned()),
        }
    }
    words
}
