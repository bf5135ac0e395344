//! A leader whose keepalives pass, but whose entries do not.

use super::{DATACENTERS, LimitedLinks, batch, large_batch, mbit, others, run};
use anyhow::{Result, ensure};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::{amount, eventually, ms, name, seconds};
use beam_wire::env::sim::Bottleneck;

#[derive(Clone, Copy, Debug)]
enum Fault {
    LargePacketsOut,
    LargePacketsIn,
    ThinUplink,
}

impl Fault {
    fn set(self, story: &LimitedLinks, is_on: bool) {
        let directions = |other| match self {
            Fault::LargePacketsOut => story.directions("va", other),
            Fault::LargePacketsIn => story.directions(other, "va"),
            Fault::ThinUplink => Vec::new(),
        };
        for (from, to) in others("va").flat_map(directions) {
            story.cluster.world.net().limit_packets(from, to, is_on.then_some(1100));
        }
        if matches!(self, Fault::ThinUplink) {
            story.limit_uplink("va", is_on.then_some(Bottleneck { queue: ms(20), ..mbit(1) }));
        }
    }
}

async fn warnings_of_va(story: &LimitedLinks, log: &RemoteLog) -> Result<String> {
    let status = log.status(&name("log-va"), story.env.now() + seconds(5)).await?;
    Ok(status.warnings.into_iter().map(|warning| warning.message).collect())
}

/// Checks that no call waits long for a leader with a fault.
async fn is_replaced(story: &LimitedLinks, fault: Fault) -> Result<()> {
    fault.set(story, true);

    let facts = if matches!(fault, Fault::ThinUplink) { large_batch(0) } else { batch(0, 1, 4000) };
    let (written, slowest) =
        story.beside_small_calls(&["or", "ie"], story.client("or").write(facts)).await?;
    written?;
    println!("{fault:?}: {slowest:?}");
    ensure!(slowest < seconds(5), "{fault:?}: a small call took {slowest:?}");
    ensure!(story.leader().await?.0 != "log-va", "{fault:?}");
    Ok(())
}

/// Checks that the successor leads until the fault has ended.
async fn returns_when_sound(story: &LimitedLinks, in_va: &RemoteLog, fault: Fault) -> Result<()> {
    let successor = story.leader().await?;

    let ((), slowest) =
        story.beside_small_calls(&["or", "ie"], story.env.sleep(seconds(40))).await?;
    ensure!(
        slowest < seconds(1) && story.leader().await? == successor,
        "{fault:?}: leadership has moved again"
    );
    let warnings = warnings_of_va(story, in_va).await?;
    let names_links = warnings.contains("stepped down")
        && ["log-ie", "log-or"].iter().all(|to| warnings.contains(to));
    // In that direction, the keepalives are no longer acknowledged either, so the others replace
    // the leader.
    ensure!(names_links || matches!(fault, Fault::LargePacketsIn), "{fault:?}: {warnings}");

    fault.set(story, false);
    let leads = async || story.leader().await;
    eventually("leadership returns")
        .within(seconds(90))
        .sees(leads, |(leader, _)| leader == "log-va")
        .await?;
    Ok(())
}

#[test]
fn a_leader_that_commits_nothing_is_replaced_and_returns_only_when_it_is_sound() {
    let faults = [Fault::ThinUplink, Fault::LargePacketsOut, Fault::LargePacketsIn];
    for (number, fault) in faults.into_iter().enumerate() {
        run(11, async |mut story| {
            let in_va = story.cluster.log("va")?;
            is_replaced(&story, fault).await?;
            // This half takes minutes of virtual time.
            if amount(number == 0, true) {
                returns_when_sound(&story, &in_va, fault).await?;
            }
            Ok(())
        });
    }
}

/// During the election, a stream of appends may turn to the old leader, which cannot pass a large
/// entry on.
#[test]
fn a_large_write_does_not_wait_behind_the_thin_uplink_of_an_old_leader() {
    for seed in [1, 4] {
        run(seed, async |mut story| {
            let in_va = story.cluster.log("va")?;
            is_replaced(&story, Fault::ThinUplink).await?;
            if amount(false, true) {
                returns_when_sound(&story, &in_va, Fault::ThinUplink).await?;
            }
            Ok(())
        });
    }
}

/// While an operator changes the timers in the topology, a voter may refuse its vote for longer
/// than the leader expects.
#[test]
fn a_leader_is_replaced_although_a_voter_has_a_much_longer_lease() {
    for (lease, replaced_within) in [(seconds(5), seconds(12)), (seconds(12), seconds(35))] {
        run(14, async |mut story| {
            story.cluster.kill_node("log-ie", Loss::Nothing).await;
            story
                .cluster
                .edit_topology(|topology| topology.log.election = Some((lease * 5 / 7, lease)));
            story.cluster.start_node("log-ie").await?;
            story.env.sleep(seconds(5)).await;
            ensure!(story.leader().await?.0 == "log-va");

            Fault::LargePacketsOut.set(&story, true);
            let began = story.env.now();
            story.client("or").write(batch(0, 1, 4000)).await?;
            let waited = story.env.now() - began;
            ensure!(
                waited < replaced_within,
                "the write took {waited:?} with a lease of {lease:?}"
            );
            Ok(())
        });
    }
}

#[test]
fn a_slow_leader_stays_if_every_other_would_be_as_slow() {
    run(12, async |story| {
        let leader = story.leader().await?;
        DATACENTERS.iter().for_each(|datacenter| story.limit_uplink(datacenter, Some(mbit(2))));
        let looking = async {
            story.env.sleep(seconds(4)).await;
            warnings_of_va(&story, &story.log).await
        };
        let (loaded, warnings) = futures::join!(super::load(story.client("va"), 3), looking);
        loaded?;
        ensure!(story.leader().await? == leader);
        let warnings = warnings?;
        ensure!(
            warnings.contains("KiB wait for a majority") && warnings.contains("kbit/s to log-ie"),
            "{warnings}"
        );
        Ok(())
    });
}

#[test]
fn leadership_does_not_follow_a_disk_that_stalls_again_and_again() {
    run(13, async |story| {
        let (first_term, disk) = (story.leader().await?.1, story.cluster.log_disk("log-va"));
        let stalling = async {
            for _ in 0..6 {
                disk.hang_syncs(true);
                story.env.sleep(ms(2500)).await;
                disk.hang_syncs(false);
                story.env.sleep(ms(6500)).await;
            }
        };
        story.beside_small_calls(&["or"], stalling).await?;
        let changes = story.leader().await?.1 - first_term;
        ensure!(changes <= 3, "leadership has moved {changes} times");
        Ok(())
    });
}
