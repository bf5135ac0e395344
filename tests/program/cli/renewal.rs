//! The certificates of commands and of the authority reach their end.

mod authorities;
mod publish;

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_certs::{Authority, Credentials, days};
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::free_address;
use beam_testbed::output::{fails, succeeds};
use beam_testbed::{Home, Process, name};
use beam_wire::env::Env;
use beam_wire::env::sim::SimDns;
use beam_wire::{ClientRole, Identity, Role};
use std::sync::Arc;
use std::time::Duration;

fn env() -> Env {
    Env::real(Arc::new(SimDns::default()))
}

/// A directory with a topology of these nodes, in one datacenter and without DNS.
fn home_with(nodes: &[(&str, &[Role])]) -> Home {
    let mut topology = "cluster = \"beam\"\n[verdicts]\nslots_log2 = 14\n[[datacenter]]\nname = \
                        \"va\"\n"
        .to_owned();
    for (node, roles) in nodes {
        let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
        let address = free_address().unwrap();
        topology += &format!(
            "[[node]]\nname = {node:?}\ndatacenter = \"va\"\nroles = {roles:?}\naddress = \
             \"{address}\"\n"
        );
    }
    let home = Home::empty(BEAM).unwrap();
    std::fs::write(home.path().join("topology.toml"), topology).unwrap();
    home
}

/// Starts a node, whose data directory has its name.
fn node(home: &Home, name: &str, options: &[&str]) -> Process {
    let mut process =
        Process::spawn(home.command(&["node", "--name", name, "--data", name]).args(options))
            .unwrap();
    process.wait_until("it listens", |output| output.contains("listens on")).unwrap();
    process
}

fn metrics(address: &str) -> String {
    let response =
        plain_http().no_proxy().build().unwrap().get(format!("http://{address}/metrics")).send();
    response.unwrap().text().unwrap()
}

#[test]
fn a_writer_says_that_its_certificate_has_expired_and_goes_on_with_a_new_one() {
    let home = Home::empty(BEAM).unwrap();
    let http = free_address().unwrap().to_string();
    let _server = serve(&home, &["--listen", &http]);
    let certs = home.path().join("beam-data/certs");
    let authority = Authority::load(&certs).unwrap();
    let identity = Identity::client(authority.cluster().clone(), name("backup"), ClientRole::Admin);
    authority.issue(&env(), &identity, Duration::from_secs(5)).unwrap().save(&certs).unwrap();

    let url = format!("file://{}/bucket", home.path().display());
    let mut writer =
        Process::spawn(&mut home.command(&["backup", &url, "--follow", "--client", "backup"]))
            .unwrap();
    let is_reason =
        |line: &str| line.contains("cannot connect to dc1-1") && line.contains("it has expired");
    writer.wait_until("it logs the reason", |output| output.lines().any(is_reason)).unwrap();

    succeeds(&home.run(&["cert", "client", "backup"]));
    home.run_until_success(&["update", "--archived", "INSERT DATA { <urn:a> <urn:p> 1 }"]).unwrap();

    let expiry = Credentials::load(&certs, "backup").unwrap().not_after().as_secs();
    let metrics = metrics(&http);
    assert!(metrics.contains(&format!("client=\"backup\"}} {expiry}\n")), "{metrics}");
}

#[test]
fn a_database_starts_while_its_authority_ends() {
    let with_authority = |lifetime| {
        let home = Home::empty(BEAM).unwrap();
        let authority = Authority::create(&env(), &name("beam"), lifetime).unwrap();
        succeeds(&home.run(&["topology", "init"]));
        authority.save(&home.path().join("beam-data/certs")).unwrap();
        home
    };

    let home = with_authority(days(10));
    let _server = serve(&home, &[]);
    let status = succeeds(&home.run(&["status"]));
    assert!(
        status.contains("DEGRADED     the certificate authority of dc1-1 expires in 9 days"),
        "{status}"
    );
    fails(&home.run(&["cert", "client", "alice"]), 1, &["beam cert ca --roll"]);
    succeeds(&home.run(&["cert", "ca", "--roll"]));
    succeeds(&home.run(&["cert", "client", "alice"]));

    let home = with_authority(Duration::ZERO);
    let server = serve(&home, &[]);
    assert!(
        server.output().contains("has reached its end, and was replaced"),
        "{}",
        server.output()
    );
    assert!(succeeds(&home.run(&["status"])).contains("HEALTHY"));
}
