//! The binary as users run it: a real cluster on this machine, SIGKILL, and invalid input. Every
//! failure names the cause, the place and what to do, and has its exit code.

mod databases;
mod datacenters;
mod defaults;
mod demo;
mod files;
mod growing;
mod history;
mod iris;
mod mistakes;
mod parquet;
mod published;
mod queries;
mod remote;
mod renewal;
mod repairs;
mod reports;
mod serve;
mod shapes;
mod turns;

use beam_testbed::output::{fails, succeeds, text};
use beam_testbed::{Home, Process, TopologyBuilder, eventually, to_toml};
use beam_wire::topology::Topology;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::Output;

const BEAM: &str = env!("CARGO_BIN_EXE_beam");

fn topology() -> Topology {
    TopologyBuilder::standard().build_on_loopback().unwrap()
}

fn home() -> Home {
    Home::new(BEAM, &topology()).unwrap()
}

/// `beam dev` in its directory.
struct Cluster {
    process: Process,
    home: Home,
}

impl Cluster {
    fn start() -> Cluster {
        let home = home();
        Cluster { process: serving(&home), home }
    }

    fn run(&mut self) {
        self.process = serving(&self.home);
    }

    fn kill(&mut self) {
        self.process.kill().unwrap();
    }

    fn beam(&self, arguments: &[&str]) -> Output {
        self.home.run(arguments)
    }

    fn file(&self, name: &str, content: &str) {
        std::fs::write(self.home.path().join(name), content).unwrap();
    }
}

/// Starts `beam dev`, and waits until it serves.
fn serving(home: &Home) -> Process {
    let process = home.dev().unwrap();
    home.run_until_success(&["status"]).unwrap();
    process
}

fn count(cluster: &Cluster) -> String {
    let query = "SELECT (COUNT(*) AS ?n) WHERE { ?s <urn:p> ?o }";
    let tsv = succeeds(&cluster.beam(&["query", query, "--format", "tsv"]));
    tsv.lines().nth(1).unwrap_or_default().to_owned()
}

#[test]
fn a_cluster_keeps_acknowledged_writes_and_refuses_invalid_input() {
    let mut cluster = Cluster::start();
    let facts: String = (0..500).map(|i| format!("<urn:s{i}> <urn:p> \"{i}\" .\n")).collect();
    cluster.file("facts.nt", &facts);
    succeeds(&cluster.beam(&["load", "facts.nt"]));
    assert_eq!(count(&cluster), "500");

    // An invalid line: the error has file and line, and the number of facts that were loaded
    // before. Nothing of its batch is.
    let broken: String = (0..25)
        .map(|i| {
            if i == 17 {
                "<urn:x> <urn:p> oops .\n".to_owned()
            } else {
                format!("<urn:y{i}> <urn:p> \"{i}\" .\n")
            }
        })
        .collect();
    cluster.file("broken.nt", &broken);
    let output = cluster.beam(&["load", "broken.nt", "--batch", "10"]);
    fails(&output, 1, &["broken.nt:18:", "10 facts before it were loaded, none of its own batch"]);
    assert_eq!(count(&cluster), "510");

    fails(&cluster.beam(&["load", "nowhere.nt"]), 1, &["nowhere.nt", "No such file"]);
    cluster.file("facts.txt", "");
    fails(&cluster.beam(&["load", "facts.txt"]), 1, &["facts.txt", "--format"]);
    fails(
        &cluster.beam(&["query", "SELECT nonsense"]),
        1,
        &["line 1, column 8: ", "write ?nonsense", "\n    |        ^^^^^^^^\n"],
    );
    fails(
        &cluster.beam(&["update", "INSERT nonsense"]),
        1,
        &["line 1, column 8: ", "INSERT DATA { … }"],
    );
    fails(&cluster.beam(&["query", "CLEAR ALL"]), 1, &["beam update"]);
    fails(&cluster.beam(&["update", "ASK {}"]), 1, &["beam query"]);
    fails(&cluster.beam(&["query", "ASK {}", "--at", "999999999"]), 1, &["999999999"]);
    fails(&cluster.beam(&["query"]), 2, &["<SPARQL>"]);

    // Roles.
    let update = ["update", "INSERT DATA { <urn:a> <urn:p> 1 }", "--client", "reader"];
    fails(&cluster.beam(&update), 5, &["reader"]);
    fails(&cluster.beam(&["log", "append", "x", "--client", "writer"]), 5, &["writer"]);
    assert_eq!(count(&cluster), "510", "refused commands change nothing");

    // Certificates: one of another authority, and none at all.
    succeeds(&cluster.beam(&["cert", "ca", "--dir", "other", "--cluster", "beam"]));
    succeeds(&cluster.beam(&["cert", "client", "--dir", "other", "--role", "admin", "admin"]));
    let stranger = cluster.beam(&["query", "ASK {}", "--certs", "other", "--timeout", "5"]);
    assert!(!stranger.status.success());
    assert!(text(&stranger).contains("certificate"), "{}", text(&stranger));
    fails(
        &cluster.beam(&["query", "ASK {}", "--client", "nobody"]),
        1,
        &["nobody", "beam cert client"],
    );

    // The whole cluster is killed at once, and returns with all acknowledged writes.
    succeeds(&cluster.beam(&["update", "INSERT DATA { <urn:last> <urn:p> \"word\" }"]));
    cluster.kill();
    let gone = cluster.beam(&["query", "ASK {}", "--timeout", "2"]);
    fails(&gone, 4, &[]);
    cluster.run();
    assert_eq!(count(&cluster), "511");
    assert_eq!(
        succeeds(&cluster.beam(&["query", "ASK { <urn:last> <urn:p> \"word\" }"])),
        "true\n"
    );
}

/// A flipped bit in the log of one node is reported with its place. After `beam log rebuild` the
/// node copies the log from the other nodes, as a new member.
#[test]
fn a_damaged_log_is_reported_and_rebuilt_from_the_other_nodes() {
    let mut cluster = Cluster::start();
    let words = "words as they were written";
    succeeds(&cluster.beam(&["log", "append", words]));
    succeeds(&cluster.beam(&["update", "INSERT DATA { <urn:s> <urn:p> \"kept\" }"]));
    let data = cluster.home.path().join("beam-data/nodes/log-or");
    let data_text = data.to_str().unwrap();
    fails(
        &cluster.beam(&["log", "verify", "--data", data_text]),
        1,
        &["in use by another process"],
    );
    fails(
        &cluster.beam(&["log", "rebuild", "--data", data_text]),
        1,
        &["in use by another process"],
    );
    let members = |cluster: &Cluster| -> serde_json::Value {
        serde_json::from_str(&succeeds(&cluster.beam(&["log", "members", "--output", "json"])))
            .unwrap()
    };
    let raft_id = |members: &serde_json::Value| {
        let all = members["members"].as_array().unwrap();
        all.iter()
            .find(|m| m["node"] == "log-or" && m["role"] != "learner")
            .map(|m| m["raft_id"].clone())
    };
    let before = raft_id(&members(&cluster)).expect("it votes");
    cluster.kill();

    let fine = succeeds(&cluster.beam(&["log", "verify", "--data", data_text]));
    assert!(fine.contains("intact"), "{fine}");
    let segment = flip(&data.join("log"), words.as_bytes());
    let segment = segment.file_name().unwrap().to_str().unwrap();
    fails(
        &cluster.beam(&["log", "verify", "--data", data_text]),
        3,
        &[segment, "damaged", "beam log rebuild"],
    );
    let rebuilt = succeeds(&cluster.beam(&["log", "rebuild", "--data", data_text]));
    assert!(rebuilt.contains("aside-rebuilt-"), "{rebuilt}");
    fails(&cluster.beam(&["log", "verify", "--data", data_text]), 1, &["no log"]);

    cluster.run();
    let has_new_id = |members: &serde_json::Value| raft_id(members).is_some_and(|id| id != before);
    eventually("it votes as a new member").sees_blocking(|| members(&cluster), has_new_id).unwrap();
    assert_eq!(count(&cluster), "1");
    cluster.kill();
    succeeds(&cluster.beam(&["log", "verify", "--data", data_text]));
    assert!(
        segments(&data.join("log"))
            .iter()
            .any(|(_, bytes)| find(bytes, words.as_bytes()).is_some())
    );
}

/// The files of a log, without archived ones.
fn segments(log: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = std::fs::read_dir(log).unwrap().map(|entry| entry.unwrap().path());
    let of_the_log =
        paths.filter(|path| !path.file_name().unwrap().to_str().unwrap().starts_with("aside"));
    of_the_log.map(|path| (path.clone(), std::fs::read(&path).unwrap())).collect()
}

fn find(bytes: &[u8], words: &[u8]) -> Option<usize> {
    bytes.windows(words.len()).position(|window| window == words)
}

/// Flips a bit of these words wherever a log has them. Returns the file.
fn flip(log: &Path, words: &[u8]) -> PathBuf {
    let mut flipped = None;
    for (path, mut bytes) in segments(log) {
        while let Some(at) = find(&bytes, words) {
            bytes[at] ^= 1;
            flipped = Some(path.clone());
        }
        std::fs::write(&path, bytes).unwrap();
    }
    flipped.expect("the log has these words")
}

#[test]
fn the_log_is_not_truncated_beyond_what_the_last_view_needs_to_restart() {
    let mut cluster = Cluster::start();
    for number in 0..3 {
        succeeds(
            &cluster.beam(&["update", &format!("INSERT DATA {{ <urn:a> <urn:p> {number} }}")]),
        );
    }
    let before = count(&cluster);
    fails(&cluster.beam(&["log", "truncate", "5"]), 1, &["to restart", "--force"]);

    cluster.kill();
    cluster.run();
    assert_eq!(count(&cluster), before);
    succeeds(&cluster.beam(&["log", "truncate", "5", "--force"]));
}

#[test]
fn a_topology_with_a_mistake_is_refused_with_line_and_suggestion() {
    let home = Home::empty(BEAM).unwrap();
    let wrong = to_toml(&topology()).unwrap().replace("preferred = ", "prefered = ");
    std::fs::write(home.path().join("topology.toml"), &wrong).unwrap();
    let line = 1 + wrong.lines().position(|l| l.contains("prefered")).unwrap();
    let place = format!("topology.toml:{line}:1");
    let output = home.run(&["topology", "check", "topology.toml"]);
    fails(&output, 1, &[&place, "prefered", "preferred"]);
    let output = home.run(&["dev"]);
    fails(&output, 1, &[&place, "preferred"]);
    assert!(!home.path().join("beam-data").exists(), "nothing was made");
}

#[test]
fn every_command_reads_the_topology_of_the_variable() {
    let home = home();
    let other =
        Topology { cluster: "other".parse().unwrap(), zone: "other.test".to_owned(), ..topology() };
    std::fs::write(home.path().join("other.toml"), to_toml(&other).unwrap()).unwrap();
    let run = |arguments: &[&str]| {
        text(&home.command(arguments).env("BEAM_TOPOLOGY", "other.toml").output().unwrap())
    };
    assert!(
        run(&["topology", "check"]).contains("other.toml: cluster other, 3 datacenters, 18 nodes")
    );
    assert!(run(&["topology", "zone"]).contains("$ORIGIN other.test."));
    assert!(run(&["cert", "ca"]).contains("cluster other"));
    assert!(run(&["topology", "check", "--topology", "topology.toml"]).contains("cluster beam"));
    assert!(run(&["topology", "check", "topology.toml"]).contains("cluster beam"));
}

#[test]
fn output_that_nobody_reads_is_no_panic() {
    let home = home();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = home.command(&["topology", "check"]).stdout(writer).output().unwrap();
    assert_eq!((output.status.code(), text(&output)), (Some(141), String::new()));
}

#[test]
fn a_cluster_goes_on_when_nobody_reads_its_log() {
    let home = home();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut process =
        Process::spawn_into(home.command(&["dev"]).env("BEAM_LOG", "info"), writer).unwrap();
    home.run_until_success(&["status"]).unwrap();
    assert_eq!(process.exit_status(), None);
}

#[test]
fn a_port_in_use_is_named_once_with_a_remedy() {
    let topology = topology();
    let home = Home::new(BEAM, &topology).unwrap();
    let server = &topology.dns.servers[0].to_string();
    let _held = UdpSocket::bind(server).unwrap();
    let output = home.run(&["dev"]);
    fails(&output, 1, &[server, "Does `beam dev` run already?"]);
    assert_eq!(text(&output).matches("Address already in use").count(), 1, "{}", text(&output));
}

/// A command for admins must say which certificate it needs. It would otherwise look as if no node
/// answered.
#[test]
fn commands_for_admins_say_which_certificate_they_need() {
    let home = home();
    let run =
        |arguments: &[&str]| home.command(arguments).env("BEAM_CERTS", "certs").output().unwrap();
    succeeds(&run(&["cert", "ca"]));
    succeeds(&run(&["cert", "client", "--role", "writer", "alice"]));
    for command in [&["log", "info"][..], &["views", "list"], &["log", "lead", "log-va"]] {
        let output = run(&[command, &["--client", "alice"]].concat());
        fails(
            &output,
            5,
            &[
                "needs an admin's certificate",
                "alice has the role writer",
                "beam cert client --role admin",
            ],
        );
    }

    succeeds(&run(&["cert", "client", "--role", "admin", "--database", "shop", "bob"]));
    fails(
        &run(&["log", "info", "--client", "bob"]),
        5,
        &["its certificate is only for database `shop`"],
    );
    let shown = text(&run(&["cert", "show"]));
    assert!(
        shown.lines().any(|row| row.contains("bob.pem") && row.trim_end().ends_with(" shop")),
        "{shown}"
    );
}

/// Repartitioning a running cluster. Plans and refused commands change nothing.
#[test]
fn views_are_repartitioned_by_one_command() {
    let cluster = Cluster::start();
    let facts: String = (0..300).map(|i| format!("<urn:s{i}> <urn:p> \"{i}\" .\n")).collect();
    cluster.file("facts.nt", &facts);
    succeeds(&cluster.beam(&["load", "facts.nt"]));
    let listed = |cluster: &Cluster| succeeds(&cluster.beam(&["views", "list"]));
    fails(&cluster.beam(&["views", "repartition", "0", "--yes"]), 1, &["1 to 4096 partitions"]);
    fails(&cluster.beam(&["views", "repartition", "4097", "--yes"]), 1, &["1 to 4096 partitions"]);
    let plan = cluster.beam(&["views", "repartition", "3", "--plan"]);
    assert!(plan.status.success() && text(&plan).contains("->"), "{}", text(&plan));
    let before = listed(&cluster);
    assert!(
        before.contains("1/2") && !before.contains("/3"),
        "a plan, and a refused command, change nothing: {before}"
    );

    let done = cluster.beam(&["views", "repartition", "3", "--yes"]);
    assert!(done.status.success(), "{}", text(&done));
    let after = listed(&cluster);
    assert!(after.contains("serving  2/3, 3/3") && !after.contains("serving  1/2"), "{after}");
    assert_eq!(count(&cluster), "300");
    succeeds(&cluster.beam(&["verify"]));
    let status = succeeds(&cluster.beam(&["status"]));
    assert!(status.contains("DEGRADED") && status.contains("topology.toml says"), "{status}");
    let status: serde_json::Value =
        serde_json::from_str(&succeeds(&cluster.beam(&["status", "--output", "json"]))).unwrap();
    assert_eq!(status["health"], "degraded");
    assert_eq!(status["findings"][0]["cause"]["kind"], "topology_outdated", "{status}");
    assert_eq!(
        status["findings"][0]["message"], status["weaknesses"][0]["what"],
        "the key of the first release"
    );
    let again = cluster.beam(&["views", "repartition", "3", "--yes"]);
    assert!(again.status.success() && text(&again).contains("nothing to do"), "{}", text(&again));
}

#[test]
fn completions_and_man_pages_cover_every_command() {
    let home = Home::empty(BEAM).unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let script = succeeds(&home.run(&["completions", shell]));
        assert!(
            script.contains("verify-backup") && script.contains("default-graph"),
            "{shell}: {script}"
        );
    }
    succeeds(&home.run(&["man", "pages"]));
    let page = |name: &str| std::fs::read_to_string(home.path().join("pages").join(name)).unwrap();
    assert!(
        page("beam.1").contains("export")
            && page("beam-log-members.1").contains("beam log members")
    );
    assert!(page("beam-export.1").contains("all.nq.zst"), "{}", page("beam-export.1"));
    assert!(succeeds(&home.run(&["man"])).starts_with(".ie"));
}
