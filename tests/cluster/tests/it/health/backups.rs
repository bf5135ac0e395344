//! Stories of continuous backups.

use super::setup::{BrokenCluster, PATIENCE, Setup};
use anyhow::{Context, Result};
use beam_backup::continuous::writer::WriterOptions;
use beam_tests::{eventually, name};
use beam_wire::env::Task;
use std::sync::Arc;

pub async fn the_writer_of_a_backup_has_stopped(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let _writer = story.start_writer()?;
    story.until_restorable().await?;
    Ok(story)
}

pub async fn a_backup_has_no_base_yet(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    // The store answers the first lists, and then nothing.
    story.store.cut_after(Some(5));
    story.start_writer()?.detach();
    Ok(story)
}

pub async fn the_backup_is_of_another_cluster(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let mut source =
        Arc::into_inner(story.cluster.backup_source("va")?).context("the source is new")?;
    source.cluster = name("other");
    story.cluster.update_backup(&source, &story.store).await?;
    story.start_writer()?.detach();
    Ok(story)
}

pub async fn a_drill_has_failed(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.start_writer()?.detach();
    story.until_restorable().await?;
    let objects = story.store.objects().clone();
    story.store.objects().retain(|name, _| !name.starts_with("segments/"));
    story.drill().await.err().context("the drill fails")?;
    *story.store.objects() = objects;
    Ok(story)
}

impl BrokenCluster {
    pub fn start_writer(&mut self) -> Result<Task> {
        let source = self.cluster.backup_source("va")?;
        Ok(self.cluster.start_writer(&source, &self.store, WriterOptions::default()))
    }

    pub async fn drill(&mut self) -> Result<()> {
        let source = self.cluster.backup_source("va")?;
        self.cluster.drill_and_report(&source, &self.store).await.map(drop)
    }

    async fn until_restorable(&self) -> Result<()> {
        let restorable = async || {
            Ok(self.client.backups().await?.pop().and_then(|backup| backup.report.restorable))
        };
        eventually("the backup has a base")
            .within(PATIENCE)
            .sees(restorable, Option::is_some)
            .await
            .map(drop)
    }
}
