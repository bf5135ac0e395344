//! An erasure reaches those who read the backup.

use super::{PATIENCE, Site, connect, single, story};
use crate::erase::nodes_having;
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::standby::Limit;
use beam_control::erase::{Erasure, erase};
use beam_server::node::BackupUse;
use beam_testbed::eventually;
use beam_tests::seconds;
use beam_wire::{CallError, Code, Position, Version};
use std::collections::BTreeSet;

const SECRET: &str = "4qZ~r8!Kx0#mW2";

impl Site {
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
        story(single, move |mut site| async move {
            let writer = site.follow();
            let inserted = site.back_up_secret().await?;
            let before = site.store.objects().clone();
            let writer = has_writer.then_some(writer);
            assert_eq!(site.erase_secret().await?.backups_behind.is_empty(), has_writer);
            let writer = writer.unwrap_or_else(|| site.follow());
            site.write(1).await?;
            site.archived().await?;
            drop(writer);

            site.cluster.lose_everything(|_| {}).await?;
            let after = std::mem::replace(&mut *site.store.objects(), before);
            site.cluster
                .start_from(&site.store, BackupUse::Follow(Limit::Until(Goal::Latest)))
                .await?;
            site.client = connect(&mut site.cluster).await?;
            site.has(1).await?;
            site.env.sleep(seconds(10)).await;
            ensure!(
                !nodes_having(&site.cluster, SECRET)?.is_empty(),
                "the standby has never had the secret"
            );
            let refusal = site.erase().await.unwrap_err();
            ensure!(refusal.message.contains("at the cluster that it follows"), "{refusal}");

            *site.store.objects() = after;
            site.gets(2).await?;
            site.cannot_read(inserted).await?;
            let holders = async || nodes_having(&site.cluster, SECRET);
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
    story(single, |mut site| async move {
        let writer = site.follow();
        let inserted = site.back_up_secret().await?;
        site.erase_secret().await?;
        drop(writer);

        site.cluster.lose_everything(|_| {}).await?;
        site.cluster.start_from(&site.store, BackupUse::Restore(Goal::Latest)).await?;
        site.client = connect(&mut site.cluster).await?;
        site.has(1).await?;
        site.cannot_read(inserted).await
    });
}

#[test]
fn a_writer_adds_a_base_that_restores_no_erased_byte() {
    story(single, |mut site| async move {
        let writer = site.follow();
        site.back_up_secret().await?;
        site.erase_secret().await?;
        let bases = site.catalog().await?.bases.len();
        site.env.sleep(seconds(25)).await;
        assert_eq!(site.catalog().await?.bases.len(), bases + 1);
        drop(writer);

        site.restore(Goal::Latest, |_| {}).await?;
        assert_eq!(nodes_having(&site.cluster, SECRET)?, BTreeSet::new());
        site.has(1).await
    });
}
