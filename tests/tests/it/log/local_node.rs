//! How the loss of the local log node affects a caller.

use super::cluster::Cluster;
use super::{ms, story};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::log::Entry;
use std::time::Duration;

/// A caller whose local log node is a follower, and that node.
fn caller_near_follower(cluster: &mut Cluster, leader: &str) -> (RemoteLog, &'static str) {
    let (host, datacenter) = [("log-va", "va"), ("log-or", "or"), ("log-ie", "ie")]
        .into_iter()
        .find(|(host, _)| *host != leader)
        .unwrap();
    (cluster.client(datacenter), host)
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
async fn accepting_node(cluster: &Cluster, client: &RemoteLog) -> String {
    let index = client.append(vec!["x".into()], cluster.deadline_in(10)).await.unwrap()[0].index;
    let entries = client.read(None, index, true).next().await.unwrap().unwrap();
    let Entry::Data { origin, .. } = &entries.entries[0] else { panic!("no data") };
    origin.node.to_string()
}

#[test]
fn only_the_first_calls_notice_an_unresponsive_local_log_node() {
    for (seed, dies) in [(70, true), (71, false)] {
        story(seed, async |mut cluster| {
            let leader = cluster.wait_for_leader().await;
            let (client, host) = caller_near_follower(&mut cluster, &leader);
            let before = longest(&cluster.env, &client, ms(10_000)).await;
            assert_eq!(accepting_node(&cluster, &client).await, host);
            if dies {
                cluster.kill(host, Loss::Unsynced);
            } else {
                cluster.cut_off_host(host);
            }
            let first = longest(&cluster.env, &client, ms(5000)).await;
            let after = longest(&cluster.env, &client, ms(90_000)).await;
            println!(
                "seed {seed}: a tail and an append took {before:?} at most, then {first:?}, and \
                 from then on {after:?}"
            );
            // Below the timeouts of connections (4 s) and dials (2 s).
            assert!(first[0] < ms(800) && first[1] < ms(2200), "{first:?}");
            let most = before.iter().max().unwrap().mul_f64(1.3);
            assert!(after.iter().all(|longest| *longest < most), "{after:?}, before {before:?}");

            if dies {
                cluster.start(host).await;
            } else {
                cluster.world.net().heal();
            }
            // The first call triggers a probe; later calls use the node again.
            client.tail(true, cluster.deadline_in(10)).await.unwrap();
            cluster.env.sleep(ms(3000)).await;
            client.tail(true, cluster.deadline_in(10)).await.unwrap();
            cluster.env.sleep(ms(3000)).await;
            assert_eq!(accepting_node(&cluster, &client).await, host);
        });
    }
}
