//! Follows docs/deploy/growing.md while a client writes. Each machine is a folder, with three ports
//! of loopback.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::{free_address, lasting_ports};
use beam_testbed::output::{succeeds, text};
use beam_testbed::{Home, Process, eventually};
use reqwest::blocking::Client;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

const PAGE: &str = include_str!("../../../docs/deploy/growing.md");

/// The comments with which the page says where commands are typed.
const PLACES: [&str; 3] =
    ["# On the first machine", "# On the second machine", "# On the third machine"];

struct Machine {
    /// The processes are declared first, so that they end before their folder is deleted.
    processes: Vec<Process>,
    home: Home,
    nodes: SocketAddr,
    http: String,
}

#[test]
fn a_single_node_grows_to_three_datacenters_without_losing_a_write() {
    let ports = lasting_ports(9).unwrap();
    let mut machines = [0, 3, 6].map(|offset| Machine {
        processes: Vec::new(),
        home: Home::empty(BEAM).unwrap(),
        nodes: SocketAddr::new(ports.ip(), ports.port() + offset),
        http: free_address().unwrap().to_string(),
    });
    let first = &mut machines[0];
    std::fs::write(first.home.path().join("data.nq"), "_:b <urn:loaded> \"once\" <urn:g> .\n")
        .unwrap();
    first.processes.push(serve(&first.home, &["data.nq", "--listen", &first.http]));

    let (acknowledged, endpoint) = (Mutex::new(BTreeSet::new()), first.http.clone());
    let writes = || acknowledged.lock().unwrap().len();
    let until_next_write = || {
        let before = writes();
        eventually("a write is acknowledged").sees_blocking(writes, |now| *now > before).unwrap();
    };
    std::thread::scope(|scope| {
        let operator = scope.spawn(|| {
            until_next_write();
            follow_page(&mut machines, until_next_write);
        });
        let client = plain_http().no_proxy().build().unwrap();
        for n in (0_u64..).take_while(|_| !operator.is_finished()) {
            let update = format!("INSERT DATA {{ <urn:s> <urn:written> {n} }}");
            if post(&client, &endpoint, "update", update).is_ok() {
                acknowledged.lock().unwrap().insert(n.to_string());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    });

    // The others have all of it without the machine on which it began.
    machines[0].processes.clear();
    let client = plain_http().no_proxy().build().unwrap();
    let rows = |machine: &Machine, query: &str| {
        let ask = || post(&client, &machine.http, "query", query.to_owned());
        let csv =
            eventually("the gateway answers").sees_blocking(ask, Result::is_ok).unwrap().unwrap();
        csv.lines().skip(1).map(str::to_owned).collect::<Vec<_>>()
    };
    let acknowledged = acknowledged.into_inner().unwrap();
    for machine in &machines[1..] {
        let found = BTreeSet::from_iter(rows(machine, "SELECT ?n { <urn:s> <urn:written> ?n }"));
        assert!(acknowledged.is_subset(&found), "lost: {:?}", acknowledged.difference(&found));
        assert_eq!(rows(machine, "SELECT ?o { ?s <urn:loaded> ?o }"), ["once"]);
    }
}

/// Types every command of the page. Writes must go on after each block.
fn follow_page(machines: &mut [Machine; 3], until_next_write: impl Fn()) {
    let mut is_healthy = false;
    for block in PAGE.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        let mut lines = block.lines();
        let comment = lines.next().unwrap();
        let place = PLACES
            .iter()
            .position(|place| comment.starts_with(place))
            .expect("each block names its machine");
        for line in lines {
            let line = on_loopback(line, machines);
            let machine = &mut machines[place];
            match line.as_str() {
                "beam status" => {
                    let look = || text(&machine.home.run(&["status"]));
                    let says = |status: &String| {
                        status.contains("HEALTHY      any one datacenter may be lost now")
                    };
                    eventually("it is healthy").every_ms(300).sees_blocking(look, says).unwrap();
                    is_healthy = true;
                }
                line => machine.type_line(line),
            }
        }
        until_next_write();
    }
    assert!(is_healthy, "the page ends with `beam status`");
}

/// The line with the folders and ports of this test in place of the machines' addresses.
fn on_loopback(line: &str, machines: &[Machine; 3]) -> String {
    let mut line = line.replacen("scp ", "cp ", 1);
    for (number, machine) in (1..).zip(machines) {
        line =
            line.replace(&format!("192.0.2.{number}:beam/"), machine.home.path().to_str().unwrap());
        line = line.replace(&format!("192.0.2.{number}"), &machine.nodes.to_string());
    }
    line
}

impl Machine {
    fn type_line(&mut self, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        let listen = ["--listen", self.http.as_str()];
        match &words[..] {
            ["beam", "serve", arguments @ ..] => {
                self.processes.remove(0).stop().unwrap();
                self.processes.insert(0, serve(&self.home, &[arguments, &listen].concat()));
            }
            ["beam", arguments @ .., "&"] => {
                let mut command = self.home.command(arguments);
                if arguments[0] == "http" {
                    command.args(listen);
                }
                let mut process = Process::spawn(&mut command).unwrap();
                let listens = |output: &str| {
                    output.contains("listens on") || output.contains("SPARQL endpoint")
                };
                process.wait_until("it listens", listens).unwrap();
                self.processes.push(process);
            }
            _ => drop(succeeds(
                &self
                    .home
                    .script(&format!("beam() {{ \"$0\" \"$@\"; }}; {line}"))
                    .output()
                    .unwrap(),
            )),
        }
    }
}

/// Sends a query or an update. Returns the body of a successful response.
fn post(client: &Client, address: &str, kind: &str, sparql: String) -> reqwest::Result<String> {
    let request = client.post(format!("http://{address}/sparql")).body(sparql);
    let request = request
        .header("content-type", format!("application/sparql-{kind}"))
        .header("accept", "text/csv");
    request.send()?.error_for_status()?.text()
}
