//! Follows the manual to add, retire and replace a datacenter, while a client writes. There is no
//! DNS, and no process is ever restarted.

use super::machines::{Machine, machines, type_blocks, write_during};
use crate::inputs::read_source;
use crate::processes::{Expect, Home, Server, await_log, succeeds};
use beam_testbed::eventually;
use rustix::process::Signal;
use std::collections::BTreeSet;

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

#[test]
fn datacenters_are_added_retired_and_replaced_without_a_restart() {
    let mut machines = machines(["va", "ca", "ie", "fr", "uk"]);
    type_blocks(&mut machines, BEGINNING, &|| {});
    for (machine, datacenter) in machines.iter_mut().zip(["va", "ca", "ie"]) {
        for node in ["log", "1", "2"].map(|suffix| format!("{datacenter}-{suffix}")) {
            machine.type_line(&format!("beam node --name {node} --data {node} --certs . &"));
        }
    }
    machines[0].type_line("beam status");
    let gateway = machines[0].home.gateway("");

    let (acknowledged, errors) = write_during(gateway.address(), |until_next_write| {
        follow(&mut machines, "Add a datacenter", until_next_write);
        follow(&mut machines, "Retire a datacenter", until_next_write);
        await_healthy(&gateway, ["fr", "ie", "va"]);
        let [_, _, ie, ..] = &mut machines;
        ie.processes.clear();
        follow(&mut machines, "Replace a datacenter", until_next_write);
        await_healthy(&gateway, ["fr", "uk", "va"]);
    });
    assert!(errors.is_empty(), "writes have failed: {errors:?}");

    // Only nodes remain that the gateway did not know at its start. They have a quorum, and every
    // write.
    machines[0].processes.clear();
    gateway.update("INSERT DATA { <urn:s> <urn:last> 1 }").expect(204);
    let found = gateway.query("SELECT ?n { <urn:s> <urn:written> ?n }").rows();
    assert_eq!(BTreeSet::from_iter(found.split(' ').map(str::to_owned)), acknowledged);
    assert!(gateway.process.output().contains(
        "topology.toml is reloaded: added datacenter fr; added nodes fr-log, fr-1, fr-2"
    ));
}

/// Types every command of a section. Writes must go on after each block.
fn follow(machines: &mut [Machine], heading: &str, until_next_write: &dyn Fn()) {
    let page = read_source("docs/operate/datacenters.md");
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let last = section.rsplit("```sh\n").next().unwrap();
    assert!(last.contains("beam status\n"), "the section ends with a check");
    type_blocks(machines, section, until_next_write);
}

/// Waits until the status page of a gateway has these datacenters, and calls them healthy.
fn await_healthy(gateway: &Server, datacenters: [&str; 3]) {
    let look = || gateway.get("/api/status").reply().json();
    let has_followed = |status: &serde_json::Value| {
        let listed = status["datacenters"].as_array().into_iter().flatten();
        status["health"] == "healthy" && listed.map(|entry| &entry["datacenter"]).eq(&datacenters)
    };
    eventually("the gateway has followed").every_ms(300).sees_blocking(look, has_followed).unwrap();
}

#[test]
fn a_node_says_what_it_takes_over_from_its_file() {
    let home = Home::empty();
    for arguments in ["topology init", "cert ca", "cert node"] {
        succeeds(&home.run(arguments));
    }
    let original = home.read("topology.toml");
    let mut node = home.node("dc1-1", "");

    node.signal(Signal::HUP).unwrap();
    await_log(&mut node, "no node or datacenter has changed");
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
        home.write("topology.toml", text);
        await_log(&mut node, says);
    }
    node.stop().unwrap();
}
