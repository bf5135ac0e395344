//! Nodes that are told to stop at the same time, and the options with which a platform starts them.

use crate::cli::BEAM;
use beam_server::local::ports::free_address;
use beam_testbed::output::succeeds;
use beam_testbed::{Home, Process, eventually};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream, UdpSocket};

const VOTERS: [&str; 3] = ["log-1", "log-2", "log-3"];
const VIEWS: [&str; 2] = ["view-1", "view-2"];

fn home() -> Home {
    let mut topology = "cluster = \"beam\"\n[verdicts]\nslots_log2 = 14\n[[datacenter]]\nname = \
                        \"va\"\n"
        .to_owned();
    for node in VOTERS.iter().chain(&VIEWS) {
        let roles: &[&str] = if VOTERS.contains(node) { &["log"] } else { &["view", "api"] };
        let address = free_address().unwrap();
        topology += &format!(
            "[[node]]\nname = {node:?}\ndatacenter = \"va\"\nroles = {roles:?}\naddress = \
             \"{address}\"\n"
        );
    }
    let home = Home::empty(BEAM).unwrap();
    std::fs::write(home.path().join("topology.toml"), topology).unwrap();
    for arguments in
        [&["cert", "ca"][..], &["cert", "node"], &["cert", "client", "--role", "admin", "admin"]]
    {
        succeeds(&home.run(arguments));
    }
    home
}

fn start(home: &Home, node: &str, options: &[&str]) -> Process {
    let mut process =
        Process::spawn(home.command(&["node", "--name", node, "--data", node]).args(options))
            .unwrap();
    process.wait_until("it listens", |output| output.contains("listens on")).unwrap();
    process
}

#[test]
fn nodes_that_are_all_told_to_stop_take_turns() {
    let home = home();
    let start = |node| start(&home, node, &["--stop-in-turn", "1h", "--settle", "1s"]);
    let mut told =
        BTreeMap::from_iter(VOTERS.into_iter().chain(VIEWS).map(|node| (node, start(node))));
    home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 0 }"]).unwrap();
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
        home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 1 }"]).unwrap();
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
    let _running = [VOTERS[0], VIEWS[0]].map(|node| start(&home, node, &["--settle", "1h"]));
    let arguments = ["node", "--name", VOTERS[1], "--data", VOTERS[1], "--stop-in-turn", "1h"];
    let mut in_pod = home.command(&arguments);
    let mut pod = Process::spawn(in_pod.env("KUBERNETES_SERVICE_HOST", "127.0.0.1")).unwrap();
    let mut limited = std::process::Command::new("sh");
    limited.current_dir(home.path()).args(["-c", r#"ulimit -n 200 && exec "$0" "$@""#, BEAM]);
    let arguments = ["node", "--name", VOTERS[2], "--data", VOTERS[2]];
    let _limited = Process::spawn(limited.args(arguments)).unwrap();
    home.run_until_success(&["update", "INSERT DATA { <urn:a> <urn:p> 0 }"]).unwrap();

    // The first voter has not settled, so this one waits.
    pod.signal(Signal::TERM).unwrap();
    pod.wait_until("it waits", |output| output.contains("waits for its turn")).unwrap();
    let status = || String::from_utf8(home.run(&["status"]).stdout).unwrap();
    let has_both = |text: &String| {
        text.contains("the pod of log-2 is terminating") && text.contains("its limit is 200")
    };
    eventually("the status has both findings").sees_blocking(status, has_both).unwrap();
}

#[test]
fn a_node_says_that_it_has_never_found_the_name_of_its_installation() {
    let home = home();
    let silent_dns = UdpSocket::bind("127.0.0.1:0").unwrap();
    let file = home.path().join("topology.toml");
    let topology = std::fs::read_to_string(&file).unwrap();
    let dns = format!("[dns]\nservers = [\"{}\"]\n", silent_dns.local_addr().unwrap());
    std::fs::write(file, format!("zone = \"beam.test\"\n{topology}{dns}")).unwrap();

    let options = ["--stop-in-turn", "1h", "--installed-as", "va.beam.test."];
    let mut node = start(&home, VOTERS[0], &options);
    node.signal(Signal::TERM).unwrap();
    node.wait_until("it warns", |output| output.contains("never found va.beam.test.")).unwrap();
}

#[test]
fn a_later_option_counts_and_one_listener_serves_both_families() {
    let home = home();
    let port = free_address().unwrap().port();
    let _node =
        start(&home, VOTERS[0], &["--metrics=127.0.0.1:1", &format!("--metrics=[::]:{port}")]);
    TcpStream::connect(("127.0.0.1", port)).unwrap();
    if TcpListener::bind("[::1]:0").is_ok() {
        TcpStream::connect(("::1", port)).unwrap();
    }
}
