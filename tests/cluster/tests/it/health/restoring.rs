//! The story of a restore that is under way.

use super::setup::{BrokenCluster, Setup};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_control::health::{Cause, Severity};
use beam_disk::sim::Loss;
use beam_server::node::BackupUse;
use beam_tests::{findings, seconds};
use beam_wire::Role;

pub async fn all_views_are_being_restored(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let source = story.cluster.backup_source("va")?;
    story.cluster.update_backup(&source, &story.store).await?;

    let views = story.cluster.names(Role::View);
    for view in &views {
        story.cluster.kill_node(&view, Loss::Nothing).await;
        story.cluster.wipe_view(view)?;
    }
    story.store.fail(100);
    story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
    story.env.sleep(seconds(10)).await;

    let health = story.diagnosed().await?;
    let is_only_cause =
        health.findings.iter().all(|finding| matches!(finding.cause, Cause::Restoring { .. }));
    ensure!(is_only_cause && health.findings.len() == views.len(), "{}", findings(&health));
    ensure!(health.severity() == Some(Severity::Unavailable));
    story.store.fail(0);
    Ok(story)
}
