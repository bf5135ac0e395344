//! The emulated WAN over real UDP.

mod common;

use beam_eventually::eventually;
use beam_wire::env::Env;
use beam_wire::env::sim::SimDns;
use beam_wire::env::wan::{EmulatedWan, Link};
use beam_wire::message::log::LogTail;
use common::{Cluster, Node, version};
use std::sync::Arc;
use std::time::Duration;

const LOG_VA: &str = "spiffe://beam/dc/va/node/log-va/role/log";
const API_IE: &str = "spiffe://beam/dc/ie/node/api-ie/role/api";

/// Two datacenters.
fn far_apart(one_way: Duration) -> (EmulatedWan<&'static str>, Env, Node, Node) {
    let link = Link { one_way, ..Link::default() };
    let wan = EmulatedWan::start(move |a: &&str, b: &&str| (a != b).then_some(link)).unwrap();
    let env = Env::with_sockets(Arc::new(SimDns::default()), wan.sockets("va"));
    let cluster = Cluster::new(&env);
    let node = |place: &'static str, name: &str, uri: &str| {
        let env = Env::with_sockets(Arc::new(SimDns::default()), wan.sockets(place));
        cluster.node_with(&env.child(name), "127.0.0.1:0", uri, beam_certs::days(1), |options| {
            options.keep_alive = Duration::from_millis(200);
            options.idle_timeout = Duration::from_millis(1000);
        })
    };
    let (log, api) = (node("va", "log", LOG_VA), node("ie", "api", API_IE));
    (wan, env, log, api)
}

fn tail() -> LogTail {
    LogTail { linearizable: true, forwarded: false }
}

#[tokio::test]
async fn packets_are_delayed() {
    let (_wan, env, log, api) = far_apart(Duration::from_millis(40));
    let peer = api.dial(&log).await.unwrap();
    let asked = env.now();
    assert_eq!(peer.ask(&tail(), api.soon()).await, Ok(version(7)));
    // With a real clock, only the minimum can be checked.
    assert!(env.now() - asked >= Duration::from_millis(80));
    assert!(peer.rtt() >= Duration::from_millis(80));
}

#[tokio::test]
async fn a_network_partition_breaks_connections_until_it_ends() {
    let (wan, _env, log, api) = far_apart(Duration::from_millis(2));
    let peer = api.dial(&log).await.unwrap();
    wan.part(&["va"], &["ie"]);
    peer.closed().await;
    assert!(api.dial(&log).await.is_err());
    wan.heal();
    let dial = async || Ok(api.dial(&log).await.map(drop));
    eventually("the log node answers")
        .every_ms(50)
        .sees(dial, Result::is_ok)
        .await
        .unwrap()
        .unwrap();
    let peer = api.dial(&log).await.unwrap();
    assert_eq!(peer.ask(&tail(), api.soon()).await, Ok(version(7)));
}

#[tokio::test]
async fn a_killed_node_releases_its_port() {
    let (_wan, env, log, api) = far_apart(Duration::from_millis(2));
    api.dial(&log).await.unwrap();
    let address = log.address();
    log.env.tasks().kill();
    log.env.tasks().join().await;
    drop(log);
    let cluster = Cluster::new(&env);
    let again = cluster.node(&env.child("log"), &address.to_string(), LOG_VA);
    assert_eq!(again.address(), address);
}
