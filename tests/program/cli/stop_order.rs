//! Nodes that are told to stop at the same time, and the options with which a platform starts them.

use crate::processes::{Home, await_log, without_dns};
use beam_server::local::ports::free_address;
use beam_testbed::{Process, TopologyBuilder, eventually};
use beam_wire::Role;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream, UdpSocket};

const VOTERS: [&str; 3] = ["log-1", "log-2", "log-3"];
const VIEWS: [&str; 2] = ["view-1", "view-2"];

fn home() -> Home {
    let mut nodes = TopologyBuilder::new(&["va"]);
    for node in VOTERS {
        nodes = nodes.node(node, "va", &[Role::Log]);
    }
    for node in VIEWS {
        nodes = nodes.node(node, "va", &[Role::View, Role::Api]);
    }
    Home::with_topology(&without_dns(nodes)).certified()
}

#[test]
fn nodes_that_are_all_told_to_stop_take_turns() {
    let home = home();
    let start = |node| home.node(node, "--stop-in-turn 1h --settle 1s");
    let mut told =
        BTreeMap::from_iter(VOTERS.into_iter().chain(VIEWS).map(|node| (node, start(node))));
    home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 0 }"]);
    told.values().for_each(|process| process.signal(Signal::TERM).unwrap());

    let mut restarted = Vec::new();
    while !told.is_empty() {
        let expected = [&VOTERS[..], &VIEWS]
            .map(|group| group.iter().any(|node| told.contains_key(node)).into());
        let mut ended = || {
            Vec::from_iter(
                told.iter_mut()
                    .filter_map(|(node, process)| process.exit_status().and(Some(*node))),
            )
        };
        let count = |ended: &[&str]| {
            [&VOTERS[..], &VIEWS]
                .map(|group| group.iter().filter(|node| ended.contains(node)).count())
        };
        eventually("a voter and a view have stopped")
            .sees_blocking(&mut ended, |ended| {
                count(ended).iter().zip(expected).all(|(found, least): (_, usize)| *found >= least)
            })
            .unwrap();

        // The others wait for as long as those two are missing.
        std::thread::sleep(std::time::Duration::from_secs(3));
        home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 1 }"]);
        let ended = ended();
        assert_eq!(count(&ended), expected, "{ended:?}");
        for node in ended {
            assert!(told.remove(node).unwrap().exit_status().unwrap().success());
            restarted.push((node, start(node)));
        }
    }

    // A second signal stops a node out of turn.
    restarted.retain(|(node, _)| *node == VOTERS[0]);
    let (_, last) = &mut restarted[0];
    last.signal(Signal::TERM).unwrap();
    let reason = "no quorum: log-2 does not respond";
    let other_order = "no quorum: log-3 does not respond";
    let waits = |output: &str| output.contains(reason) || output.contains(other_order);
    last.wait_until("it waits", waits).unwrap();
    last.stop().unwrap();
}

#[test]
fn frozen_files_and_too_few_open_files_are_findings() {
    let home = home();
    let _running = [VOTERS[0], VIEWS[0]].map(|node| home.node(node, "--settle 1h"));
    let mut in_pod = home.command("node --name log-2 --data log-2 --stop-in-turn 1h");
    let mut pod = Process::spawn(in_pod.env("KUBERNETES_SERVICE_HOST", "127.0.0.1")).unwrap();
    let mut limited = home.shell("ulimit -n 200; exec beam node --name log-3 --data log-3");
    let _limited = Process::spawn(&mut limited).unwrap();
    home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 0 }"]);

    // The first voter has not settled, so this one waits.
    pod.signal(Signal::TERM).unwrap();
    await_log(&mut pod, "waits for its turn");
    let status = || String::from_utf8(home.run("status").stdout).unwrap();
    let has_both = |text: &String| {
        text.contains("the pod of log-2 is terminating") && text.contains("its limit is 200")
    };
    eventually("the status has both findings").sees_blocking(status, has_both).unwrap();
}

#[test]
fn a_node_says_that_it_has_never_found_the_name_of_its_installation() {
    let home = home();
    let silent_dns = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut topology = home.topology();
    topology.zone = "beam.test".into();
    topology.dns.servers = vec![silent_dns.local_addr().unwrap()];
    home.write("topology.toml", beam_testbed::to_toml(&topology).unwrap());

    let mut node = home.node(VOTERS[0], "--stop-in-turn 1h --installed-as va.beam.test.");
    node.signal(Signal::TERM).unwrap();
    await_log(&mut node, "never found va.beam.test.");
}

#[test]
fn a_later_option_counts_and_one_listener_serves_both_families() {
    let home = home();
    let port = free_address().unwrap().port();
    let _node = home.node(VOTERS[0], &format!("--metrics=127.0.0.1:1 --metrics=[::]:{port}"));
    TcpStream::connect(("127.0.0.1", port)).unwrap();
    if TcpListener::bind("[::1]:0").is_ok() {
        TcpStream::connect(("::1", port)).unwrap();
    }
}
