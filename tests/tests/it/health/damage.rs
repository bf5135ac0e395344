//! Stories of log nodes with a rotten entry.

use super::site::{PATIENCE, Setup, Site, text};
use super::stories::{LOG, wipe_log};
use anyhow::{Context, Result, ensure};
use beam_control::health::{Health, Remedy};
use beam_disk::Disk;
use beam_server::node::NodeOptions;
use beam_testbed::name;
use beam_tests::recover::recover;
use beam_wire::Name;
use std::time::Duration;

/// A healthy cluster whose logs are scanned often, and whose first segments are sealed and not
/// cached.
async fn with_old_entries(setup: Setup) -> Result<Site> {
    let adjust = |options: &mut NodeOptions| {
        let log = &mut options.log_store;
        (log.segment_bytes, log.journal_bytes, log.cache_bytes) = (600, 0, 600);
        log.scan_every = Duration::from_secs(2);
    };
    let site = Setup { adjust, ..setup }.healthy().await?;
    for _ in 0..20 {
        site.write(1).await?;
    }
    Ok(site)
}

/// Damages the first write in the log of a node, and waits until its scan has found that.
async fn rot_log(site: &Site, node: &str) -> Result<Health> {
    let disk = site.cluster.disk(&name(node)).context("its disk")?;
    for file in disk.list()?.iter().filter(|file| file.starts_with("segment-")) {
        let bytes = disk.bytes(file)?;
        // Unused pages may have the entry, too.
        let marks = (0..).zip(bytes.windows(5)).filter(|(_, bytes)| bytes == b"urn:a");
        let offsets = Vec::from_iter(marks.map(|(at, _)| at));
        offsets.iter().try_for_each(|at| disk.corrupt(file, *at))?;
        if !offsets.is_empty() {
            break;
        }
    }
    site.until(|health| text(health).contains(&format!("{node}: a scan has found damage"))).await
}

fn remedies(health: &Health) -> Vec<&Remedy> {
    health.findings.iter().filter_map(|finding| finding.remedy.as_ref()).collect()
}

async fn leader(site: &Site) -> Result<Name> {
    let status = site.client.status().await?;
    status.log.iter().find_map(|node| node.status.as_ref().ok()?.leader.clone()).context("a leader")
}

pub async fn the_log_of_a_follower_rots(setup: Setup) -> Result<Site> {
    let site = with_old_entries(setup).await?;
    let leader = leader(&site).await?;
    rot_log(&site, LOG.into_iter().find(|node| *node != leader.as_str()).context("a follower")?)
        .await?;
    Ok(site)
}

pub async fn the_log_of_the_leader_rots(setup: Setup) -> Result<Site> {
    let site = with_old_entries(setup).await?;
    rot_log(&site, leader(&site).await?.as_str()).await?;
    Ok(site)
}

/// Rebuilding both at once would lose the majority.
pub async fn the_logs_of_two_followers_rot(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    let leader = leader(&site).await?;
    for follower in LOG.into_iter().filter(|node| *node != leader.as_str()) {
        rot_log(&site, follower).await?;
    }
    let health = site.diagnosed().await?;
    ensure!(health.findings.len() == 2 && remedies(&health).len() == 1, "{}", text(&health));
    Ok(site)
}

/// Rebuilding it now would leave one voter of three.
pub async fn a_log_rots_while_a_voter_is_down(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    site.kill(&["log-or"]).await;
    site.diagnosed().await?;
    let health = rot_log(&site, "log-ie").await?;
    ensure!(matches!(remedies(&health)[..], [Remedy::StartLogNodes { .. }]), "{}", text(&health));
    Ok(site)
}

/// Rebuilding it now would stop the writes.
pub async fn a_log_rots_while_another_disk_is_full(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    let leader = leader(&site).await?;
    let followers: Vec<&str> = LOG.into_iter().filter(|node| *node != leader.as_str()).collect();
    let disk = site.cluster.disk(&name(followers[0])).context("its disk")?;
    disk.set_capacity(Some(disk.used()));
    site.write(1).await?;
    site.diagnosed().await?;
    let health = rot_log(&site, followers[1]).await?;
    ensure!(matches!(remedies(&health)[..], [Remedy::FreeDisk(_)]), "{}", text(&health));
    Ok(site)
}

/// One sound log is left, so a recovery is not needed.
pub async fn the_log_of_the_leader_rots_while_a_voter_is_empty(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    let leader = leader(&site).await?;
    let follower = LOG.into_iter().find(|node| *node != leader.as_str()).context("a follower")?;
    site.kill(&[follower]).await;
    wipe_log(&mut site, follower);
    rot_log(&site, leader.as_str()).await?;
    site.start(&[follower]).await?;
    Ok(site)
}

/// After a recovery, the other log nodes return empty. Adding them would take the only voter out of
/// service.
pub async fn the_only_log_rots(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    site.kill(&LOG[1..]).await;
    site.env.sleep(Duration::from_secs(11)).await;
    recover(&mut site.cluster, &name("va"), PATIENCE).await?;
    rot_log(&site, "log-va").await?;
    LOG[1..].iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&LOG[1..]).await?;
    let health = site.diagnosed().await?;
    ensure!(
        remedies(&health) == [&Remedy::RebuildAndRecoverLog(vec![name("log-va")])],
        "{}",
        text(&health)
    );
    Ok(site)
}

pub async fn the_only_log_is_out_of_service(setup: Setup) -> Result<Site> {
    let mut site = with_old_entries(setup).await?;
    rot_log(&site, "log-va").await?;
    site.kill(&LOG[1..]).await;
    LOG[1..].iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&LOG[1..]).await?;
    site.env.sleep(Duration::from_secs(11)).await;
    let failed = recover(&mut site.cluster, &name("va"), Duration::from_secs(10)).await;
    ensure!(failed.is_err(), "the others cannot copy its log");
    let advice = text(&site.health().await?);
    ensure!(!advice.contains("when its disk works"), "{advice}");
    Ok(site)
}
