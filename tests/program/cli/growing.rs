//! Follows docs/deploy/growing.md while a client writes.

use super::machines::{Machine, machines, post, type_blocks, write_during};
use crate::inputs::read_source;
use crate::processes::http_client;
use beam_testbed::eventually;
use std::collections::BTreeSet;

#[test]
fn a_single_node_grows_to_three_datacenters_without_losing_a_write() {
    let page = read_source("docs/deploy/growing.md");
    assert!(page.contains("\nbeam status\n"), "the page ends with a check");
    let mut machines = machines(["the first machine", "the second machine", "the third machine"]);
    machines[0].home.write("data.nq", "_:b <urn:loaded> \"once\" <urn:g> .\n");
    machines[0].type_line("beam serve data.nq");

    let (acknowledged, _) = write_during(&machines[0].http.clone(), |until_next_write| {
        until_next_write();
        type_blocks(&mut machines, &page, until_next_write);
    });

    // The others have all of it without the machine on which it began.
    machines[0].processes.clear();
    let client = http_client();
    let rows = |machine: &Machine, query: &str| {
        let ask = || post(&client, &machine.http, "query", query);
        let csv = eventually("the gateway answers").sees_blocking(ask, Result::is_ok).unwrap();
        Vec::from_iter(csv.unwrap().lines().skip(1).map(str::to_owned))
    };
    for machine in &machines[1..] {
        let found = BTreeSet::from_iter(rows(machine, "SELECT ?n { <urn:s> <urn:written> ?n }"));
        assert!(acknowledged.is_subset(&found), "lost: {:?}", acknowledged.difference(&found));
        assert_eq!(rows(machine, "SELECT ?o { ?s <urn:loaded> ?o }"), ["once"]);
    }
}
