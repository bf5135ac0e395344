//! The clusters of `beam dev`: their restarts, their logs, their ports and their output.

use crate::inputs::numbers;
use crate::processes::{Home, Server, fails, says, succeeds, text};
use beam_testbed::{Process, TopologyBuilder, eventually};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

/// The 18 nodes of the repository's topology.toml.
fn standard() -> Home {
    Home::of(TopologyBuilder::standard())
}

/// Starts `beam dev`, and waits until its status can be read.
fn start(home: &Home) -> Server {
    let cluster = home.dev();
    home.run_until_success("status");
    cluster
}

fn count(home: &Home) -> String {
    home.rows("SELECT (COUNT(*) AS ?n) WHERE { ?s <urn:p> ?o }")
}

#[test]
fn a_cluster_that_is_killed_at_once_returns_with_all_acknowledged_writes() {
    let home = Home::replicated();
    let cluster = home.dev();
    home.write("facts.ttl", numbers(500));
    succeeds(&home.run("load facts.ttl"));
    succeeds(&home.run(&["update", "INSERT DATA { <urn:last> <urn:p> 'word' }"]));

    drop(cluster);
    fails(&home.run("query ASK{} --timeout 1"), 4, &[]);
    let _cluster = home.dev();
    assert_eq!(count(&home), "501");
    assert_eq!(succeeds(&home.run(&["query", "ASK { <urn:last> <urn:p> 'word' }"])), "true\n");
}

/// A flipped bit in the log of one node is reported with its place. After `beam log rebuild` the
/// node copies the log from the other nodes, as a new member.
#[test]
fn a_damaged_log_is_reported_and_rebuilt_from_the_other_nodes() {
    let home = Home::replicated();
    let cluster = start(&home);
    let words = "words as they were written";
    succeeds(&home.run(&["log", "append", words]));
    succeeds(&home.run(&["update", "INSERT DATA { <urn:s> <urn:p> \"kept\" }"]));
    let data = home.path("beam-data/nodes/log-or");
    let log = |command: &str| home.run(&format!("log {command} --data beam-data/nodes/log-or"));
    fails(&log("verify"), 1, &["in use by another process"]);
    fails(&log("rebuild"), 1, &["in use by another process"]);
    let members = || home.json("log members");
    let raft_id = |members: &serde_json::Value| {
        let all = members["members"].as_array().unwrap();
        all.iter()
            .find(|m| m["node"] == "log-or" && m["role"] != "learner")
            .map(|m| m["raft_id"].clone())
    };
    let before = raft_id(&members()).expect("it votes");
    drop(cluster);

    let fine = succeeds(&log("verify"));
    assert!(fine.contains("intact"), "{fine}");
    let segment = flip(&data.join("log"), words.as_bytes());
    let segment = segment.file_name().unwrap().to_str().unwrap();
    fails(&log("verify"), 3, &[segment, "damaged", "beam log rebuild"]);
    let rebuilt = succeeds(&log("rebuild"));
    assert!(rebuilt.contains("aside-rebuilt-"), "{rebuilt}");
    fails(&log("verify"), 1, &["no log"]);

    let cluster = start(&home);
    let has_new_id = |members: &serde_json::Value| raft_id(members).is_some_and(|id| id != before);
    eventually("it votes as a new member").sees_blocking(members, has_new_id).unwrap();
    assert_eq!(count(&home), "1");
    drop(cluster);
    succeeds(&log("verify"));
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
    let home = Home::replicated();
    let cluster = start(&home);
    for number in 0..3 {
        succeeds(&home.run(&["update", &format!("INSERT DATA {{ <urn:a> <urn:p> {number} }}")]));
    }
    let before = count(&home);
    fails(&home.run("log truncate 5"), 1, &["to restart", "--force"]);

    drop(cluster);
    let _cluster = start(&home);
    assert_eq!(count(&home), before);
    succeeds(&home.run("log truncate 5 --force"));
}

#[test]
fn output_that_nobody_reads_is_no_panic() {
    let home = standard();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = home.command("topology check").stdout(writer).output().unwrap();
    assert_eq!((output.status.code(), text(&output)), (Some(141), String::new()));
}

#[test]
fn a_cluster_goes_on_when_nobody_reads_its_log() {
    let home = Home::small();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut process = Process::spawn_into(
        home.command("dev --listen 127.0.0.1:0").env("BEAM_LOG", "info"),
        writer,
    )
    .unwrap();
    home.run_until_success("status");
    assert_eq!(process.exit_status(), None);
}

#[test]
fn a_port_in_use_is_named_once_with_a_remedy() {
    let home = Home::small();
    let server = &home.topology().dns.servers[0].to_string();
    let _held = UdpSocket::bind(server).unwrap();
    let output = home.run("dev");
    fails(&output, 1, &[server, "Does `beam dev` run already?"]);
    assert_eq!(text(&output).matches("Address already in use").count(), 1, "{}", text(&output));
}

/// Repartitioning a running cluster. Plans and refused commands change nothing.
#[test]
fn views_are_repartitioned_by_one_command() {
    let home = standard();
    let _cluster = start(&home);
    home.write("facts.ttl", numbers(300));
    succeeds(&home.run("load facts.ttl"));
    let listed = || succeeds(&home.run("views list"));
    fails(&home.run("views repartition 0 --yes"), 1, &["1 to 4096 partitions"]);
    fails(&home.run("views repartition 4097 --yes"), 1, &["1 to 4096 partitions"]);
    says(&home.run("views repartition 3 --plan"), &["->"]);
    let before = listed();
    assert!(
        before.contains("1/2") && !before.contains("/3"),
        "a plan, and a refused command, change nothing: {before}"
    );

    succeeds(&home.run("views repartition 3 --yes"));
    let after = listed();
    assert!(after.contains("serving  2/3, 3/3") && !after.contains("serving  1/2"), "{after}");
    assert_eq!(count(&home), "300");
    succeeds(&home.run("verify"));
    let status = succeeds(&home.run("status"));
    assert!(status.contains("DEGRADED") && status.contains("topology.toml says"), "{status}");
    let status = home.json("status");
    assert_eq!(status["health"], "degraded");
    assert_eq!(status["findings"][0]["cause"]["kind"], "topology_outdated", "{status}");
    assert_eq!(
        status["findings"][0]["message"], status["weaknesses"][0]["what"],
        "the key of the first release"
    );
    says(&home.run("views repartition 3 --yes"), &["nothing to do"]);
}
