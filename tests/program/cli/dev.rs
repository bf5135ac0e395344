//! Commands on the clusters of `beam dev`, and on their topologies.

use crate::inputs::numbers;
use crate::processes::{Home, Server, fails, says, succeeds, text};
use beam_testbed::{Process, TopologyBuilder, eventually, to_toml};
use beam_wire::topology::Topology;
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
fn invalid_input_is_refused_and_changes_nothing() {
    let home = Home::small();
    let _cluster = home.dev();
    home.write("facts.ttl", numbers(500));
    succeeds(&home.run("load facts.ttl"));
    assert_eq!(count(&home), "500");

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
    home.write("broken.nt", &broken);
    let output = home.run("load broken.nt --batch 10");
    fails(&output, 1, &["broken.nt:18:", "10 facts before it were loaded, none of its own batch"]);
    assert_eq!(count(&home), "510");

    fails(&home.run("load nowhere.nt"), 1, &["nowhere.nt", "No such file"]);
    home.write("facts.txt", "");
    fails(&home.run("load facts.txt"), 1, &["facts.txt", "--format"]);
    fails(
        &home.run(&["query", "SELECT nonsense"]),
        1,
        &["line 1, column 8: ", "write ?nonsense", "\n    |        ^^^^^^^^\n"],
    );
    fails(
        &home.run(&["update", "INSERT nonsense"]),
        1,
        &["line 1, column 8: ", "INSERT DATA { … }"],
    );
    fails(&home.run(&["query", "CLEAR ALL"]), 1, &["beam update"]);
    fails(&home.run(&["update", "ASK {}"]), 1, &["beam query"]);
    fails(&home.run(&["query", "ASK {}", "--at", "999999999"]), 1, &["999999999"]);
    fails(&home.run("query"), 2, &["<SPARQL>"]);

    // Roles.
    let update = ["update", "INSERT DATA { <urn:a> <urn:p> 1 }", "--client", "reader"];
    fails(&home.run(&update), 5, &["reader"]);
    fails(&home.run("log append x --client writer"), 5, &["writer"]);
    assert_eq!(count(&home), "510", "refused commands change nothing");

    // Certificates: one of another authority, and none at all.
    succeeds(&home.run("cert ca --dir other --cluster beam"));
    succeeds(&home.run("cert client --dir other --role admin admin"));
    let stranger = home.run(&["query", "ASK {}", "--certs", "other", "--timeout", "5"]);
    assert!(!stranger.status.success());
    assert!(text(&stranger).contains("certificate"), "{}", text(&stranger));
    fails(
        &home.run(&["query", "ASK {}", "--client", "nobody"]),
        1,
        &["nobody", "beam cert client"],
    );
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
fn a_topology_with_a_mistake_is_refused_with_line_and_suggestion() {
    let home = standard();
    let wrong = home.read("topology.toml").replace("preferred = ", "prefered = ");
    home.write("topology.toml", &wrong);
    let line = 1 + wrong.lines().position(|l| l.contains("prefered")).unwrap();
    let place = format!("topology.toml:{line}:1");
    let output = home.run("topology check topology.toml");
    fails(&output, 1, &[&place, "prefered", "preferred"]);
    let output = home.run("dev");
    fails(&output, 1, &[&place, "preferred"]);
    assert!(!home.path("beam-data").exists(), "nothing was made");
}

#[test]
fn every_command_reads_the_topology_of_the_variable() {
    let home = standard();
    let other = Topology {
        cluster: "other".parse().unwrap(),
        zone: "other.test".to_owned(),
        ..home.topology()
    };
    home.write("other.toml", to_toml(&other).unwrap());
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

/// A command for admins must say which certificate it needs. It would otherwise look as if no node
/// answered.
#[test]
fn commands_for_admins_say_which_certificate_they_need() {
    let home = standard();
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

#[test]
fn completions_and_man_pages_cover_every_command() {
    let home = Home::empty();
    for shell in ["bash", "zsh", "fish"] {
        let script = succeeds(&home.run(&["completions", shell]));
        assert!(
            script.contains("verify-backup") && script.contains("default-graph"),
            "{shell}: {script}"
        );
    }
    succeeds(&home.run("man pages"));
    let page = |name: &str| home.read(&format!("pages/{name}"));
    assert!(
        page("beam.1").contains("export")
            && page("beam-log-members.1").contains("beam log members")
    );
    assert!(page("beam-export.1").contains("all.nq.zst"), "{}", page("beam-export.1"));
    assert!(succeeds(&home.run("man")).starts_with(".ie"));
}
