//! The data directory and both backups of commit 7d04a5d5 open with all that those of 0.2.0 have,
//! and with the settings and the record of repairs that 0.3.0 has added.

use crate::cluster::Home;
use crate::released::{Gateway, assert_default_and_shop};
use crate::stored::{RELEASED_7D04A5D5, Sample};
use crate::{restore, restore_bucket};
use beam_client::{Client, ClientConfig, Timestamp};
use beam_remote::log::RemoteLog;
use beam_testbed::eventually;
use beam_testbed::output::succeeds;
use beam_wire::Role;
use beam_wire::message::repairs::{Repairs, Switch};
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions};

/// The version whose facts are in `past.tsv.zst`.
const PAST: &str = "1.63";

/// The end of the stored pause, in milliseconds since 1970.
const PAUSED_UNTIL: Timestamp = Timestamp(1_799_422_052_220);

#[tokio::test(flavor = "multi_thread")]
async fn the_data_opens_with_its_past_its_tokens_and_its_record_of_repairs() {
    let Some(sample) = RELEASED_7D04A5D5.or_skip() else { return };
    let home = Home::of_topology(&sample.file("topology.toml"));
    sample.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();

    // The past comes first: a write advances the time of the log, and the history ends by that
    // time.
    sample.assert_rows(&home, PAST, "past.tsv.zst");
    assert_loads_have_their_names(&home);
    assert_content(sample, &home, "1.65");
    assert_repairs_have_their_pause(&home).await.unwrap();

    let gateway = Gateway::start(&home);
    gateway.assert_token_is_accepted();
    gateway.assert_status("/db/shop/sparql", None, "200");
    gateway.assert_status("/sparql", None, "401");

    home.run_until_success(&["verify", "--scan"]).unwrap();
    cluster.stop().unwrap();
}

#[test]
fn the_backup_in_a_directory_is_restored() {
    let Some(sample) = RELEASED_7D04A5D5.or_skip() else { return };
    let home = restore(sample);
    let mut cluster = home.start();

    sample.assert_rows(&home, PAST, "past.tsv.zst");
    assert_content(sample, &home, "latest");
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored_to_two_versions() {
    let Some(sample) = RELEASED_7D04A5D5.or_skip() else { return };
    assert_content(sample, &restore_bucket(sample, "bucket.key", "latest").await.home, "latest");

    let past = restore_bucket(sample, "bucket.key", PAST).await;
    sample.assert_rows(&past.home, "latest", "past.tsv.zst");
}

/// Checks the last state of all databases, and then writes to `default`.
fn assert_content(sample: Sample, home: &beam_testbed::Home, at: &str) {
    let settings = [
        ("shop", "quota", "20GiB"),
        ("shop", "isolation", "snapshot"),
        ("rules", "inference", "rdfs-plus"),
    ];
    for (database, setting, value) in settings {
        let found = succeeds(&home.run(&["config", "get", setting, "--database", database]));
        assert_eq!(found.trim(), value, "{setting} of {database}");
    }

    let answer = |database, ask| succeeds(&home.run(&["query", ask, "--database", database]));
    assert_eq!(answer("rules", "ASK { ex:rex a ex:Animal }"), "true\n");

    let patched = "ASK { BIND(<urn:beam:function:blank-node>('patched') AS ?s) ?s <urn:p> 1 }";
    assert_eq!(answer("shop", patched), "true\n");

    assert_default_and_shop(sample, home, at);
    assert_context_is_used(home);
}

fn assert_context_is_used(home: &beam_testbed::Home) {
    let document = r#"{"@context": "https://example.org/context", "@id": "urn:ada", "name": "A"}"#;
    std::fs::write(home.path().join("ada.jsonld"), document).unwrap();
    succeeds(&home.run(&["load", "ada.jsonld"]));
    assert_eq!(succeeds(&home.run(&["query", "ASK { <urn:ada> ex:name 'A' }"])), "true\n");
}

/// The files are named in the entries of the log, which the backups have only from version 1.56.
fn assert_loads_have_their_names(home: &Home) {
    let history = home.succeeds(&["history", "--output", "json"]);
    for name in ["load-2-a48e8446", "words.nt", "load-18-201788aa", "notes.nq", "kinds.ttl"] {
        assert!(history.contains(name), "{name} is missing: {history}");
    }
}

/// The pause has ended, so `beam repairs list` leaves it out. The log nodes still report it.
async fn assert_repairs_have_their_pause(home: &Home) -> anyhow::Result<()> {
    let builder = Client::builder().topology(home.path().join("topology.toml"));
    let ClientConfig { env, tls, topology, .. } = builder.certs(home.certs()).load()?;
    let here = "127.0.0.1:0".parse()?;
    let endpoint = Endpoint::open(&env, here, tls, EndpointOptions::wan(env.random()).at(here))?;
    let peers = beam_server::caller::peers(&env, endpoint);
    let datacenters = topology.datacenters;
    let options = DirectoryOptions::default();
    let nodes = Directory::start(&env, &topology.zone, datacenters.clone(), &[Role::Log], options);
    let log = RemoteLog::new(&env, peers, nodes, datacenters[0].clone());

    let pause = async || Ok(log.exchange_repairs(Repairs::default()).await.repairs.switch);
    let is_stored = |switch: &Switch| switch.paused_until == Some(PAUSED_UNTIL);
    eventually("the log reports its pause").sees(pause, is_stored).await?;
    Ok(())
}
