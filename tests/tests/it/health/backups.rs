//! Stories of continuous backups.

use super::site::{PATIENCE, Setup, Site};
use anyhow::{Context, Result};
use beam_backup::continuous::drill::{drill, report};
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_testbed::{eventually, name};
use beam_tests::backups::bucket;
use beam_wire::env::Task;
use std::sync::Arc;

pub async fn the_writer_of_a_backup_has_stopped(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let _writer = site.start_writer()?;
    site.until_restorable().await?;
    Ok(site)
}

pub async fn a_backup_has_no_base_yet(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    // The store answers the first lists, and then nothing.
    site.store.cut_after(Some(5));
    site.start_writer()?.detach();
    Ok(site)
}

pub async fn the_backup_is_of_another_cluster(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let mut source =
        Arc::into_inner(site.cluster.backup_source(&name("va"))?).context("the source is new")?;
    source.cluster = name("other");
    Box::pin(update(&site.env, &source, &bucket(&site.store), &WriterOptions::default())).await?;
    site.start_writer()?.detach();
    Ok(site)
}

pub async fn a_drill_has_failed(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.start_writer()?.detach();
    site.until_restorable().await?;
    let objects = site.store.objects().clone();
    site.store.objects().retain(|name, _| !name.starts_with("segments/"));
    site.drill().await.err().context("the drill fails")?;
    *site.store.objects() = objects;
    Ok(site)
}

impl Site {
    pub fn start_writer(&mut self) -> Result<Task> {
        let source = self.cluster.backup_source(&name("va"))?;
        Ok(self.cluster.start_writer(&source, &self.store, WriterOptions::default()))
    }

    pub async fn drill(&mut self) -> Result<()> {
        let (source, bucket) = (self.cluster.backup_source(&name("va"))?, bucket(&self.store));
        let outcome = Box::pin(drill(&self.env, &source, &bucket, &self.cluster.scratch())).await;
        report(&self.env, &source.log, &bucket, &outcome).await;
        Ok(outcome.map(drop)?)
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
