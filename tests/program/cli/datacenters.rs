//! Follows the manual to add, retire and replace a datacenter, while a client writes. Each machine
//! is a folder, with three ports of loopback. There is no DNS, and no process is ever restarted.

use crate::cli::BEAM;
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::{free_address, lasting_ports};
use beam_testbed::output::{succeeds, text};
use beam_testbed::{Home, Process, eventually};
use reqwest::blocking::Client;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

const PAGE: &str = include_str!("../../../docs/operate/datacenters.md");

/// The datacenters of the page, in the order of their addresses.
const DATACENTERS: [&str; 5] = ["va", "ca", "ie", "fr", "uk"];

/// The cluster with which the page begins.
const BEGINNING: &str = "```sh
# On va
beam topology init va=192.0.2.1 ca=192.0.2.2 ie=192.0.2.3
beam cert ca
beam cert node
beam cert client --role admin admin
cp certs/ca.pem certs/va-* .
scp topology.toml certs/ca.pem certs/ca-* 192.0.2.2:beam/
scp topology.toml certs/ca.pem certs/ie-* 192.0.2.3:beam/
```";

struct Machine {
    /// The processes are declared first, so that they end before their folder is deleted.
    processes: Vec<Process>,
    home: Home,
    nodes: SocketAddr,
}

struct Site(BTreeMap<&'static str, Machine>);

#[test]
fn datacenters_are_added_retired_and_replaced_without_a_restart() {
    let mut site = Site::start();
    let http = free_address().unwrap().to_string();
    let mut gateway =
        Process::spawn(&mut site.0["va"].home.command(&["http", "--listen", &http])).unwrap();
    gateway.wait_until("it listens", |output| output.contains("SPARQL endpoint")).unwrap();
    let client = plain_http().no_proxy().build().unwrap();

    let (acknowledged, failed) = (Mutex::new(BTreeSet::new()), Mutex::new(Vec::new()));
    let writes = || acknowledged.lock().unwrap().len();
    let until_next_write = || {
        let before = writes();
        eventually("a write is acknowledged").sees_blocking(writes, |now| *now > before).unwrap();
    };
    let gateway_sees = |expected: [&str; 3]| {
        let look = || datacenters_if_healthy(&client, &http);
        eventually("the gateway has followed")
            .every_ms(300)
            .sees_blocking(look, |seen| *seen == expected)
            .unwrap();
    };
    std::thread::scope(|scope| {
        let operator = scope.spawn(|| {
            site.follow("Add a datacenter", until_next_write);
            site.follow("Retire a datacenter", until_next_write);
            gateway_sees(["fr", "ie", "va"]);
            site.machine("ie").processes.clear();
            site.follow("Replace a datacenter", until_next_write);
            gateway_sees(["fr", "uk", "va"]);
        });
        for n in (0_u64..).take_while(|_| !operator.is_finished()) {
            match post(
                &client,
                &http,
                "update",
                format!("INSERT DATA {{ <urn:s> <urn:written> {n} }}"),
            ) {
                Ok(_) => drop(acknowledged.lock().unwrap().insert(n.to_string())),
                Err(error) => failed.lock().unwrap().push(error),
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    });
    assert_eq!(format!("{:?}", failed.into_inner().unwrap()), "[]", "no write fails");

    // Only nodes remain that the gateway did not know at its start. They have a quorum, and every
    // write.
    site.machine("va").processes.clear();
    let acknowledged = acknowledged.into_inner().unwrap();
    post(&client, &http, "update", "INSERT DATA { <urn:s> <urn:last> 1 }".into()).unwrap();
    let csv =
        post(&client, &http, "query", "SELECT ?n { <urn:s> <urn:written> ?n }".into()).unwrap();
    assert_eq!(csv.lines().skip(1).map(str::to_owned).collect::<BTreeSet<_>>(), acknowledged);
    assert!(gateway.output().contains(
        "topology.toml is reloaded: added datacenter fr; added nodes fr-log, fr-1, fr-2"
    ));
}

#[test]
fn a_node_says_what_it_takes_over_from_its_file() {
    let home = Home::empty(BEAM).unwrap();
    for arguments in [&["topology", "init"][..], &["cert", "ca"], &["cert", "node"]] {
        succeeds(&home.run(arguments));
    }
    let file = home.path().join("topology.toml");
    let original = std::fs::read_to_string(&file).unwrap();
    let mut node =
        Process::spawn(&mut home.command(&["node", "--name", "dc1-1", "--data", "data"])).unwrap();
    node.wait_until("it listens", |output| output.contains("listens on")).unwrap();

    node.signal(Signal::HUP).unwrap();
    node.wait_until("it has reloaded", |output| {
        output.contains("no node or datacenter has changed")
    })
    .unwrap();
    let changes = [
        (
            format!("{original}[query]\nmemory_mib = 7\n"),
            "when this process restarts: [query] memory_mib",
        ),
        (format!("{original}colour = 1\n"), "unknown key `colour`"),
        (
            original.replace("\"log\", ", ""),
            "`roles` of node dc1-1 has changed, which needs a restart",
        ),
        (format!("{original}[log]\npreferred = \"dc1\"\n"), "is reloaded: changed [log] preferred"),
    ];
    for (text, says) in changes {
        std::fs::write(&file, text).unwrap();
        node.wait_until(says, |output| output.contains(says)).unwrap();
    }
    node.stop().unwrap();
}

impl Site {
    fn start() -> Site {
        let ports = lasting_ports(15).unwrap();
        let machine = |(name, offset): (&'static str, u16)| {
            let nodes = SocketAddr::new(ports.ip(), ports.port() + offset);
            (name, Machine { processes: Vec::new(), home: Home::empty(BEAM).unwrap(), nodes })
        };
        let mut site = Site(DATACENTERS.into_iter().zip((0..).step_by(3)).map(machine).collect());
        site.type_blocks(BEGINNING, || {});
        for datacenter in &DATACENTERS[..3] {
            for node in ["log", "1", "2"].map(|suffix| format!("{datacenter}-{suffix}")) {
                site.machine(datacenter)
                    .type_line(&format!("beam node --name {node} --data {node} --certs . &"));
            }
        }
        site.machine("va").type_line("beam status");
        site
    }

    fn machine(&mut self, name: &str) -> &mut Machine {
        self.0.get_mut(name).expect("the page names these machines")
    }

    /// Types every command of a section. Writes must go on after each block.
    fn follow(&mut self, heading: &str, until_next_write: impl Fn()) {
        let section =
            PAGE.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
        let last = section.rsplit("```sh\n").next().unwrap();
        assert!(last.contains("beam status\n"), "the section ends with a check");
        self.type_blocks(section, until_next_write);
    }

    fn type_blocks(&mut self, page: &str, after_block: impl Fn()) {
        for block in page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()) {
            let mut lines = block.lines();
            let place =
                lines.next().unwrap().strip_prefix("# On ").expect("each block names its machine");
            for line in lines {
                let line = self.on_loopback(line);
                self.machine(place).type_line(&line);
            }
            after_block();
        }
    }

    /// The line with the folders and ports of this test in place of the machines' addresses.
    fn on_loopback(&self, line: &str) -> String {
        let mut line = line.replacen("scp ", "cp ", 1);
        for (number, machine) in (1..).zip(DATACENTERS.map(|name| &self.0[name])) {
            line = line
                .replace(&format!("192.0.2.{number}:beam/"), machine.home.path().to_str().unwrap());
            line = line.replace(&format!("192.0.2.{number}"), &machine.nodes.to_string());
        }
        line
    }
}

impl Machine {
    fn type_line(&mut self, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        match &words[..] {
            ["beam", "status"] => {
                let look = || text(&self.home.run(&["status"]));
                let says = |status: &String| {
                    status.contains("HEALTHY      any one datacenter may be lost now")
                };
                eventually("it is healthy").every_ms(300).sees_blocking(look, says).unwrap();
            }
            ["beam", arguments @ .., "&"] => {
                let mut process = Process::spawn(&mut self.home.command(arguments)).unwrap();
                process.wait_until("it listens", |output| output.contains("listens on")).unwrap();
                self.processes.push(process);
            }
            ["kill", "$(jobs", "-p)"] => {
                self.processes.drain(..).for_each(|mut process| process.stop().unwrap())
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

/// The datacenters on the status page of a gateway; none unless it calls the cluster healthy.
fn datacenters_if_healthy(client: &Client, address: &str) -> Vec<String> {
    let body = client.get(format!("http://{address}/api/status")).send().unwrap().text().unwrap();
    let status: Value = serde_json::from_str(&body).unwrap();
    let datacenters = status["datacenters"].as_array().filter(|_| status["health"] == "healthy");
    datacenters
        .into_iter()
        .flatten()
        .map(|entry| entry["datacenter"].as_str().unwrap().to_owned())
        .collect()
}

/// Sends a query or an update. Returns the body of a successful response.
fn post(client: &Client, address: &str, kind: &str, sparql: String) -> reqwest::Result<String> {
    let request = client.post(format!("http://{address}/sparql")).body(sparql);
    let request = request
        .header("content-type", format!("application/sparql-{kind}"))
        .header("accept", "text/csv");
    request.send()?.error_for_status()?.text()
}
