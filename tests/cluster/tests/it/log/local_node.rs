//! How the loss of the local log node affects a caller.

use super::nodes::LogNodes;
use super::story;
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::{amount, ms, seconds};
use beam_wire::env::Env;
use beam_wire::message::log::Entry;
use std::time::Duration;

/// A caller whose local log node is a follower, and that node.
fn caller_near_follower(nodes: &mut LogNodes, leader: &str) -> (RemoteLog, &'static str) {
    let (host, datacenter) = [("log-va", "va"), ("log-or", "or"), ("log-ie", "ie")]
        .into_iter()
        .find(|(host, _)| *host != leader)
        .unwrap();
    (nodes.client(datacenter), host)
}

/// The longest latency of sequential tail calls, and of sequential appends.
async fn longest(env: &Env, client: &RemoteLog, within: Duration) -> [Duration; 2] {
    let until = env.now() + within;
    let tails = async {
        let mut longest = Duration::ZERO;
        while env.now() < until {
            let began = env.now();
            client.tail(true, began + ms(10_000)).await.unwrap();
            longest = longest.max(env.now() - began);
            env.sleep(ms(20)).await;
        }
        longest
    };
    let appends = async {
        let (appender, mut longest) = (client.appender(), Duration::ZERO);
        while env.now() < until {
            let began = env.now();
            appender.append("x".into(), began + ms(10_000)).await.unwrap();
            longest = longest.max(env.now() - began);
            env.sleep(ms(20)).await;
        }
        longest
    };
    futures::future::join(tails, appends).await.into()
}

/// The log node that accepts an append.
async fn accepting_node(nodes: &LogNodes, client: &RemoteLog) -> String {
    let index = nodes.append(client, "x").await.index;
    let entries = client.read(None, index, true).next().await.unwrap().unwrap();
    let Entry::Data { origin, .. } = &entries.entries[0] else { panic!("no data") };
    origin.node.to_string()
}

#[test]
fn only_the_first_calls_notice_an_unresponsive_local_log_node() {
    for (seed, dies) in [(70, true), (71, false)] {
        story(seed, async |mut nodes| {
            let leader = nodes.wait_for_leader().await;
            let (client, host) = caller_near_follower(&mut nodes, &leader);
            let before = longest(&nodes.env, &client, ms(10_000)).await;
            assert_eq!(accepting_node(&nodes, &client).await, host);
            if dies {
                nodes.kill(host, Loss::Unsynced);
            } else {
                nodes.cut_off_host(host);
            }
            let first = longest(&nodes.env, &client, ms(5000)).await;
            let after = longest(&nodes.env, &client, seconds(amount(20, 90))).await;
            println!(
                "seed {seed}: a tail and an append took {before:?} at most, then {first:?}, and \
                 from then on {after:?}"
            );
            // Below the timeouts of connections (4 s) and dials (2 s).
            assert!(first[0] < ms(800) && first[1] < ms(2200), "{first:?}");
            let most = before.iter().max().unwrap().mul_f64(1.3);
            assert!(after.iter().all(|longest| *longest < most), "{after:?}, before {before:?}");

            if dies {
                nodes.start(host).await;
            } else {
                nodes.world.net().heal();
            }
            // The first call triggers a probe; later calls use the node again.
            client.tail(true, nodes.deadline_in(10)).await.unwrap();
            nodes.env.sleep(ms(3000)).await;
            client.tail(true, nodes.deadline_in(10)).await.unwrap();
            nodes.env.sleep(ms(3000)).await;
            assert_eq!(accepting_node(&nodes, &client).await, host);
        });
    }
}
