//! A recovery of the log counts the backup as a copy.

use super::{BackedUpCluster, PATIENCE, run};
use anyhow::{Context, Result};
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::recovery::{BackupCopy, BackupState, check_backups, read_backups};
use beam_disk::sim::Loss;
use beam_log::recovery::conduct::survey;
use beam_log::recovery::plan::plan;
use beam_tests::backups::{URL, bucket};
use beam_tests::layouts::{single_node, smallest_healthy};
use beam_tests::recover::recover;
use beam_tests::{name, seconds};
use beam_wire::ClientRole;

impl BackedUpCluster {
    async fn lose_all_but_va(&mut self) -> Result<()> {
        for datacenter in ["or", "ie"] {
            self.cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
        }
        self.cluster.return_datacenter("va").await?;
        // No plan is made while a leader was heard recently.
        self.env.sleep(seconds(11)).await;
        Ok(())
    }

    /// Compares a bucket with the recovery that is possible now.
    async fn compare_with_recovery(&self, bucket: Bucket) -> Result<BackupCopy> {
        let survey = survey(&self.env, &self.source.log, &[name("log-va")]).await;
        let plan = plan(&self.cluster.topology.cluster, &survey)?;
        read_backups(&self.env, &survey, &plan, &[bucket])
            .await
            .pop()
            .context("the bucket was not read")
    }
}

#[test]
fn a_survivor_that_lacks_archived_writes_is_restored_instead() {
    run(smallest_healthy, async |mut story| {
        story.source = story.cluster.backup_source("or")?;
        story.client = story.cluster.client_in("or", ClientRole::Admin).await?;
        let writer = story.follow();
        story.write_archived(3).await?;
        story.env.sleep(seconds(2)).await;
        story.cluster.lose_datacenter("va", Loss::Unsynced).await;
        let archived = story.write_archived(5).await?;
        drop(writer);
        story.source = story.cluster.backup_source("va")?;
        story.lose_all_but_va().await?;

        let known =
            story.source.log.backups(story.env.now() + seconds(2)).await?.backups.remove(0).report;
        assert!(
            known.url == URL && known.archived < Some(archived),
            "the report is not stale: {known:?}"
        );
        let backup = story.compare_with_recovery(bucket(&story.store)).await?;
        assert!(
            matches!(backup.state, BackupState::Ahead { newest, .. } if newest == archived),
            "{backup}"
        );
        let without_key = Bucket::new(URL, story.store.clone(), Keys::of(&[]));
        assert_eq!(story.compare_with_recovery(without_key).await?, backup);
        let refusal = check_backups(&[backup]).unwrap_err().to_string();
        assert!(refusal.contains("--restore-from s3://backups/db"), "{refusal}");

        let without_bases = story.store.copy();
        without_bases.objects().retain(|object, _| !object.starts_with("bases/"));
        let backup = story.compare_with_recovery(bucket(&without_bases)).await?;
        assert_eq!(backup.state, BackupState::NotRestorable { newest: archived });

        story.restore(Goal::Latest, single_node).await?;
        story.has(8).await
    });
}

#[test]
fn a_survivor_with_all_archived_writes_is_recovered_once_the_backup_can_be_read() {
    run(smallest_healthy, async |mut story| {
        let _writer = story.follow();
        let archived = story.write_archived(3).await?;
        story.lose_all_but_va().await?;

        let unreachable = story.store.client();
        unreachable.cut_after(Some(0));
        for store in [unreachable, Memory::new(&story.env)] {
            let backup = story.compare_with_recovery(bucket(&store)).await?;
            assert!(matches!(backup.state, BackupState::Unreadable { .. }), "{backup}");
        }
        let backup = story.compare_with_recovery(bucket(&story.store)).await?;
        assert!(
            matches!(backup.state, BackupState::Covered { newest } if newest >= archived),
            "{backup}"
        );

        recover(&mut story.cluster, &name("va"), PATIENCE).await?;
        story.has(3).await?;
        story.write(1).await?;
        story.archived().await
    });
}
