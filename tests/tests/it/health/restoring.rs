//! The story of a restore that is under way.

use super::site::{Setup, Site, text};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_control::health::{Cause, Severity};
use beam_server::node::BackupUse;
use beam_testbed::name;
use beam_tests::backups::bucket;
use beam_tests::seconds;
use beam_wire::{Name, Role};

pub async fn all_views_are_being_restored(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let source = site.cluster.backup_source(&name("va"))?;
    Box::pin(update(&site.env, &source, &bucket(&site.store), &WriterOptions::default())).await?;

    let views: Vec<Name> =
        site.cluster.topology.nodes_with(Role::View).map(|node| node.name.clone()).collect();
    for view in &views {
        site.kill(&[view.as_str()]).await;
        site.cluster.wipe_view(view)?;
    }
    site.store.fail(100);
    site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
    site.env.sleep(seconds(10)).await;

    let health = site.diagnosed().await?;
    let is_only_cause =
        health.findings.iter().all(|finding| matches!(finding.cause, Cause::Restoring { .. }));
    ensure!(is_only_cause && health.findings.len() == views.len(), "{}", text(&health));
    ensure!(health.severity() == Some(Severity::Unavailable));
    site.store.fail(0);
    Ok(site)
}
