//! `beam serve` beside other processes and users. The scripts `serve*` have the other cases.

use crate::processes::{Home, Server, await_log, fails, succeeds, text};
use std::net::{TcpListener, UdpSocket};
use std::os::unix::process::CommandExt;
use std::process::Command;

const OBJECTS: &str = "SELECT ?o { ?s <urn:p> ?o } ORDER BY ?o";

#[test]
fn the_program_has_the_version_of_its_package() {
    let printed = succeeds(&Home::empty().run("--version"));
    assert_eq!(printed, format!("beam {}\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn a_second_start_names_the_process_that_runs() {
    let home = Home::empty();
    let server = home.serve("");
    let second = home.run("serve --listen 127.0.0.1:0");
    fails(&second, 1, &["runs already", &format!("process {}", server.process.id())]);
}

#[test]
fn a_database_whose_port_is_taken_moves_to_another_with_its_data() {
    let home = Home::empty();
    home.write("a.ttl", "[] <urn:p> 1 .");
    home.serve("a.ttl").process.kill().unwrap();

    let _taken = UdpSocket::bind(home.topology().nodes[0].bind()).unwrap();
    let server = home.serve("");
    assert!(server.process.output().contains("has another one now"), "{}", server.process);
    assert_eq!(home.rows(OBJECTS), "1");
}

#[test]
fn a_start_whose_http_port_is_taken_leaves_nothing_behind() {
    let home = Home::empty();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().to_string();
    fails(&home.run(&["serve", "--listen", &taken]), 1, &[&taken, "--listen"]);
    assert_eq!(home.directory().read_dir().unwrap().count(), 0);
}

#[test]
fn a_database_of_beam_dev_keeps_its_default_graph() {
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

    let _server = home.serve("");
    assert_eq!(home.rows(OBJECTS), "1");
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
fn a_gateway_without_tokens_serves_only_its_user() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("SKIPPED a_gateway_without_tokens_serves_only_its_user: it needs root");
    }
    let home = Home::empty();
    let mut server = home.serve("");
    answers_nobody(&server, "/sparql?query=ASK%7B%7D", "403", "--all-users");
    answers_nobody(&server, "/health", "200", "ok");

    server.process.stop().unwrap();
    answers_nobody(&home.serve("--all-users"), "/sparql?query=ASK%7B%7D", "200", "true");
}

/// Sends a GET as the user `nobody`, and checks the response.
#[track_caller]
fn answers_nobody(server: &Server, path: &str, status: &str, says: &str) {
    let script = format!(
        "exec 3<>/dev/tcp/{}; printf 'GET %s HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' $0 >&3; \
         cat <&3",
        server.address().replace(':', "/")
    );
    let mut command = Command::new("bash");
    command.args(["-c", &script, path]).current_dir("/").uid(65534);
    let response = succeeds(&command.output().unwrap());
    assert!(response.split(' ').nth(1) == Some(status) && response.contains(says), "{response}");
}
