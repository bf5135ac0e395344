//! Stories of log nodes with a rotten entry.

use super::setup::{BrokenCluster, PATIENCE, Setup};
use super::stories::LOG;
use anyhow::{Context, Result, ensure};
use beam_control::health::{Health, Remedy};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_server::node::NodeOptions;
use beam_tests::recover::recover;
use beam_tests::{findings, name, seconds};
use beam_wire::Name;

/// A healthy cluster whose logs are scanned often, and whose first segments are sealed and not
/// cached.
async fn with_old_entries(setup: Setup) -> Result<BrokenCluster> {
    let adjust = |options: &mut NodeOptions| {
        let log = &mut options.log_store;
        (log.segment_bytes, log.journal_bytes, log.cache_bytes) = (600, 0, 600);
        log.scan_every = seconds(2);
    };
    let story = Setup { adjust, ..setup }.healthy().await?;
    for _ in 0..20 {
        story.write(1).await?;
    }
    Ok(story)
}

/// Damages the first write in the log of a node, and waits until its scan has found that.
async fn rot_log(story: &BrokenCluster, node: &str) -> Result<Health> {
    let disk = story.cluster.log_disk(node);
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
    story
        .until(|health| findings(health).contains(&format!("{node}: a scan has found damage")))
        .await
}

fn remedies(health: &Health) -> Vec<&Remedy> {
    health.findings.iter().filter_map(|finding| finding.remedy.as_ref()).collect()
}

async fn leader(story: &BrokenCluster) -> Result<Name> {
    let status = story.client.status().await?;
    status.log.iter().find_map(|node| node.status.as_ref().ok()?.leader.clone()).context("a leader")
}

pub async fn the_log_of_a_follower_rots(setup: Setup) -> Result<BrokenCluster> {
    let story = with_old_entries(setup).await?;
    let leader = leader(&story).await?;
    rot_log(&story, LOG.into_iter().find(|node| *node != leader.as_str()).context("a follower")?)
        .await?;
    Ok(story)
}

pub async fn the_log_of_the_leader_rots(setup: Setup) -> Result<BrokenCluster> {
    let story = with_old_entries(setup).await?;
    rot_log(&story, leader(&story).await?.as_str()).await?;
    Ok(story)
}

/// Rebuilding both at once would lose the majority.
pub async fn the_logs_of_two_followers_rot(setup: Setup) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    let leader = leader(&story).await?;
    for follower in LOG.into_iter().filter(|node| *node != leader.as_str()) {
        rot_log(&story, follower).await?;
    }
    let health = story.diagnosed().await?;
    ensure!(health.findings.len() == 2 && remedies(&health).len() == 1, "{}", findings(&health));
    Ok(story)
}

/// Rebuilding it now would leave one voter of three.
pub async fn a_log_rots_while_a_voter_is_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    story.cluster.kill_node("log-or", Loss::Nothing).await;
    story.diagnosed().await?;
    let health = rot_log(&story, "log-ie").await?;
    ensure!(
        matches!(remedies(&health)[..], [Remedy::StartLogNodes { .. }]),
        "{}",
        findings(&health)
    );
    Ok(story)
}

/// Rebuilding it now would stop the writes.
pub async fn a_log_rots_while_another_disk_is_full(setup: Setup) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    let leader = leader(&story).await?;
    let followers: Vec<&str> = LOG.into_iter().filter(|node| *node != leader.as_str()).collect();
    let disk = story.cluster.log_disk(followers[0]);
    disk.set_capacity(Some(disk.used()));
    story.write(1).await?;
    story.diagnosed().await?;
    let health = rot_log(&story, followers[1]).await?;
    ensure!(matches!(remedies(&health)[..], [Remedy::FreeDisk(_)]), "{}", findings(&health));
    Ok(story)
}

/// One sound log is left, so a recovery is not needed.
pub async fn the_log_of_the_leader_rots_while_a_voter_is_empty(
    setup: Setup,
) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    let leader = leader(&story).await?;
    let follower = LOG.into_iter().find(|node| *node != leader.as_str()).context("a follower")?;
    story.cluster.kill_node(follower, Loss::Nothing).await;
    story.cluster.wipe_logs(&[follower]);
    rot_log(&story, leader.as_str()).await?;
    story.cluster.start_node(follower).await?;
    Ok(story)
}

/// After a recovery, the other log nodes return empty. Adding them would take the only voter out of
/// service.
pub async fn the_only_log_rots(setup: Setup) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    story.cluster.kill_nodes(&LOG[1..], Loss::Nothing).await;
    story.env.sleep(seconds(11)).await;
    recover(&mut story.cluster, &name("va"), PATIENCE).await?;
    rot_log(&story, "log-va").await?;
    story.cluster.wipe_logs(&LOG[1..]);
    story.cluster.start_nodes(&LOG[1..]).await?;
    let health = story.diagnosed().await?;
    ensure!(
        remedies(&health) == [&Remedy::RebuildAndRecoverLog(vec![name("log-va")])],
        "{}",
        findings(&health)
    );
    Ok(story)
}

pub async fn the_only_log_is_out_of_service(setup: Setup) -> Result<BrokenCluster> {
    let mut story = with_old_entries(setup).await?;
    rot_log(&story, "log-va").await?;
    story.cluster.kill_nodes(&LOG[1..], Loss::Nothing).await;
    story.cluster.wipe_logs(&LOG[1..]);
    story.cluster.start_nodes(&LOG[1..]).await?;
    story.env.sleep(seconds(11)).await;
    let failed = recover(&mut story.cluster, &name("va"), seconds(10)).await;
    ensure!(failed.is_err(), "the others cannot copy its log");
    let advice = findings(&story.health().await?);
    ensure!(!advice.contains("when its disk works"), "{advice}");
    Ok(story)
}
