//! The topology file of a gateway is changed by mistake.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::{free_address, lasting_ports};
use beam_testbed::{Home, Process};
use beam_wire::topology::Topology;
use std::fs;

#[test]
fn a_gateway_keeps_its_nodes_until_a_new_one_answers() {
    let home = Home::empty(BEAM).unwrap();
    let mut server = serve(&home, &[]);
    let http = free_address().unwrap().to_string();
    let mut gateway = Process::spawn(&mut home.command(&["http", "--listen", &http])).unwrap();
    gateway.wait_until("it listens", |output| output.contains("SPARQL endpoint")).unwrap();
    let client = plain_http().no_proxy().build().unwrap();
    let write = || {
        let request = client
            .post(format!("http://{http}/sparql"))
            .header("content-type", "application/sparql-update");
        request.body("INSERT DATA { <urn:a> <urn:p> 1 }").send().unwrap().status()
    };

    let file = home.path().join("topology.toml");
    let original = fs::read_to_string(&file).unwrap();
    fs::write(&file, original.replace("dc1-1", "dc1-l")).unwrap();
    gateway
        .wait_until("it warns", |output| {
            output.contains("no api node of the changed topology answers")
        })
        .unwrap();
    assert_eq!(write(), 204);

    // The node moves only after the gateway has read its new address.
    let old = Topology::load(&file).unwrap().nodes[0].address.to_string();
    fs::write(&file, original.replace(&old, &lasting_ports(1).unwrap().to_string())).unwrap();
    gateway.wait_until("it has reloaded", |output| output.contains("added node dc1-1")).unwrap();
    assert_eq!(write(), 204);
    server.stop().unwrap();
    let _server = serve(&home, &[]);
    assert_eq!(write(), 204);
}
