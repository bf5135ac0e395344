//! A recovery of the log counts the backup as a copy.

use super::{PATIENCE, Site, single, small, story};
use anyhow::{Context, Result};
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::recovery::{BackupCopy, BackupState, check_backups, read_backups};
use beam_disk::sim::Loss;
use beam_log::recovery::conduct::survey;
use beam_log::recovery::plan::plan;
use beam_testbed::name;
use beam_tests::backups::{URL, bucket};
use beam_tests::recover::recover;
use beam_tests::seconds;

impl Site {
    async fn lose_all_but_va(&mut self) -> Result<()> {
        for datacenter in ["or", "ie"] {
            self.cluster.lose_datacenter(&name(datacenter), Loss::Unsynced).await;
        }
        self.cluster.return_datacenter(&name("va")).await?;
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
    story(small, |mut site| async move {
        site.source = site.cluster.backup_source(&name("or"))?;
        site.client =
            site.cluster.client(&name("or"), &[name("or")], beam_wire::ClientRole::Admin).await?;
        let writer = site.follow();
        site.write(3).await?;
        site.archived().await?;
        site.env.sleep(seconds(2)).await;
        site.cluster.lose_datacenter(&name("va"), Loss::Unsynced).await;
        let archived = site.write(5).await?;
        site.archived().await?;
        drop(writer);
        site.source = site.cluster.backup_source(&name("va"))?;
        site.lose_all_but_va().await?;

        let known =
            site.source.log.backups(site.env.now() + seconds(2)).await?.backups.remove(0).report;
        assert!(
            known.url == URL && known.archived < Some(archived),
            "the report is not stale: {known:?}"
        );
        let backup = site.compare_with_recovery(bucket(&site.store)).await?;
        assert!(
            matches!(backup.state, BackupState::Ahead { newest, .. } if newest == archived),
            "{backup}"
        );
        let without_key = Bucket::new(URL, site.store.clone(), Keys::of(&[]));
        assert_eq!(site.compare_with_recovery(without_key).await?, backup);
        let refusal = check_backups(&[backup]).unwrap_err().to_string();
        assert!(refusal.contains("--restore-from s3://backups/db"), "{refusal}");

        let without_bases = site.store.copy();
        without_bases.objects().retain(|object, _| !object.starts_with("bases/"));
        let backup = site.compare_with_recovery(bucket(&without_bases)).await?;
        assert_eq!(backup.state, BackupState::NotRestorable { newest: archived });

        site.restore(Goal::Latest, single).await?;
        site.has(8).await
    });
}

#[test]
fn a_survivor_with_all_archived_writes_is_recovered_once_the_backup_can_be_read() {
    story(small, |mut site| async move {
        let _writer = site.follow();
        let archived = site.write(3).await?;
        site.archived().await?;
        site.lose_all_but_va().await?;

        let unreachable = site.store.client();
        unreachable.cut_after(Some(0));
        for store in [unreachable, Memory::new(&site.env)] {
            let backup = site.compare_with_recovery(bucket(&store)).await?;
            assert!(matches!(backup.state, BackupState::Unreadable { .. }), "{backup}");
        }
        let backup = site.compare_with_recovery(bucket(&site.store)).await?;
        assert!(
            matches!(backup.state, BackupState::Covered { newest } if newest >= archived),
            "{backup}"
        );

        recover(&mut site.cluster, &name("va"), PATIENCE).await?;
        site.has(3).await?;
        site.write(1).await?;
        site.archived().await
    });
}
