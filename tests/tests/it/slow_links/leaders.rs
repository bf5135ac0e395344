//! A leader whose keepalives pass, but whose entries do not.

use super::{DATACENTERS, Site, batch, large_batch, mbit, others};
use anyhow::{Result, ensure};
use beam_disk::sim::Loss;
use beam_testbed::{eventually, name};
use beam_tests::{ms, seconds, with_large_stack};
use beam_wire::env::sim::{Bottleneck, SimWorld};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
enum Fault {
    LargePacketsOut,
    LargePacketsIn,
    ThinUplink,
}

impl Fault {
    fn set(self, site: &Site, is_on: bool) {
        let directions = |other| match self {
            Fault::LargePacketsOut => site.directions("va", other),
            Fault::LargePacketsIn => site.directions(other, "va"),
            Fault::ThinUplink => Vec::new(),
        };
        for (from, to) in others("va").flat_map(directions) {
            site.cluster.world.net().limit_packets(from, to, is_on.then_some(1100));
        }
        if matches!(self, Fault::ThinUplink) {
            site.limit_uplink("va", is_on.then_some(Bottleneck { queue: ms(20), ..mbit(1) }));
        }
    }
}

async fn warnings(site: &Site, datacenter: &str) -> Result<String> {
    let node = name(&format!("log-{datacenter}"));
    Ok(site
        .log
        .status(&node, site.env.now() + seconds(5))
        .await?
        .warnings
        .into_iter()
        .map(|warning| warning.message)
        .collect::<String>())
}

async fn replace(world: SimWorld, fault: Fault) -> Result<()> {
    let mut site = Site::start(world).await?;
    let in_va = site.cluster.log(&name("va"))?;
    fault.set(&site, true);

    let facts = if matches!(fault, Fault::ThinUplink) { large_batch(0) } else { batch(0, 1, 4000) };
    let (written, slowest) =
        site.beside_small_calls(&["or", "ie"], site.client("or").write(facts)).await?;
    written?;
    println!("{fault:?}: {slowest:?}");
    ensure!(slowest < seconds(5), "{fault:?}: a small call took {slowest:?}");
    let successor = site.leader().await?;
    ensure!(successor.0 != "log-va", "{fault:?}");

    let ((), slowest) = site.beside_small_calls(&["or", "ie"], site.env.sleep(seconds(40))).await?;
    ensure!(
        slowest < seconds(1) && site.leader().await? == successor,
        "{fault:?}: leadership has moved again"
    );
    let warnings = in_va
        .status(&name("log-va"), site.env.now() + seconds(5))
        .await?
        .warnings
        .into_iter()
        .map(|warning| warning.message)
        .collect::<String>();
    let names_links = warnings.contains("stepped down")
        && ["log-ie", "log-or"].iter().all(|to| warnings.contains(to));
    // In that direction, the keepalives are no longer acknowledged either, so the others replace
    // the leader.
    ensure!(names_links || matches!(fault, Fault::LargePacketsIn), "{fault:?}: {warnings}");

    fault.set(&site, false);
    let leads = async || site.leader().await;
    eventually("leadership returns")
        .within(seconds(90))
        .sees(leads, |(leader, _)| leader == "log-va")
        .await?;
    Ok(())
}

#[test]
fn a_leader_that_commits_nothing_is_replaced_and_returns_only_when_it_is_sound() {
    for fault in [Fault::LargePacketsOut, Fault::LargePacketsIn, Fault::ThinUplink] {
        with_large_stack(move || SimWorld::run(11, |world| replace(world, fault)));
    }
}

/// During the election, a stream of appends may turn to the old leader, which cannot pass a large
/// entry on.
#[test]
fn a_large_write_does_not_wait_behind_the_thin_uplink_of_an_old_leader() {
    for seed in [1, 4] {
        with_large_stack(move || SimWorld::run(seed, |world| replace(world, Fault::ThinUplink)));
    }
}

/// While an operator changes the timers in the topology, a voter may refuse its vote for longer
/// than the leader expects.
#[test]
fn a_leader_is_replaced_although_a_voter_has_a_much_longer_lease() {
    for (lease, replaced_within) in [(seconds(5), seconds(12)), (seconds(12), seconds(35))] {
        with_large_stack(move || {
            SimWorld::run(14, async |world| {
                let mut site = Site::start(world).await?;
                site.cluster.kill_node(&name("log-ie"), Loss::Nothing).await;
                Arc::make_mut(&mut site.cluster.topology).log.election =
                    Some((lease * 5 / 7, lease));
                site.cluster.start_node(&name("log-ie")).await?;
                site.env.sleep(seconds(5)).await;
                ensure!(site.leader().await?.0 == "log-va");

                Fault::LargePacketsOut.set(&site, true);
                let began = site.env.now();
                site.client("or").write(batch(0, 1, 4000)).await?;
                let waited = site.env.now() - began;
                ensure!(
                    waited < replaced_within,
                    "the write took {waited:?} with a lease of {lease:?}"
                );
                Ok(())
            })
        });
    }
}

#[test]
fn a_slow_leader_stays_if_every_other_would_be_as_slow() {
    with_large_stack(|| {
        SimWorld::run(12, async |world| {
            let site = Site::start(world).await?;
            let leader = site.leader().await?;
            DATACENTERS.iter().for_each(|datacenter| site.limit_uplink(datacenter, Some(mbit(2))));
            let looking = async {
                site.env.sleep(seconds(4)).await;
                warnings(&site, "va").await
            };
            let (loaded, warnings) = futures::join!(super::load(site.client("va"), 3), looking);
            loaded?;
            ensure!(site.leader().await? == leader);
            let warnings = warnings?;
            ensure!(
                warnings.contains("KiB wait for a majority")
                    && warnings.contains("kbit/s to log-ie"),
                "{warnings}"
            );
            Ok(())
        })
    });
}

#[test]
fn leadership_does_not_follow_a_disk_that_stalls_again_and_again() {
    with_large_stack(|| {
        SimWorld::run(13, async |world| {
            let site = Site::start(world).await?;
            let (first_term, disk) =
                (site.leader().await?.1, site.cluster.disk(&name("log-va")).expect("a log node"));
            let stalling = async {
                for _ in 0..6 {
                    disk.hang_syncs(true);
                    site.env.sleep(ms(2500)).await;
                    disk.hang_syncs(false);
                    site.env.sleep(ms(6500)).await;
                }
            };
            site.beside_small_calls(&["or"], stalling).await?;
            let changes = site.leader().await?.1 - first_term;
            ensure!(changes <= 3, "leadership has moved {changes} times");
            Ok(())
        })
    });
}
