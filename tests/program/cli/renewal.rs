//! The certificates of commands and of the authority reach their end.

mod authorities;
mod publish;

use crate::processes::{Expect, Home, fails, http_client, succeeds, without_dns};
use beam_certs::{Authority, Credentials, days};
use beam_testbed::{TopologyBuilder, name};
use beam_wire::env::Env;
use beam_wire::env::sim::SimDns;
use beam_wire::{ClientRole, Identity, Role};
use std::sync::Arc;
use std::time::Duration;

fn env() -> Env {
    Env::real(Arc::new(SimDns::default()))
}

/// A directory with these nodes in one datacenter, and without certificates.
fn home_with(nodes: &[(&str, &[Role])]) -> Home {
    let mut builder = TopologyBuilder::new(&["va"]);
    for (node, roles) in nodes {
        builder = builder.node(node, "va", roles);
    }
    Home::with_topology(&without_dns(builder))
}

fn metrics(address: &str) -> String {
    http_client().get(format!("http://{address}/metrics")).expect(200).text()
}

#[test]
fn a_writer_says_that_its_certificate_has_expired_and_goes_on_with_a_new_one() {
    let home = Home::empty();
    let server = home.serve("");
    let certs = home.path("beam-data/certs");
    let authority = Authority::load(&certs).unwrap();
    let identity = Identity::client(authority.cluster().clone(), name("backup"), ClientRole::Admin);
    authority.issue(&env(), &identity, Duration::from_secs(5)).unwrap().save(&certs).unwrap();

    let url = format!("file://{}", home.path("bucket").display());
    let mut writer = home.spawn(&["backup", &url, "--follow", "--client", "backup"]);
    let is_reason =
        |line: &str| line.contains("cannot connect to dc1-1") && line.contains("it has expired");
    writer.wait_until("it logs the reason", |output| output.lines().any(is_reason)).unwrap();

    succeeds(&home.run("cert client backup"));
    home.run_until_success(&["update", "--archived", "INSERT DATA { <urn:a> <urn:p> 1 }"]);

    let expiry = Credentials::load(&certs, "backup").unwrap().not_after().as_secs();
    let metrics = metrics(server.address());
    assert!(metrics.contains(&format!("client=\"backup\"}} {expiry}\n")), "{metrics}");
}

/// A directory for `beam serve`, whose authority ends after this time.
fn with_authority(lifetime: Duration) -> Home {
    let home = Home::empty();
    let authority = Authority::create(&env(), &name("beam"), lifetime).unwrap();
    succeeds(&home.run("topology init"));
    authority.save(&home.path("beam-data/certs")).unwrap();
    home
}

#[test]
fn an_authority_that_ends_soon_is_a_finding_and_must_be_rolled() {
    let home = with_authority(days(10));
    let _server = home.serve("");
    let status = succeeds(&home.run("status"));
    assert!(
        status.contains("DEGRADED     the certificate authority of dc1-1 expires in 9 days"),
        "{status}"
    );
    fails(&home.run("cert client alice"), 1, &["beam cert ca --roll"]);
    succeeds(&home.run("cert ca --roll"));
    succeeds(&home.run("cert client alice"));
}

#[test]
fn an_authority_that_has_ended_is_replaced_at_the_start() {
    let home = with_authority(Duration::ZERO);
    let server = home.serve("");
    assert!(
        server.process.output().contains("has reached its end, and was replaced"),
        "{}",
        server.process.output()
    );
    assert!(succeeds(&home.run("status")).contains("HEALTHY"));
}
