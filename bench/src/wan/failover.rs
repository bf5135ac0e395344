//! Faults while clients write from every datacenter: the longest time without an acknowledged
//! write, and the time until full health.

use super::cluster::{Cluster, LEADER_RETURNS_WITHIN};
use super::operation::Site;
use super::run::{Failover, Writers};
use anyhow::Result;
use beam_server::local::checks::leader_datacenter;
use beam_wire::env::Task;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Writers in each datacenter. Each waits for its acknowledgement before it writes again.
pub const WRITERS: usize = 16;
/// The longest pause of a writer between two writes. Pauses are random, so that writers do not run
/// in step.
pub const PAUSE_MAX_MS: usize = 50;
/// The time before a fault, for comparison; and between the end of a fault and the end of the
/// writers, at least.
const CALM: Duration = Duration::from_secs(3);
/// The duration of a fault.
const FAULT: Duration = Duration::from_secs(6);
/// Acknowledged writes are counted in intervals of this length.
const INTERVAL: Duration = Duration::from_millis(100);

/// What fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    LeaderKilled,
    LeaderCut,
    FollowerCut,
}

impl Fault {
    /// All of them.
    pub const ALL: [Fault; 3] = [Fault::LeaderKilled, Fault::LeaderCut, Fault::FollowerCut];

    /// What happens, in a few words.
    pub fn name(self) -> &'static str {
        match self {
            Fault::LeaderKilled => "the leader is killed",
            Fault::LeaderCut => "the leader's datacenter is cut off",
            Fault::FollowerCut => "a follower's datacenter is cut off",
        }
    }
}

/// The writers of one datacenter.
struct Writing {
    ledger: Arc<Ledger>,
    _tasks: Vec<Task>,
}

#[derive(Default)]
struct Ledger {
    acknowledged: Mutex<Vec<Instant>>,
    failed: AtomicU64,
}

/// Injects a fault, ends it, and waits until the cluster is healthy.
pub async fn measure(cluster: &mut Cluster, sites: &[Site], fault: Fault) -> Result<Failover> {
    let env = sites[0].env.clone();
    let home = leader_datacenter(&sites[0].client).await?;
    let node = cluster.log_node(cluster.position(&home)).clone();
    let followers = || cluster.topology.datacenters.iter().filter(|other| **other != home);
    let datacenter =
        if fault == Fault::FollowerCut { followers().next_back().expect("three") } else { &home }
            .clone();
    let began = env.now();
    let writing: Vec<Writing> = sites.iter().map(Writing::start).collect();
    env.sleep(CALM).await;

    let from = env.now();
    match fault {
        Fault::LeaderKilled => cluster.nodes.kill(&[node]).await,
        Fault::LeaderCut | Fault::FollowerCut => cluster.isolate(&datacenter),
    }
    env.sleep_until(from + FAULT).await;
    let until = env.now();
    match fault {
        Fault::LeaderKilled => cluster.nodes.start_missing().await?,
        Fault::LeaderCut | Fault::FollowerCut => cluster.wan.heal(),
    }
    cluster.wait_until_healthy(sites).await?;
    let healthy = env.now();
    cluster.wait_for_preferred_leader(sites, LEADER_RETURNS_WITHIN).await?;
    let led = env.now();
    env.sleep_until(until + CALM).await;

    let ended = env.now();
    let clients: Vec<Writers> = sites
        .iter()
        .zip(&writing)
        .map(|(site, writing)| {
            let times =
                writing.ledger.acknowledged.lock().expect("no panic while it is locked").clone();
            let gap = |from, until| gap(&times, from, until).as_secs_f64() * 1e3;
            let last = times.iter().rev().find(|time| **time <= from).copied().unwrap_or(from);
            Writers {
                datacenter: site.datacenter.clone(),
                survives: fault == Fault::LeaderKilled || site.datacenter != datacenter,
                // The first writes also connect.
                before_ms: gap(began + CALM / 3, from),
                during_ms: gap(last, until),
                after_ms: gap(until, ended),
                repetitions_ms: Vec::new(),
                failed: writing.ledger.failed.load(Relaxed),
                acknowledged: counts(&times, began, ended),
            }
        })
        .collect();
    let seconds = |time: Instant| (time - began).as_secs_f64();
    Ok(Failover {
        fault: fault.name().to_owned(),
        datacenter,
        from_s: seconds(from),
        until_s: seconds(until),
        healthy_after_s: (healthy - until).as_secs_f64(),
        leader_back_after_s: (led - until).as_secs_f64(),
        clients,
    })
}

impl Writing {
    fn start(site: &Site) -> Writing {
        let ledger = Arc::new(Ledger::default());
        let write = |_| {
            let (site, ledger) = (site.clone(), ledger.clone());
            let env = site.env.clone();
            env.tasks().serve("bench.write", async move {
                loop {
                    match site.write().await {
                        Ok(()) => {
                            ledger
                                .acknowledged
                                .lock()
                                .expect("no panic while it is locked")
                                .push(site.env.now());
                        }
                        Err(_) => _ = ledger.failed.fetch_add(1, Relaxed),
                    }
                    site.env
                        .sleep(Duration::from_millis(site.env.random_below(PAUSE_MAX_MS) as u64))
                        .await;
                }
            })
        };
        Writing { _tasks: (0..WRITERS).map(write).collect(), ledger }
    }
}

/// The longest part of an interval without an event. `times` ascend.
pub fn gap(times: &[Instant], from: Instant, until: Instant) -> Duration {
    let within = times.iter().copied().filter(|time| (from..until).contains(time));
    let ends: Vec<Instant> = [from].into_iter().chain(within).chain([until]).collect();
    ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

fn counts(times: &[Instant], from: Instant, until: Instant) -> Vec<u32> {
    let place = |time: Instant| ((time - from).as_millis() / INTERVAL.as_millis()) as usize;
    let mut counts = vec![0; place(until) + 1];
    for time in times.iter().filter(|time| **time <= until) {
        counts[place(*time)] += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn a_gap_ends_with_its_interval() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let times = [10, 20, 90, 100, 300].map(at);
        assert_eq!(gap(&times, at(0), at(95)), Duration::from_millis(70));
        assert_eq!(gap(&times, at(95), at(99)), Duration::from_millis(4));
        assert_eq!(
            gap(&times, at(200), at(1000)),
            Duration::from_millis(700),
            "there is none after 300 ms"
        );
        assert_eq!(counts(&times, start, at(310)), [3, 1, 0, 1]);
    }
}
