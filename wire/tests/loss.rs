//! What lost packets cost over a long distance: simulated, so that times are exact.

mod common;

use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::message::log::{LogTail, Proposal, Proposals};
use beam_wire::quic::CallOptions;
use common::{Cluster, Node, version};
use std::time::Duration;

const ONE_WAY: Duration = Duration::from_millis(40);

/// Two nodes, between which packets are lost.
fn far_apart(world: &SimWorld, loss: f64) -> (Node, Node) {
    world.net().set_default_link(Link { loss, ..Link::of(ONE_WAY) });
    let cluster = Cluster::new(&world.env("authority"));
    let log = cluster.node(
        &world.env("log"),
        "10.0.1.1:7100",
        "spiffe://beam/dc/va/node/log-va/role/log",
    );
    (
        log,
        cluster.node(
            &world.env("api"),
            "10.0.2.1:7100",
            "spiffe://beam/dc/ie/node/api-ie/role/api",
        ),
    )
}

/// The 99th percentile of small calls, in round trips.
fn slow_calls(loss: f64) -> f64 {
    SimWorld::run(1, |world| async move {
        let (log, api) = far_apart(&world, loss);
        let peer = api.dial(&log).await.unwrap();
        let mut took = Vec::new();
        for _ in 0..2000 {
            let asked = api.env.now();
            assert_eq!(
                peer.ask(&LogTail { linearizable: true, forwarded: false }, api.soon()).await,
                Ok(version(7))
            );
            took.push(api.env.now() - asked);
            api.env.sleep(Duration::from_millis(20)).await;
        }
        took.sort_unstable();
        took[1980].as_secs_f64() / (2 * ONE_WAY).as_secs_f64()
    })
}

#[test]
fn a_lost_packet_does_not_delay_small_calls() {
    assert!(slow_calls(0.0) < 1.02);
    assert!(slow_calls(0.02) < 1.1, "{}", slow_calls(0.02));
}

#[test]
fn random_loss_does_not_limit_the_rate() {
    const ITEMS: u64 = 2000;
    const ITEM_BYTES: usize = 32 << 10;
    let rate = SimWorld::run(2, |world| async move {
        let (log, api) = far_apart(&world, 0.005);
        let peer = api.dial(&log).await.unwrap();
        let call = peer.call(&common::Append, CallOptions::default()).await.unwrap();
        let (mut items, mut replies) = call.split();
        let began = api.env.now();
        let sending = async {
            for _ in 0..ITEMS {
                let proposal = Proposal { origin: None, body: vec![7; ITEM_BYTES].into() };
                items.send(&Proposals { proposals: vec![proposal] }).await.unwrap();
            }
        };
        let receiving = async {
            for _ in 0..ITEMS {
                replies.next().await.unwrap().unwrap();
            }
        };
        tokio::join!(sending, receiving);
        ITEMS as f64 * ITEM_BYTES as f64 / (api.env.now() - began).as_secs_f64()
    });
    assert!(rate > 20e6, "{rate} bytes/s");
}
