//! The status and the metrics show a restore that is under way.

use crate::continuous::{Site, single, small, story};
use anyhow::{Result, bail, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_control::health::{Cause, Finding, Health, Reports, Restoring, Severity, diagnose};
use beam_control::telemetry::metrics::of_cluster;
use beam_control::telemetry::prometheus::Exposition;
use beam_node::node::BackupUse;
use beam_testbed::name;
use beam_tests::seconds;
use beam_wire::Role;

/// The state of each node that restores. Fails if there is any other finding.
fn states(health: &Health) -> Result<Vec<&Restoring>> {
    let states = health.findings.iter().map(|finding| match finding {
        Finding { severity: Severity::Unavailable, cause: Cause::Restoring { state, .. }, remedy: None } => Ok(state),
        other => bail!("a misleading finding: {other}"),
    });
    states.collect()
}

impl Site {
    /// As `health`, while no log node can list the backups.
    async fn health_without_log(&self) -> Result<Health> {
        let (status, checks) = tokio::try_join!(self.client.status(), self.client.health())?;
        Ok(diagnose(&Reports {
            topology: &self.cluster.topology,
            status: &status,
            checks: Some(&checks),
            backups: self.client.backup_details().await.as_deref().map_err(|error| error as _),
            load: None,
            past: None,
            log: &[],
            expiring: &[],
            configs: &[],
            quarantined: &[],
        }))
    }
}

#[test]
fn a_cluster_that_waits_for_its_bucket_says_only_that() {
    story(small, |mut site| async move {
        site.cluster.lose_everything(|_| {}).await?;
        site.store.fail(100);
        site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
        site.env.sleep(seconds(20)).await;

        let health = site.health_without_log().await?;
        let states = states(&health)?;
        assert_eq!(states.len(), 5, "one log node and four views: {states:?}");
        ensure!(states[0].to_string().starts_with("restoring its log; it waits: cannot list"), "{states:?}");
        Ok(())
    });
}

#[test]
fn a_view_reports_the_bytes_of_its_base() {
    story(single, |mut site| async move {
        site.write(25).await?;
        site.add_base().await?;
        let objects = site.store.objects().clone();
        let parts = objects.iter().filter(|(name, _)| name.starts_with("segments/"));
        let total_bytes: u64 = parts.map(|(_, bytes)| bytes.len() as u64).sum();

        // The view gets its parts, and cannot make them durable.
        site.cluster.lose_everything(|_| {}).await?;
        site.store.fail(100);
        site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
        site.env.sleep(seconds(1)).await;
        site.cluster.segment_disks(&name("log-va")).iter().for_each(|disk| disk.fail_syncs(true));
        site.store.fail(0);
        site.env.sleep(seconds(20)).await;

        let health = site.health().await?;
        let [state] = states(&health)?[..] else { bail!("{:?}", health.findings) };
        assert_eq!((state.role, state.done_bytes, state.total_bytes), (Role::View, total_bytes, total_bytes));

        let mut metrics = Exposition::new(&site.cluster.topology.cluster);
        of_cluster(&mut metrics, Some(&health));
        let value = format!("role=\"view\"}} {total_bytes}");
        for metric in ["beam_restore_done_bytes{", "beam_restore_size_bytes{"] {
            ensure!(
                metrics.to_string().lines().any(|line| line.starts_with(metric) && line.ends_with(&value)),
                "{metrics}"
            );
        }
        Ok(())
    });
}
