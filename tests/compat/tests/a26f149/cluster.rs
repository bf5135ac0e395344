//! A directory with a topology, the cluster that runs in it, and the documented commands that are typed there.

use crate::inside;
use beam_node::local::ports::free_address;
use std::cell::Cell;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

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

    fn has(&self, block: &str) -> bool {
        let name = block.split('"').nth(1).unwrap_or_default();
        if name.starts_with("log") {
            return self.logs.contains(&name);
        }
        let datacenters = if name.starts_with("view") { self.views } else { self.apis };
        name.split('-').nth(1).is_some_and(|datacenter| datacenters.contains(&datacenter))
    }

    /// The topology with these nodes, on ports that are free now.
    fn topology(&self) -> String {
        let mut blocks = TOPOLOGY.split("[[node]]");
        let mut text = blocks.next().unwrap().to_owned();
        for block in blocks.filter(|block| self.has(block)) {
            text += &format!("[[node]]{block}");
        }
        for datacenter in if self.spare_logs { &["va", "or"][..] } else { &[] } {
            text += &format!(
                "\n[[node]]\nname = \"log-{datacenter}-2\"\ndatacenter = \"{datacenter}\"\nroles = [\"log\"]\n\
                 address = \"127.0.0.1:0\"\n"
            );
        }
        let mut lines = Vec::new();
        for line in text.lines() {
            lines.push(match line.split_once("127.0.0.1:") {
                Some((before, after)) => {
                    let port = free_address().unwrap().port();
                    format!("{before}127.0.0.1:{port}{}", after.trim_start_matches(|c: char| c.is_ascii_digit()))
                }
                None => line.to_owned(),
            });
        }
        lines.join("\n")
    }
}

/// The directory in which commands are typed.
pub struct Home {
    directory: tempfile::TempDir,
}

impl Home {
    pub fn new(nodes: Nodes) -> Home {
        let home = Home { directory: tempfile::tempdir().unwrap() };
        home.set_nodes(nodes);
        home
    }

    pub fn set_nodes(&self, nodes: Nodes) {
        std::fs::write(self.path().join("topology.toml"), nodes.topology()).unwrap();
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Where `beam dev` keeps the data of a node.
    pub fn data_of(&self, node: &str) -> PathBuf {
        self.path().join("beam-data/nodes").join(node)
    }

    /// Waits until a view has folded facts into a segment.
    pub fn wait_for_segments(&self, node: &str) {
        let is_segment = |file: std::fs::DirEntry| file.path().extension().is_some_and(|kind| kind == "segment");
        let has_folded = |_| {
            std::thread::sleep(Duration::from_millis(100));
            std::fs::read_dir(self.data_of(node).join("view/segments")).unwrap().flatten().any(is_segment)
        };
        assert!((0..1200).any(has_folded), "{node} has no segment");
    }

    /// Waits until every range has replicas that agree.
    pub fn wait_for_replicas(&self) {
        wait("the replicas do not agree", || self.beam(&["verify"]).output().unwrap());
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
        std::fs::rename(inside(self.path(), "/var/lib/beam").join(part), self.data_of(node).join(part)).unwrap();
    }

    /// A command that is typed in this directory.
    pub fn beam(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_beam-today"));
        command.args(arguments).current_dir(self.path()).stdin(Stdio::null());
        for variable in ["BEAM_TOPOLOGY", "BEAM_CERTS", "BEAM_CLIENT", "BEAM_DATACENTER"] {
            command.env_remove(variable);
        }
        command
    }

    /// Runs a command that must succeed. Returns its stdout.
    pub fn succeeds(&self, arguments: &[&str]) -> String {
        let output = self.beam(arguments).output().unwrap();
        assert!(output.status.success(), "beam {}: {}", arguments.join(" "), text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs `beam dev`, and waits until it answers queries.
    pub fn start(&self) -> Cluster {
        let cluster = self.start_without_quorum();
        wait("the cluster answers no query", || self.beam(&["query", "ASK {}", "--timeout", "5"]).output().unwrap());
        wait("some ranges are not served", || self.beam(&["status"]).output().unwrap());
        cluster
    }

    /// Runs `beam dev`, and waits until all nodes run.
    pub fn start_without_quorum(&self) -> Cluster {
        start(self.beam(&["dev"]), "Ctrl-C stops it")
    }

    /// Runs the documented commands of a stage, and compares their exit codes.
    pub fn run_documented(&self, stage: &str) {
        let token = Cell::new(None);
        let lines = COMMANDS.lines().skip_while(|line| line.strip_prefix("@ ") != Some(stage)).skip(1);
        let lines =
            lines.take_while(|line| !line.starts_with('@')).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut count = 0;
        for line in lines {
            count += 1;
            let (expected, command) = line.split_once(" beam ").expect("EXIT beam ARGUMENTS");
            let words: Vec<String> = words(command).into_iter().map(|word| self.localized(word, token.get())).collect();
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            if expected == "runs" {
                start(self.beam(&words), "listens on").stop();
                continue;
            }
            let run = || self.beam(&words).output().unwrap();
            // A survivor that has heard a leader within ten seconds may still be wrong about the majority.
            let output = if stage == "a lost majority" { wait(command, run) } else { run() };
            assert_eq!(output.status.code(), expected.parse().ok(), "beam {command}: {}", text(&output));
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

pub fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Repeats a command until it succeeds.
fn wait(what: &str, run: impl Fn() -> Output) -> Output {
    #[allow(clippy::disallowed_methods, reason = "this test runs processes, in real time")]
    let began = Instant::now();
    loop {
        let output = run();
        if output.status.success() {
            return output;
        }
        assert!(began.elapsed() < Duration::from_secs(90), "{what}: {}", text(&output));
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// A process that runs until it is stopped.
pub struct Cluster(Child);

/// Starts a process, and waits until it says that it is ready.
fn start(mut command: Command, ready: &str) -> Cluster {
    let mut process = command.stderr(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(process.stderr.take().unwrap()).lines();
    let cluster = Cluster(process);
    let mut before = String::new();
    loop {
        let line = lines.next().unwrap_or_else(|| panic!("it has ended: {before}")).unwrap();
        if line.contains(ready) {
            break;
        }
        before += &format!("{line}\n");
    }
    // A full pipe would stop it.
    #[allow(clippy::disallowed_methods, reason = "this test runs processes, in real time")]
    std::thread::spawn(move || lines.for_each(drop));
    cluster
}

impl Cluster {
    /// Stops it with SIGTERM, as an operator does.
    pub fn stop(mut self) {
        let id = rustix::process::Pid::from_child(&self.0);
        rustix::process::kill_process(id, rustix::process::Signal::TERM).unwrap();
        let status = self.0.wait().unwrap();
        assert!(status.success(), "it ended with {status}");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // After `stop` there is nothing left to do.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
