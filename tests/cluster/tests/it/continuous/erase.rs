//! An erasure reaches those who read the backup.

use super::{BackedUpCluster, PATIENCE, run};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::Limit;
use beam_control::erase::{Erasure, erase};
use beam_server::node::BackupUse;
use beam_tests::layouts::single_node;
use beam_tests::{eventually, seconds};
use beam_wire::{CallError, Code, Position, Version};
use std::collections::BTreeSet;

const SECRET: &str = "4qZ~r8!Kx0#mW2";

impl BackedUpCluster {
    /// Backs up a secret and one more write. Returns the version that has inserted the secret.
    async fn back_up_secret(&mut self) -> Result<Version> {
        let inserted = self
            .client
            .update(&format!("INSERT DATA {{ <urn:ann> <urn:secret> '{SECRET}' }}"))
            .await?;
        self.write(1).await?;
        self.archived().await?;
        Ok(inserted.version)
    }

    async fn erase_secret(&self) -> Result<Erasure> {
        self.client.update("DELETE WHERE { <urn:ann> ?p ?o }").await?;
        Ok(self.erase().await?)
    }

    async fn erase(&self) -> Result<Erasure, CallError> {
        erase(&self.env, &self.source.log, &self.source.views, self.env.now() + PATIENCE).await
    }

    async fn cannot_read(&self, version: Version) -> Result<()> {
        let newest = self.client.version_of(Position::Latest).await?.version;
        let at = Position::Exact(Version { index: version.index, ..newest });
        let found =
            self.client.query_all("SELECT * { <urn:ann> ?p ?o }", at).await.map(|found| found.rows);
        ensure!(found.as_ref().is_err_and(|error| error.code() == Some(Code::TooOld)), "{found:?}");
        Ok(())
    }
}

#[test]
fn a_standby_erases_its_disk_also_if_the_writer_has_missed_the_erasure() {
    for has_writer in [true, false] {
        run(single_node, async |mut story| {
            let writer = story.follow();
            let inserted = story.back_up_secret().await?;
            let before = story.store.objects().clone();
            let writer = has_writer.then_some(writer);
            assert_eq!(story.erase_secret().await?.backups_behind.is_empty(), has_writer);
            let writer = writer.unwrap_or_else(|| story.follow());
            story.write_archived(1).await?;
            drop(writer);

            story.cluster.lose_everything(|_| {}).await?;
            let after = std::mem::replace(&mut *story.store.objects(), before);
            story
                .cluster
                .start_from(&story.store, BackupUse::Follow(Limit::Until(Goal::Latest)))
                .await?;
            story.client = story.cluster.admin().await?;
            story.has(1).await?;
            story.env.sleep(seconds(10)).await;
            ensure!(
                !story.cluster.nodes_having(SECRET)?.is_empty(),
                "the standby has never had the secret"
            );
            let refusal = story.erase().await.unwrap_err();
            ensure!(refusal.message.contains("at the cluster that it follows"), "{refusal}");

            *story.store.objects() = after;
            story.gets(2).await?;
            story.cannot_read(inserted).await?;
            let holders = async || story.cluster.nodes_having(SECRET);
            eventually("no file has the secret")
                .within(seconds(10))
                .sees(holders, BTreeSet::is_empty)
                .await
                .map(drop)
        });
    }
}

#[test]
fn a_restore_does_not_undo_an_erasure() {
    run(single_node, async |mut story| {
        let writer = story.follow();
        let inserted = story.back_up_secret().await?;
        story.erase_secret().await?;
        drop(writer);

        story.cluster.lose_everything(|_| {}).await?;
        story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
        story.client = story.cluster.admin().await?;
        story.has(1).await?;
        story.cannot_read(inserted).await
    });
}

#[test]
fn a_writer_adds_a_base_that_restores_no_erased_byte() {
    run(single_node, async |mut story| {
        let writer = story.follow();
        story.back_up_secret().await?;
        story.erase_secret().await?;
        let bases = story.catalog().await?.bases.len();
        story.env.sleep(seconds(25)).await;
        assert_eq!(story.catalog().await?.bases.len(), bases + 1);
        drop(writer);

        story.restore(Goal::Latest, |_| {}).await?;
        assert_eq!(story.cluster.nodes_having(SECRET)?, BTreeSet::new());
        story.has(1).await
    });
}
