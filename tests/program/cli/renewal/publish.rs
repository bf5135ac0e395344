//! `beam cert renew --publish`. `tests/deploy/renewal.sh` does the same under load, with
//! certificates that expire meanwhile.

use super::{env, home_with, metrics};
use crate::processes::{Home, fails, succeeds};
use beam_certs::{CredentialFiles, Credentials};
use beam_server::local::ports::free_address;
use beam_testbed::eventually;
use beam_wire::Role;
use serde_json::{Value, json};
use std::fs;

fn script(home: &Home, script: &str) {
    succeeds(&home.shell(script).output().unwrap());
}

/// Waits until `name` would start with the certificate that the authority has for it, although its
/// own files are older.
fn await_renewal(home: &Home, name: &str) {
    let newest = Credentials::load(&home.path("certs"), name).unwrap();
    let copied = home.path("copied");
    assert_ne!(Credentials::load(&copied, name).unwrap().certificate(), newest.certificate());
    let files = CredentialFiles::new(copied, name, Some(home.path(name)));
    let is_renewed = || files.load(&env()).unwrap().certificate() == newest.certificate();
    eventually(format!("{name} has its renewal"))
        .sees_blocking(is_renewed, |is_so| *is_so)
        .unwrap();
}

#[test]
fn renewals_reach_nodes_and_gateways_without_copying_files() {
    let home = home_with(&[("one", &Role::ALL), ("two", &[Role::Api])]);
    // The shorter the lifetime of the gateway's certificate is, the more often it asks.
    script(
        &home,
        r#"beam cert ca; beam cert node; beam cert client gateway --lifetime 5m; beam cert client thief
           cp -r certs second; rm second/one.key second/thief.key
           cp -r certs copied; rm copied/ca.key"#,
    );
    fails(
        &home.run("cert renew --publish one"),
        1,
        &["nothing was renewed, because no node answers"],
    );

    let address = free_address().unwrap().to_string();
    let start_one = || home.node("one", &format!("--certs copied --metrics {address}"));
    let mut one = start_one();
    let _gateway = home.gateway("--certs copied --client gateway --state gateway");
    let key = fs::read(home.path("certs/one.key")).unwrap();
    let report = home.json("cert renew --publish one two gateway");
    assert_eq!(report["files"], json!(["certs/gateway.pem", "certs/one.pem", "certs/two.pem"]));
    let states: Vec<&Value> =
        report["nodes"].as_array().unwrap().iter().map(|node| &node["state"]).collect();
    assert_eq!(states, ["stored", "unreachable"]);
    assert_eq!(fs::read(home.path("certs/one.key")).unwrap(), key);
    await_renewal(&home, "one");
    let expiry = Credentials::load(&home.path("certs"), "one").unwrap().not_after().as_secs();
    let has_renewal = |metrics: &String| metrics.contains(&format!("node=\"one\"}} {expiry}\n"));
    eventually("it uses the renewal").sees_blocking(|| metrics(&address), has_renewal).unwrap();

    // After a restart, the first node still has its own renewal, and that of the node that was
    // down.
    one.stop().unwrap();
    let _one = start_one();
    assert!(has_renewal(&metrics(&address)));
    let _two = home.node("two", "--certs copied");
    await_renewal(&home, "two");
    await_renewal(&home, "gateway");
    let shown = succeeds(&home.run("cert show --certs copied --state two"));
    assert!(shown.contains("two/two.renewed"), "{shown}");

    // A second machine with the authority learns from the cluster that a key was revoked.
    script(&home, "beam cert revoke thief; beam cert renew --publish");
    fails(&home.run("cert renew --publish thief --certs second"), 1, &["its key was revoked"]);
    let certificate = |dir: &str| fs::read(home.path(dir).join("thief.pem")).unwrap();
    assert_eq!(certificate("second"), certificate("copied"));
}
