//! Stories of nodes that respond while their disks, links or processes are sick, and the cures of
//! those.

use super::site::{PATIENCE, Setup, Site, smallest, text};
use super::stories::LOG;
use crate::verify::forge;
use anyhow::{Context, Result, bail, ensure};
use beam_control::health::{Health, Severity};
use beam_control::verify::verify;
use beam_disk::Disk;
use beam_remote::view::RemoteViews;
use beam_server::node::{MemoryPlan, NodeOptions};
use beam_testbed::name;
use beam_tests::{ms, noise, seconds};
use beam_wire::env::sim::Link;
use beam_wire::message::vitals::Ailment;
use beam_wire::{Name, Role};
use std::time::Duration;

/// The views that lose the same fact.
const FORGED: [&str; 2] = ["view-or-1a", "view-or-1b"];

/// The one-way delay of the link that loses packets.
const LATENCY: Duration = Duration::from_millis(30);

/// Fails unless a finding begins with these words.
fn says(health: &Health, words: &str) -> Result<()> {
    let found = health.findings.iter().any(|finding| finding.cause.to_string().starts_with(words));
    ensure!(found, "no finding begins with `{words}`:\n{}", text(health));
    Ok(())
}

/// Writes every 100 ms for some time.
async fn keep_writing(site: &Site, time: Duration) -> Result<()> {
    let until = site.env.now() + time;
    while site.env.now() < until {
        site.write(1).await?;
        site.env.sleep(ms(100)).await;
    }
    Ok(())
}

pub async fn a_log_disk_is_slow(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.cluster.disk(&name("log-or")).context("its disk")?.slow_down(ms(800));
    keep_writing(&site, seconds(30)).await?;
    says(&site.diagnosed().await?, "the log disk of log-or is slow")?;
    Ok(site)
}

pub async fn a_log_disk_stalls(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let (disk, log_or) = (site.cluster.disk(&name("log-va")).context("its disk")?, name("log-or"));
    let term = async || anyhow::Ok(site.log.info(&log_or, site.env.now() + seconds(5)).await?.term);
    let before = term().await?;
    for _ in 0..5 {
        disk.hang_syncs(true);
        keep_writing(&site, ms(2500)).await?;
        disk.hang_syncs(false);
        keep_writing(&site, ms(6500)).await?;
    }
    let elections = term().await? - before;
    ensure!(elections <= 3, "leadership has bounced: {elections} elections");
    says(&site.diagnosed().await?, "the log disk of log-va stalls")?;
    Ok(site)
}

pub async fn a_view_disk_hangs(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.cluster.segment_disks(&name("view-or-1a")).iter().for_each(|disk| disk.hang_syncs(true));
    site.write(1).await?;
    says(&site.diagnosed().await?, "the view disk of view-or-1a hangs")?;
    ensure!(site.cluster.readiness(&name("view-or-1a"))?().is_err(), "the view is still ready");
    Ok(site)
}

pub async fn a_view_disk_fills(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let view = name("view-or-1a");
    let used_bytes: u64 = site.cluster.segment_disks(&view).iter().map(|disk| disk.used()).sum();
    site.cluster.set_view_disk_size(&view, Some(used_bytes + used_bytes / 16));
    says(&site.diagnosed().await?, "the view disk of view-or-1a is nearly full")?;
    // Its replicas have room.
    site.write(1).await?;
    Ok(site)
}

pub async fn a_link_loses_packets(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let lossy = Link { loss: 0.4, ..Link::of(LATENCY) };
    site.cluster.world.net().set_link(site.address("log-va"), site.address("log-ie"), lossy);
    keep_writing(&site, seconds(45)).await?;
    says(&site.diagnosed().await?, "the link from datacenter `ie` to `va` loses at least")?;
    Ok(site)
}

pub async fn a_voter_pauses(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    for _ in 0..5 {
        let pause = site.cluster.world.host("log-ie").pause();
        site.env.sleep(seconds(1)).await;
        drop(pause);
        site.env.sleep(seconds(2)).await;
    }
    says(&site.diagnosed().await?, "the process of log-ie has stood still")?;
    Ok(site)
}

pub async fn a_view_rots_twice(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let views =
        RemoteViews::start(&site.env, site.peers.clone(), site.directory.clone(), name("va"));
    for _ in 0..2 {
        let insert =
            format!("INSERT DATA {{ <urn:a> <urn:p> '{}' }}", noise(site.env.random_u64(), 20_000));
        site.client.update(&insert).await?;
        site.env.sleep(seconds(40)).await;
        for disk in site.cluster.segment_disks(&name("view-or-1a")) {
            for segment in disk.list()?.iter().filter(|file| file.ends_with(".segment")) {
                disk.corrupt(segment, disk.len(segment)? / 10)?;
            }
        }
        ensure!(
            !verify(&site.env, &views, true, site.env.now() + PATIENCE).await.all_agree(),
            "no damage was found"
        );
        site.env.sleep(seconds(20)).await;
    }
    says(
        &site.diagnosed().await?,
        "the data of the view on view-or-1a was damaged and rebuilt 2 times",
    )?;
    Ok(site)
}

pub async fn a_view_is_rebuilt_too_often(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let view = name("view-or-1a");
    for _ in 0..6 {
        site.until(|health| health.findings.is_empty()).await?;
        site.kill(&[view.as_str()]).await;
        std::fs::write(site.cluster.view_directory(&view).join("view.txt"), "")?;
        site.start(&[view.as_str()]).await?;
        site.env.sleep(seconds(1)).await;
    }
    says(
        &site.diagnosed().await?,
        "Beam does not rebuild the view of view-or-1a again, after 5 times",
    )?;
    Ok(site)
}

pub async fn half_of_the_replicas_differ(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.write(3).await?;
    site.env.sleep(seconds(40)).await;
    site.kill(&FORGED).await;
    for view in FORGED {
        forge(&site.cluster, &name(view))?;
    }
    site.start(&FORGED).await?;
    std::sync::Arc::make_mut(&mut site.cluster.topology).view.compare_every = Some(seconds(20));
    site.cluster.reload_topology()?;
    says(
        &site.diagnosed().await?,
        "the view of view-va-1a differs from view-or-1a, view-or-1b, and no majority",
    )?;
    ensure!(
        site.client.repairs().await?.records.is_empty(),
        "a view was rebuilt without a majority"
    );
    Ok(site)
}

pub async fn a_container_is_too_small(setup: Setup) -> Result<Site> {
    let adjust = |options: &mut NodeOptions| {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("proc")).unwrap();
        std::fs::write(root.path().join("proc/meminfo"), "MemTotal: 131072 kB\n").unwrap();
        let view =
            options.topology.node(&options.name).filter(|node| node.name == name("view-or-1a"));
        options.memory = view.and_then(|view| MemoryPlan::of(root.path(), &options.topology, view));
    };
    let mut site = Setup { adjust, ..setup }.start(smallest).await?;
    says(&site.diagnosed().await?, "view-or-1a may need")?;
    Ok(site)
}

pub async fn no_link_takes_large_packets(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let (net, voters) = (site.cluster.world.net().clone(), LOG.map(|node| site.address(node)));
    let limit = |bytes_max| {
        voters
            .iter()
            .for_each(|from| voters.iter().for_each(|to| net.limit_packets(*from, *to, bytes_max)));
    };
    limit(Some(1100));
    let insert = format!("INSERT DATA {{ <urn:a> <urn:p> '{}' }}", noise(1, 4000));
    ensure!(site.client.within(seconds(3)).update(&insert).await.is_err(), "the entry has passed");

    let health = site.diagnosed().await?;
    ensure!(
        health.severity() == Some(Severity::Unavailable) && text(&health).contains("log-va"),
        "{}",
        text(&health)
    );
    limit(None);
    Ok(site)
}

/// Cures what the ailment names, and nothing else.
pub async fn treat(site: &mut Site, node: &Name, ailment: &Ailment) -> Result<()> {
    let cluster = &site.cluster;
    match ailment {
        Ailment::SlowDisk { role: Role::Log, .. } => {
            cluster.disk(node).context("its disk")?.slow_down(Duration::ZERO)
        }
        Ailment::UnsavedView(_) => {
            cluster.segment_disks(node).iter().for_each(|disk| disk.hang_syncs(false))
        }
        Ailment::NearlyFull { role: Role::View, .. } => cluster.set_view_disk_size(node, None),
        Ailment::LossyLink { to, .. } => {
            for other in cluster.addresses(to) {
                cluster.world.net().set_link(site.address(node.as_str()), other, Link::of(LATENCY));
            }
        }
        Ailment::Rebuilds(_) | Ailment::TooLittleMemory { .. } => {
            site.cluster.adjust = |_| {};
            site.kill(&[node.as_str()]).await;
            site.start(&[node.as_str()]).await?;
        }
        Ailment::ReplicasDiffer(_) => {
            site.kill(&FORGED).await;
            FORGED.iter().try_for_each(|view| site.cluster.wipe_view(&name(view)))?;
            site.start(&FORGED).await?;
        }
        // These stories have ended their faults, so the findings must pass.
        Ailment::StallingDisk { .. }
        | Ailment::Pauses(_)
        | Ailment::NearlyFull { role: Role::Log, .. } => {}
        other => bail!("no story has {other:?}"),
    }
    Ok(())
}
