//! `beam serve` in a folder, and the commands that find it there.

use crate::processes::{Expect, Home, await_log, fails, succeeds, text};
use serde_json::{Value, json};
use std::fs;
use std::net::{TcpListener, UdpSocket};

const OBJECTS: &str = "SELECT ?o { ?s <urn:p> ?o } ORDER BY ?o";

#[test]
fn an_empty_folder_becomes_a_healthy_database_that_loads_each_file_once() {
    let home = Home::empty();
    home.write("a.trig", "@prefix ex: <urn:> . [] ex:p 1 . ex:s ex:p 2 . ex:g { ex:s ex:p 3 }");
    let mut server = home.serve("a.trig");
    assert_eq!(home.rows(OBJECTS), "1 2 3", "a new database reads all graphs");
    let status = succeeds(&home.run("status"));
    assert!(status.contains("HEALTHY      this is a single node without redundancy"), "{status}");
    assert!(status.contains("is truncated automatically"), "{status}");
    let status = home.json("status");
    assert_eq!((&status["health"], &status["single_node"]), (&json!("healthy"), &json!(true)));
    fails(&home.run("serve"), 1, &["runs already", &format!("process {}", server.process.id())]);

    let elsewhere = Home::empty();
    let file = home.path("topology.toml");
    let topology = ["--topology", file.to_str().unwrap()];
    assert_eq!(elsewhere.rows_with(&topology.join(" "), OBJECTS), "1 2 3");
    for command in [&["log", "info"][..], &["cert", "show"], &["cert", "client", "alice"]] {
        succeeds(&elsewhere.run(&[command, &topology].concat()));
    }
    assert_eq!(home.rows_with("--client alice", OBJECTS), "1 2 3");

    // Neither a deleted fact nor a changed setting comes back, although the process is killed and
    // its port is taken.
    succeeds(&home.run(&["update", "DELETE DATA { <urn:s> <urn:p> 2 }"]));
    succeeds(&home.run("config set union-default-graph false"));
    server.process.kill().unwrap();
    fails(&home.run(&["query", "ASK {}", "--timeout", "0.1"]), 4, &["start it with `beam serve`"]);
    let _taken = UdpSocket::bind(home.topology().nodes[0].bind()).unwrap();
    home.write("b.nt", "_:b <urn:p> \"4\" .\n");
    let mut server = home.serve("a.trig b.nt");
    assert!(server.process.output().contains("has another one now"), "{}", server.process);
    assert_eq!(home.rows(OBJECTS), "1 4");
    server.process.stop().unwrap();

    home.write("a.trig", "[] <urn:p> 1, 5 .");
    fs::remove_file(home.path("b.nt")).unwrap();
    let [a, b] = ["a.trig", "b.nt"].map(|name| home.path(name));
    let arguments = [a.to_str().unwrap(), b.to_str().unwrap(), topology[0], topology[1]];
    let refused = elsewhere.run(&[&["serve"], &arguments[..]].concat());
    fails(&refused, 1, &["a.trig has changed", "--keep-data"]);
    elsewhere.serve(&[&arguments[..], &["--keep-data"]].concat()).process.stop().unwrap();
    let _server = elsewhere.serve(&arguments);
    assert_eq!(home.rows(OBJECTS), "1 4");
}

#[test]
fn the_status_has_the_version_of_the_program() {
    let home = Home::empty();
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(succeeds(&home.run("--version")), format!("beam {version}\n"));

    let _server = home.serve("");
    let status = succeeds(&home.run("status"));
    assert!(status.contains(&format!("software {version} on every node")), "{status}");
    let status = home.json("status");
    assert_eq!(status["nodes"][0]["software"], json!(version), "{status}");
}

#[test]
fn settings_are_shown_and_changed() {
    let home = Home::empty();
    let _server = home.serve("");
    let config = |line: &str| home.run(&format!("config {line}"));
    assert_eq!(succeeds(&config("get union-default-graph")), "true\n");
    succeeds(&config("set prefix.ex <urn:example:>"));
    succeeds(&config("unset union-default-graph"));
    let defaults = "union-default-graph = false\ninference = none\nontology-graphs = \
                    all\nallow-shacl-warnings = false";
    assert_eq!(
        succeeds(&config("list")),
        format!(
            "{defaults}\nskip-unusable-shapes = false\nspatial-relations = false\nprefix.ex = \
             urn:example:\n"
        )
    );

    fails(&config("set union true"), 2, &["union-default-graph, inference", "prefix.NAME"]);
    fails(&config("set union-default-graph maybe"), 1, &["true or false"]);
    fails(&config("set prefix.ex urn:a>b"), 1, &["urn:a>b"]);
    fails(&config("set union-default-graph true --client writer"), 5, &["admin"]);
    let settings = json!({
        "union-default-graph": false,
        "inference": "none",
        "ontology-graphs": "all",
        "allow-shacl-warnings": false,
        "skip-unusable-shapes": false,
        "spatial-relations": false,
        "prefix.ex": "urn:example:",
    });
    assert_eq!(home.json("config get")["settings"], settings);
    succeeds(&config("unset prefix.ex"));
    fails(&config("get prefix.ex"), 1, &["prefix.ex is not set"]);
}

#[test]
fn mistakes_leave_nothing_behind_and_a_corrected_file_is_loaded() {
    let home = Home::empty();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    fails(&home.run("serve missing.ttl"), 1, &["missing.ttl", "No such file"]);
    fails(&home.run(&["serve", "--listen", &taken]), 1, &[&taken, "--listen"]);
    fails(&home.run("serve --listen 0.0.0.0:0"), 1, &["--tls-cert", "--tokens"]);
    fails(&home.run("serve --tokens missing.json"), 1, &["missing.json"]);
    fails(&home.run("status"), 1, &["run `beam serve`"]);
    assert_eq!(fs::read_dir(home.directory()).unwrap().count(), 0);

    home.write("a.ttl", "[] <urn:p> 1 .\n<urn:s> <urn:p> oops .\n");
    home.write("good.ttl", "[] <urn:p> 0 .");
    fails(&home.run("serve good.ttl a.ttl --listen 127.0.0.1:0"), 1, &["a.ttl:2:"]);
    home.write("a.ttl", "[] <urn:p> 1 .\n<urn:s> <urn:p> 2 .\n");
    let mut server = home.serve(".");
    assert!(
        server.process.output().contains("Skipped 1 file that an earlier start has loaded"),
        "{}",
        server.process
    );
    assert_eq!(home.rows(OBJECTS), "0 1 2");

    // An export into the directory that is served is not taken for new data.
    succeeds(&home.run("export all.nq"));
    server.process.stop().unwrap();
    fails(&home.run("serve ."), 1, &["all.nq has changed, appeared"]);
    let _server = home.serve(". --keep-data");
    assert_eq!(home.rows(OBJECTS), "0 1 2");
}

#[test]
fn a_database_that_exists_keeps_its_default_graph_and_takes_tokens() {
    let home = Home::empty();
    succeeds(&home.run("topology init"));
    let mut dev = home.spawn("dev --no-http");
    await_log(&mut dev, "Ctrl-C stops it");
    succeeds(
        &home.run(&[
            "update",
            "INSERT DATA { <urn:s> <urn:p> 1 GRAPH <urn:g> { <urn:s> <urn:p> 2 } }",
        ]),
    );
    dev.stop().unwrap();

    let token = home.token("alice");
    let server = home.serve("--tokens tokens.json");
    assert_eq!(home.rows(OBJECTS), "1");
    server.query("ASK {}").expect(401);
    server.query("ASK {}").bearer_auth(token).expect(200);
}

#[test]
fn a_cluster_on_this_machine_needs_no_topology() {
    let home = Home::empty();
    let mut dev = home.spawn("dev");
    await_log(&mut dev, "Ctrl-C stops it");
    let status = home.run_until_success("status");
    assert!(text(&status).contains("view-ie-2b"), "{}", text(&status));
    fails(&home.run("serve"), 1, &["a cluster of 18 nodes", "beam dev"]);
    fails(&home.run("topology init 192.0.2.1"), 1, &["describes a cluster already"]);
}

#[test]
fn machines_that_cannot_form_a_cluster_are_refused() {
    let home = Home::empty();
    let init = |line: &str| home.run(&format!("topology init {line}"));
    fails(&init("192.0.2.300"), 2, &["four numbers from 0 to 255"]);
    fails(
        &init("db.example.org DB.example.org:7102"),
        1,
        &["db.example.org:7102 would share ports"],
    );
    fails(&init("db.example.org localhost"), 1, &["cannot reach one another"]);
    fails(&init("192.0.2.1 192.0.2.1:7102"), 1, &["would share ports"]);
    fails(&init("192.0.2.1 127.0.0.1"), 1, &["cannot reach one another"]);
    fails(&init("dc2=192.0.2.1 192.0.2.2"), 1, &["two machines are named `dc2`"]);
    succeeds(&init("va=192.0.2.1 or=192.0.2.2 ie=192.0.2.3:8100"));
    assert_eq!(
        text(&home.run("topology check")),
        "topology.toml: cluster beam, 3 datacenters, 9 nodes\n"
    );
}

#[test]
fn a_topology_has_host_names_and_may_be_in_utf_16() {
    let home = Home::empty();
    let file = home.path("topology.toml");
    let check = || {
        let output = home.run("topology check --output json");
        (output.status.code(), serde_json::from_slice::<Value>(&output.stdout).unwrap())
    };
    succeeds(&home.run("topology init va=DB1.example or=db2.example:8100 ie=192.0.2.3"));
    let marked = format!("\u{FEFF}{}", fs::read_to_string(&file).unwrap());
    let saved = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(&file, &saved).unwrap();
    succeeds(&home.run("topology add fr=db4.example"));
    assert_eq!(fs::read(file.with_extension("toml.old")).unwrap(), saved);

    let (code, report) = check();
    assert_eq!((code, &report["valid"], &report["warnings"]), (Some(0), &json!(true), &json!([])));
    let places =
        [1, 5, 6, 9].map(|index| ["address", "bind"].map(|key| &report["nodes"][index][key]));
    let expected = [
        ["db1.example:7101", "[::]:7101"],
        ["db2.example:8102", "[::]:8102"],
        ["192.0.2.3:7100", "192.0.2.3:7100"],
        ["db4.example:7100", "[::]:7100"],
    ];
    assert_eq!(json!(places), json!(expected));

    fs::write(
        &file,
        fs::read_to_string(&file).unwrap().replace("db4.example:7100", "db1.example:7100"),
    )
    .unwrap();
    let (code, report) = check();
    assert_eq!((code, &report["valid"]), (Some(1), &json!(false)));
    assert_eq!(
        report["errors"][0]["message"],
        "nodes va-log and fr-log have the same address db1.example:7100"
    );
}

#[test]
fn a_command_in_a_copied_folder_does_not_reach_the_original() {
    let [original, copy] = [(); 2].map(|()| Home::empty());
    original.write("a.nt", "<urn:s> <urn:p> \"1\" .\n");
    original.serve("a.nt").process.stop().unwrap();
    succeeds(&original.program("cp").args(["-Rp", "."]).arg(copy.directory()).output().unwrap());
    let _original = original.serve("");
    for command in [&["update", "DROP ALL"][..], &["log", "info"]] {
        fails(&copy.run(command), 1, &["a copy of it answers"]);
    }
    let _copy = copy.serve("");
    succeeds(&copy.run(&["update", "DROP ALL"]));
    assert_eq!([original.rows(OBJECTS), copy.rows(OBJECTS)], ["1", ""]);
}
