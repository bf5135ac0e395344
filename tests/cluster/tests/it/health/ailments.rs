//! Stories of nodes that respond while their disks, links or processes are sick, and the cures of
//! those.

use super::setup::{BrokenCluster, Setup};
use super::stories::LOG;
use crate::verify::forge;
use anyhow::{Result, bail, ensure};
use beam_control::health::{Health, Severity};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_server::node::{MemoryPlan, NodeOptions};
use beam_tests::layouts::smallest_healthy;
use beam_tests::{findings, ms, name, noise, seconds};
use beam_wire::env::sim::Link;
use beam_wire::message::vitals::Ailment;
use beam_wire::{Name, Role};
use std::time::Duration;

/// The views that lose the same fact.
const FORGED: [&str; 2] = ["view-or-1a", "view-or-1b"];

/// The one-way delay of the link that loses packets.
const LATENCY: Duration = ms(30);

/// Fails unless a finding begins with these words.
fn says(health: &Health, words: &str) -> Result<()> {
    let found = health.findings.iter().any(|finding| finding.cause.to_string().starts_with(words));
    ensure!(found, "no finding begins with `{words}`:\n{}", findings(health));
    Ok(())
}

/// Writes about twice a second for some time.
async fn keep_writing(story: &BrokenCluster, time: Duration) -> Result<()> {
    let until = story.env.now() + time;
    while story.env.now() < until {
        story.write(1).await?;
        story.env.sleep(ms(400)).await;
    }
    Ok(())
}

pub async fn a_log_disk_is_slow(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.log_disk("log-or").slow_down(ms(800));
    keep_writing(&story, seconds(30)).await?;
    says(&story.diagnosed().await?, "the log disk of log-or is slow")?;
    Ok(story)
}

pub async fn a_log_disk_stalls(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let (disk, log_or) = (story.cluster.log_disk("log-va"), name("log-or"));
    let term = async || {
        anyhow::Ok(story.operator.log.info(&log_or, story.env.now() + seconds(5)).await?.term)
    };
    let before = term().await?;
    for _ in 0..5 {
        disk.hang_syncs(true);
        keep_writing(&story, ms(2500)).await?;
        disk.hang_syncs(false);
        keep_writing(&story, ms(6500)).await?;
    }
    let elections = term().await? - before;
    ensure!(elections <= 3, "leadership has bounced: {elections} elections");
    says(&story.diagnosed().await?, "the log disk of log-va stalls")?;
    Ok(story)
}

pub async fn a_view_disk_hangs(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.segment_disks("view-or-1a").iter().for_each(|disk| disk.hang_syncs(true));
    story.write(1).await?;
    says(&story.diagnosed().await?, "the view disk of view-or-1a hangs")?;
    ensure!(story.cluster.readiness(&name("view-or-1a"))?().is_err(), "the view is still ready");
    Ok(story)
}

pub async fn a_view_disk_fills(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let view = name("view-or-1a");
    let used_bytes: u64 = story.cluster.segment_disks(&view).iter().map(|disk| disk.used()).sum();
    story.cluster.set_view_disk_size(&view, Some(used_bytes + used_bytes / 16));
    says(&story.diagnosed().await?, "the view disk of view-or-1a is nearly full")?;
    // Its replicas have room.
    story.write(1).await?;
    Ok(story)
}

pub async fn a_link_loses_packets(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let lossy = Link { loss: 0.4, ..Link::of(LATENCY) };
    story.cluster.set_link("log-va", "log-ie", lossy);
    keep_writing(&story, seconds(45)).await?;
    says(&story.diagnosed().await?, "the link from datacenter `ie` to `va` loses at least")?;
    Ok(story)
}

pub async fn a_voter_pauses(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    for _ in 0..5 {
        let pause = story.cluster.world.host("log-ie").pause();
        story.env.sleep(seconds(1)).await;
        drop(pause);
        story.env.sleep(seconds(2)).await;
    }
    says(&story.diagnosed().await?, "the process of log-ie has stood still")?;
    Ok(story)
}

pub async fn a_view_rots_twice(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;

    for _ in 0..2 {
        let insert = format!(
            "INSERT DATA {{ <urn:a> <urn:p> '{}' }}",
            noise(story.env.random_u64(), 20_000)
        );
        story.client.update(&insert).await?;
        story.env.sleep(seconds(40)).await;
        for disk in story.cluster.segment_disks("view-or-1a") {
            for segment in disk.list()?.iter().filter(|file| file.ends_with(".segment")) {
                disk.corrupt(segment, disk.len(segment)? / 10)?;
            }
        }
        ensure!(!story.operator.verify(true).await.all_agree(), "no damage was found");
        story.env.sleep(seconds(20)).await;
    }
    says(
        &story.diagnosed().await?,
        "the data of the view on view-or-1a was damaged and rebuilt 2 times",
    )?;
    Ok(story)
}

pub async fn a_view_is_rebuilt_too_often(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let view = name("view-or-1a");
    for _ in 0..6 {
        story.until(|health| health.findings.is_empty()).await?;
        story.cluster.kill_node(&view, Loss::Nothing).await;
        std::fs::write(story.cluster.view_directory(&view).join("view.txt"), "")?;
        story.cluster.start_node(&view).await?;
        story.env.sleep(seconds(1)).await;
    }
    says(
        &story.diagnosed().await?,
        "Beam does not rebuild the view of view-or-1a again, after 5 times",
    )?;
    Ok(story)
}

pub async fn half_of_the_replicas_differ(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.write(3).await?;
    story.env.sleep(seconds(40)).await;
    story.cluster.kill_nodes(&FORGED, Loss::Nothing).await;
    for view in FORGED {
        forge(&story.cluster, &name(view))?;
    }
    story.cluster.start_nodes(&FORGED).await?;
    story.cluster.edit_topology(|topology| topology.view.compare_every = Some(seconds(20)));
    story.cluster.reload_topology()?;
    says(
        &story.diagnosed().await?,
        "the view of view-va-1a differs from view-or-1a, view-or-1b, and no majority",
    )?;
    ensure!(
        story.client.repairs().await?.records.is_empty(),
        "a view was rebuilt without a majority"
    );
    Ok(story)
}

pub async fn a_container_is_too_small(setup: Setup) -> Result<BrokenCluster> {
    let adjust = |options: &mut NodeOptions| {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("proc")).unwrap();
        std::fs::write(root.path().join("proc/meminfo"), "MemTotal: 131072 kB\n").unwrap();
        let view =
            options.topology.node(&options.name).filter(|node| node.name == name("view-or-1a"));
        options.memory = view.and_then(|view| MemoryPlan::of(root.path(), &options.topology, view));
    };
    let mut story = Setup { adjust, ..setup }.start(smallest_healthy).await?;
    says(&story.diagnosed().await?, "view-or-1a may need")?;
    Ok(story)
}

pub async fn no_link_takes_large_packets(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let (net, voters) =
        (story.cluster.world.net().clone(), LOG.map(|node| story.cluster.address(node)));
    let limit = |bytes_max| {
        voters
            .iter()
            .for_each(|from| voters.iter().for_each(|to| net.limit_packets(*from, *to, bytes_max)));
    };
    limit(Some(1100));
    let insert = format!("INSERT DATA {{ <urn:a> <urn:p> '{}' }}", noise(1, 4000));
    ensure!(story.client.within(seconds(3)).update(&insert).await.is_err(), "the entry has passed");

    let health = story.diagnosed().await?;
    ensure!(
        health.severity() == Some(Severity::Unavailable) && findings(&health).contains("log-va"),
        "{}",
        findings(&health)
    );
    limit(None);
    Ok(story)
}

/// Cures what the ailment names, and nothing else.
pub async fn treat(story: &mut BrokenCluster, node: &Name, ailment: &Ailment) -> Result<()> {
    let cluster = &story.cluster;
    match ailment {
        Ailment::SlowDisk { role: Role::Log, .. } => {
            cluster.log_disk(node).slow_down(Duration::ZERO)
        }
        Ailment::UnsavedView(_) => {
            cluster.segment_disks(node).iter().for_each(|disk| disk.hang_syncs(false))
        }
        Ailment::NearlyFull { role: Role::View, .. } => cluster.set_view_disk_size(node, None),
        Ailment::LossyLink { to, .. } => {
            for other in cluster.addresses(to) {
                cluster.world.net().set_link(
                    story.cluster.address(node.as_str()),
                    other,
                    Link::of(LATENCY),
                );
            }
        }
        Ailment::Rebuilds(_) | Ailment::TooLittleMemory { .. } => {
            story.cluster.adjust = |_| {};
            story.cluster.restart_node(node, Loss::Nothing).await?;
        }
        Ailment::ReplicasDiffer(_) => {
            story.cluster.kill_nodes(&FORGED, Loss::Nothing).await;
            FORGED.iter().try_for_each(|view| story.cluster.wipe_view(view))?;
            story.cluster.start_nodes(&FORGED).await?;
        }
        // These stories have ended their faults, so the findings must pass.
        Ailment::StallingDisk { .. }
        | Ailment::Pauses(_)
        | Ailment::NearlyFull { role: Role::Log, .. } => {}
        other => bail!("no story has {other:?}"),
    }
    Ok(())
}
