//! The binary as users run it: a real cluster on this machine, SIGKILL, and invalid input. Every failure names the cause, the place and
//! what to do, and has its exit code.

use beam_testbed::output::{fails, succeeds, text};
use beam_testbed::{Home, Process, TopologyBuilder, eventually, to_toml};
use beam_wire::topology::Topology;
use std::io::Write;
use std::net::UdpSocket;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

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

    // An invalid line: the error has file and line, and the number of facts that were loaded before. Nothing of its batch is.
    let broken: String = (0..25)
        .map(
            |i| if i == 17 { "<urn:x> <urn:p> oops .\n".to_owned() } else { format!("<urn:y{i}> <urn:p> \"{i}\" .\n") },
        )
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
    fails(&cluster.beam(&["update", "INSERT nonsense"]), 1, &["line 1, column 8: ", "INSERT DATA { … }"]);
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
    fails(&cluster.beam(&["query", "ASK {}", "--client", "nobody"]), 1, &["nobody", "beam cert client"]);

    // The whole cluster is killed at once, and returns with all acknowledged writes.
    succeeds(&cluster.beam(&["update", "INSERT DATA { <urn:last> <urn:p> \"word\" }"]));
    cluster.kill();
    let gone = cluster.beam(&["query", "ASK {}", "--timeout", "2"]);
    fails(&gone, 4, &[]);
    cluster.run();
    assert_eq!(count(&cluster), "511");
    assert_eq!(succeeds(&cluster.beam(&["query", "ASK { <urn:last> <urn:p> \"word\" }"])), "true\n");
}

/// Common prefixes are known, also in the result. Places in errors are those of the text as written.
#[test]
fn people_read_and_write_short_names() {
    let cluster = Cluster::start();
    succeeds(
        &cluster.beam(&["update", "INSERT DATA { <urn:ada> foaf:name \"Ada\"@en ; foaf:age 42 ; a foaf:Person }"]),
    );
    let table = succeeds(&cluster.beam(&["query", "SELECT ?p ?o { <urn:ada> ?p ?o } ORDER BY ?p"]));
    assert_eq!(table, "?p         ?o\nrdf:type   foaf:Person\nfoaf:age   42\nfoaf:name  Ada@en\n");
    let tsv = succeeds(&cluster.beam(&["query", "SELECT ?o { <urn:ada> foaf:name ?o }", "--format", "tsv"]));
    assert_eq!(tsv, "?o\n\"Ada\"@en\n", "other formats are for programs");
    let output = cluster.beam(&["query", "SELECT ?o { <urn:ada> foaf:name ?o ; ex:age ?a }"]);
    fails(&output, 1, &["beam: line 1, column 38: the prefix `ex:` is not declared"]);
    cluster.file("windows.rq", "\u{FEFF}ASK {\r\n\u{A0} <urn:ada> a foaf:Person }\r\n");
    assert_eq!(succeeds(&cluster.beam(&["query", "@windows.rq"])), "true\n");
}

/// Files as people have them: marked, compressed, relative, in directories, partly invalid, empty.
#[test]
fn files_of_all_kinds_are_loaded() {
    let cluster = Cluster::start();
    let says = |output: &Output, words: &[&str]| fails(output, 0, words);
    std::fs::create_dir_all(cluster.home.path().join("data/more")).unwrap();
    cluster.file("data/1.ttl", "\u{feff}@prefix : <urn:> . <#me> :p 1 . [] :p 2 .");
    cluster.file("data/more/2.nt", "<urn:s> <urn:p> \"3\" .\r\n");
    cluster.file("data/notes.txt", "no RDF");
    let loaded = cluster.beam(&["load", "data", "--graph", "urn:g"]);
    says(&loaded, &["notes.txt: not loaded", "relative IRIs", "loaded 3 facts"]);
    // The same files give the same facts.
    succeeds(&cluster.beam(&["load", "data", "--graph", "urn:g"]));
    let in_graph = "SELECT (COUNT(*) AS ?n) { GRAPH <urn:g> { ?s <urn:p> ?o } }";
    assert!(succeeds(&cluster.beam(&["query", in_graph, "--format", "tsv"])).contains("\n3"));

    cluster.file("empty.nt", "");
    says(&cluster.beam(&["load", "empty.nt"]), &["warning: empty.nt has no facts"]);

    let invalid = "<urn:b> <urn:p> <http://e.org/a b> .";
    let line = |n: usize| if n == 17 { format!("{invalid}\n") } else { format!("_:b{n} <urn:p> \"{n}\" .\n") };
    cluster.file("partly.nt", &(0..25).map(line).collect::<String>());
    let load = ["load", "partly.nt", "--batch", "10"];
    let stopped = ["partly.nt:18:", "10 facts before it were loaded", "--skip-invalid", "Run the same command again"];
    fails(&cluster.beam(&load), 1, &stopped);
    assert_eq!(count(&cluster), "10");
    // The rest of it, without new blank nodes for the beginning.
    let skipping = [&load[..], &["--skip-invalid"]].concat();
    says(&cluster.beam(&skipping), &["going on after 10 facts", "skipped 1 invalid part,", "beam-skipped.txt"]);
    assert_eq!(count(&cluster), "24");
    let list = std::fs::read_to_string(cluster.home.path().join("beam-skipped.txt")).unwrap();
    assert!(list.starts_with("# partly.nt:18:") && list.ends_with(&format!("{invalid}\n")), "{list}");
    says(&cluster.beam(&skipping), &["loaded 24 facts", "beam-skipped-2.txt"]);
    assert_eq!(count(&cluster), "24", "the same file gives the same facts");
}

/// Loads that end early go on where they were, after a signal, and after a time without a majority.
#[test]
fn interrupted_loads_go_on() {
    const FACTS: usize = 20_000;
    let mut cluster = Cluster::start();
    let facts: String = (0..FACTS).map(|i| format!("_:b{i} <urn:p> \"{i}\" .\n")).collect();
    cluster.file("facts.nt", &facts);
    let load = ["load", "facts.nt"];
    let begun = || {
        // One fact at a time, so that it takes long.
        let slowly = ["--batch", "1", "--in-flight", "1"];
        let mut process = cluster.home.command(&load).args(slowly).stderr(Stdio::piped()).spawn().unwrap();
        std::thread::sleep(Duration::from_secs(3));
        assert!(process.try_wait().unwrap().is_none(), "the load was too quick");
        process
    };
    let process = begun();
    let interrupted = Command::new("kill").args(["-INT", &process.id().to_string()]).status().unwrap();
    assert!(interrupted.success());
    fails(&process.wait_with_output().unwrap(), 130, &["interrupted after", "Run the same command again"]);
    let mut process = begun();
    process.kill().unwrap();
    assert!(text(&process.wait_with_output().unwrap()).contains("going on after"));

    cluster.kill();
    let gone = cluster.beam(&["load", "facts.nt", "--timeout", "2"]);
    fails(&gone, 4, &[]);
    cluster.run();
    fails(&cluster.beam(&load), 0, &["going on after"]);
    assert_eq!(count(&cluster), FACTS.to_string());
    fails(&cluster.beam(&load), 0, &[&format!("loaded {},000 facts", FACTS / 1000)]);
    assert_eq!(count(&cluster), FACTS.to_string());
}

/// A flipped bit in the log of one node is reported with its place. After `beam log rebuild` the node copies the log from the other nodes, as
/// a new member.
#[test]
fn a_damaged_log_is_reported_and_rebuilt_from_the_other_nodes() {
    let mut cluster = Cluster::start();
    let words = "words as they were written";
    succeeds(&cluster.beam(&["log", "append", words]));
    succeeds(&cluster.beam(&["update", "INSERT DATA { <urn:s> <urn:p> \"kept\" }"]));
    let data = cluster.home.path().join("beam-data/nodes/log-or");
    let data_text = data.to_str().unwrap();
    fails(&cluster.beam(&["log", "verify", "--data", data_text]), 1, &["in use by another process"]);
    fails(&cluster.beam(&["log", "rebuild", "--data", data_text]), 1, &["in use by another process"]);
    let members = |cluster: &Cluster| -> serde_json::Value {
        serde_json::from_str(&succeeds(&cluster.beam(&["log", "members", "--output", "json"]))).unwrap()
    };
    let raft_id = |members: &serde_json::Value| {
        let all = members["members"].as_array().unwrap();
        all.iter().find(|m| m["node"] == "log-or" && m["role"] != "learner").map(|m| m["raft_id"].clone())
    };
    let before = raft_id(&members(&cluster)).expect("it votes");
    cluster.kill();

    let fine = succeeds(&cluster.beam(&["log", "verify", "--data", data_text]));
    assert!(fine.contains("intact"), "{fine}");
    let segment = flip(&data.join("log"), words.as_bytes());
    let segment = segment.file_name().unwrap().to_str().unwrap();
    fails(&cluster.beam(&["log", "verify", "--data", data_text]), 3, &[segment, "damaged", "beam log rebuild"]);
    let rebuilt = succeeds(&cluster.beam(&["log", "rebuild", "--data", data_text]));
    assert!(rebuilt.contains("aside-rebuilt-"), "{rebuilt}");
    fails(&cluster.beam(&["log", "verify", "--data", data_text]), 1, &["no log"]);

    cluster.run();
    let has_new_id = |members: &serde_json::Value| raft_id(members).is_some_and(|id| id != before);
    eventually("it votes as a new member").sees_blocking(|| members(&cluster), has_new_id).unwrap();
    assert_eq!(count(&cluster), "1");
    cluster.kill();
    succeeds(&cluster.beam(&["log", "verify", "--data", data_text]));
    assert!(segments(&data.join("log")).iter().any(|(_, bytes)| find(bytes, words.as_bytes()).is_some()));
}

/// The files of a log, without archived ones.
fn segments(log: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = std::fs::read_dir(log).unwrap().map(|entry| entry.unwrap().path());
    let of_the_log = paths.filter(|path| !path.file_name().unwrap().to_str().unwrap().starts_with("aside"));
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
    let other = Topology { cluster: "other".parse().unwrap(), zone: "other.test".to_owned(), ..topology() };
    std::fs::write(home.path().join("other.toml"), to_toml(&other).unwrap()).unwrap();
    let run = |arguments: &[&str]| text(&home.command(arguments).env("BEAM_TOPOLOGY", "other.toml").output().unwrap());
    assert!(run(&["topology", "check"]).contains("other.toml: cluster other, 3 datacenters, 18 nodes"));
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
    let mut process = Process::spawn_into(home.command(&["dev"]).env("BEAM_LOG", "info"), writer).unwrap();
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

/// It would otherwise look as if no node answered.
#[test]
fn commands_for_admins_say_which_certificate_they_need() {
    let home = home();
    let run = |arguments: &[&str]| home.command(arguments).env("BEAM_CERTS", "certs").output().unwrap();
    succeeds(&run(&["cert", "ca"]));
    succeeds(&run(&["cert", "client", "--role", "writer", "alice"]));
    for command in [&["log", "info"][..], &["views", "list"], &["log", "lead", "log-va"]] {
        let output = run(&[command, &["--client", "alice"]].concat());
        fails(
            &output,
            5,
            &["needs an admin's certificate", "alice has the role writer", "beam cert client --role admin"],
        );
    }
}

#[test]
fn queries_are_explained_limited_listed_and_cancelled() {
    let cluster = Cluster::start();
    let facts: String = (0..100).map(|i| format!("<urn:{i}> rdf:value {i} . ")).collect();
    succeeds(&cluster.beam(&["update", &format!("INSERT DATA {{ {facts} }}")]));
    let json =
        |arguments: &[&str]| serde_json::from_str::<serde_json::Value>(&succeeds(&cluster.beam(arguments))).unwrap();
    let query = "SELECT * { ?s rdf:value ?n FILTER(?n < 7) }";
    assert!(succeeds(&cluster.beam(&["query", "--explain", query])).contains("?s rdf:value ?n"));
    assert_eq!(json(&["query", "--analyze", "--format", "json", query])["plan"]["rows"], 7);

    let endless = |aggregate| {
        format!("SELECT ({aggregate} AS ?x) {{ ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h . ?i ?p ?j . ?k ?p ?l }}")
    };
    let listed = || json(&["status", "--queries", "--output", "json"])["queries"][0].take();
    let running = || {
        let mut command = cluster.home.command(&["query", &endless("COUNT(*)")]);
        let mut process = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut listed = std::iter::repeat_with(listed).take_while(|_| process.try_wait().unwrap().is_none());
        let found = listed.find(|query| query["state"] == "running").unwrap();
        (process, found)
    };
    // However a command ends, nothing of it goes on: a slow query is sent to several api nodes.
    fails(&cluster.beam(&["query", "--memory-mib", "1", &endless("GROUP_CONCAT(?a)")]), 1, &["more than 1 MiB"]);
    assert_ne!(listed()["state"], "running");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let rows = ["query", "--format", "tsv", "SELECT * { ?a ?p ?b . ?c ?p ?d . ?e ?p ?f . ?g ?p ?h }"];
    let unread = cluster.home.command(&rows).stdout(writer).output().unwrap();
    assert_eq!((unread.status.code(), text(&unread)), (Some(141), String::new()));
    assert_ne!(listed()["state"], "running");

    let (process, _) = running();
    assert!(Command::new("kill").args(["-INT", &process.id().to_string()]).status().unwrap().success());
    let interrupted = process.wait_with_output().unwrap();
    assert_eq!((interrupted.status.signal(), text(&interrupted)), (Some(2), String::new()));
    assert_ne!(listed()["state"], "running");

    let (process, found) = running();
    let cancel = ["cancel", found["id"].as_str().unwrap()];
    succeeds(&cluster.beam(&cancel));
    fails(&process.wait_with_output().unwrap(), 1, &["cancelled"]);
    assert_ne!(listed()["state"], "running");
    fails(&cluster.beam(&cancel), 1, &["no query", "beam status --queries"]);
}

#[test]
fn queries_can_be_read_from_stdin_and_files() {
    let home = Home::empty(BEAM).unwrap();
    let mut child = home
        .command(&["query", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"ASK {}").unwrap();
    let output = child.wait_with_output().unwrap();
    fails(&output, 1, &["topology.toml", "--topology"]);
    let output = home.run(&["query", "@missing.rq"]);
    fails(&output, 1, &["missing.rq"]);
    std::fs::write(home.path().join("all.rq"), "ASK {}").unwrap();
    let output = home.run(&["query", "all.rq"]);
    fails(&output, 1, &["is the name of a file", "@all.rq"]);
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
    assert_eq!(status["findings"][0]["message"], status["weaknesses"][0]["what"], "the key of the first release");
    let again = cluster.beam(&["views", "repartition", "3", "--yes"]);
    assert!(again.status.success() && text(&again).contains("nothing to do"), "{}", text(&again));
}

/// What `beam export` writes loads as the same facts. A broken export never has the name of a complete one.
#[test]
fn a_database_is_exported_and_loaded_again() {
    let cluster = Cluster::start();
    let facts: String = (0..200)
        .map(|i| format!("_:b{i} <urn:p> \"{i} is a text with its own entry in the dictionary\" <urn:g{}> .\n", i % 2))
        .collect();
    cluster.file("facts.nq", &(facts + "<urn:s> <urn:p> \"in the default graph\" .\n"));
    succeeds(&cluster.beam(&["load", "facts.nq"]));

    let output = cluster.beam(&["export", "all.trig.zst"]);
    succeeds(&output);
    assert!(text(&output).contains("all.trig.zst: 201 facts of version 1."), "{}", text(&output));
    assert_eq!(succeeds(&cluster.beam(&["export", "--format", "nt", "--graph", "urn:g1"])).lines().count(), 100);
    assert_eq!(succeeds(&cluster.beam(&["export", "--default-graph", "--format", "ttl"])).lines().count(), 1);
    let before = succeeds(&cluster.beam(&["export"]));

    fails(&cluster.beam(&["export", "all.ttl"]), 1, &["<urn:g", "--graph", "trig"]);
    fails(&cluster.beam(&["export", "all.rdf"]), 1, &["all.rdf", "--format"]);
    fails(&cluster.beam(&["export", "nowhere/all.nq"]), 1, &["nowhere/all.nq"]);
    fails(&cluster.beam(&["export", "--graph", "no iri"]), 2, &["invalid IRI"]);
    fails(&cluster.beam(&["export", "--at", "999999999"]), 1, &["999999999"]);
    fails(&cluster.beam(&["export", "--client", "reader"]), 5, &["reader", "admin"]);
    let names = std::fs::read_dir(cluster.home.path()).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().contains("all.")).count(), 1, "only complete exports stay");

    // The reader leaves after the first line.
    let head = cluster.home.script(r#""$0" export | head -n 1"#).output().unwrap();
    assert_eq!((succeeds(&head).lines().count(), String::from_utf8_lossy(&head.stderr).contains("pipe")), (1, false));

    succeeds(&cluster.beam(&["update", "CLEAR ALL"]));
    assert_eq!(succeeds(&cluster.beam(&["export"])), "");
    succeeds(&cluster.beam(&["load", "all.trig.zst"]));
    let without_labels = |text: &str| {
        let line = |line: &str| line.split_once(" <urn:p>").map(|(_, rest)| rest.to_owned());
        let mut lines: Vec<_> = text.lines().filter_map(line).collect();
        lines.sort_unstable();
        lines
    };
    assert_eq!(without_labels(&succeeds(&cluster.beam(&["export"]))), without_labels(&before));
}

/// The shell reads a pipe without a prompt, keeps prefixes, and ends at the first error.
#[test]
fn the_shell_reads_statements_from_a_pipe() {
    let cluster = Cluster::start();
    let shell = |script: &str, options: &[&str]| {
        let mut command = cluster.home.command(&["shell"]);
        command.args(options).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    };
    let script = "\u{feff}PREFIX ex: <urn:example:>\r\n\r\nINSERT DATA { ex:a ex:p 1 } ;\r\n\
                  INSERT DATA {\n  ex:b ex:p 2 ;\n\n  ex:q 3\n};\n.format tsv\n\
                  SELECT ?o { ?s ex:p ?o }\nORDER BY ?o\n\nCONSTRUCT WHERE { ex:a ex:p ?o }";
    let output = shell(script, &[]);
    let printed = succeeds(&output);
    let lines: Vec<&str> = printed.lines().collect();
    assert!(lines[..2].iter().all(|line| line.starts_with("committed at version")), "{printed}");
    assert_eq!(lines[2..5], ["?o", "1", "2"]);
    assert!(lines[5..].join(" ").contains("<urn:example:p> 1"), "{printed}");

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

#[test]
fn completions_and_man_pages_cover_every_command() {
    let home = Home::empty(BEAM).unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let script = succeeds(&home.run(&["completions", shell]));
        assert!(script.contains("verify-backup") && script.contains("default-graph"), "{shell}: {script}");
    }
    succeeds(&home.run(&["man", "pages"]));
    let page = |name: &str| std::fs::read_to_string(home.path().join("pages").join(name)).unwrap();
    assert!(page("beam.1").contains("export") && page("beam-log-members.1").contains("beam log members"));
    assert!(page("beam-export.1").contains("all.nq.zst"), "{}", page("beam-export.1"));
    assert!(succeeds(&home.run(&["man"])).starts_with(".ie"));
}
