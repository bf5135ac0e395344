//! Backups of a simulated cluster, and the disaster that they are for.

use crate::{Operator, SimCluster, name};
use anyhow::{Context, Result};
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::drill::{Drilled, Scratch, drill, report};
use beam_backup::continuous::writer::{Updated, WriterOptions, follow, update};
use beam_backup::directory::database::{Taken, back_up_database, log_in};
use beam_backup::directory::fill::{Filled, fill};
use beam_backup::directory::restore;
use beam_backup::restore::{NewLog, Restored};
use beam_disk::sim::Loss;
use beam_log::types::LogNode;
use beam_remote::view::RemoteViews;
use beam_server::node::{BackupUse, FromBackup, begin_body, log_options};
use beam_wire::env::Task;
use beam_wire::message::ownership::LogBackupUpdate;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Name, Role};
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The URL of every simulated bucket.
pub const URL: &str = "s3://backups/db";

/// An encrypted bucket in a store.
pub fn bucket(store: &Arc<Memory>) -> Bucket {
    Bucket::new(URL, store.clone(), Keys::of(&[[7; 32]]))
}

impl Operator {
    /// Takes or extends a backup in a directory, as `beam backup DIR` does.
    pub async fn back_up(&self, directory: &Path) -> Result<Taken> {
        Ok(Box::pin(back_up_database(&self.env, self.source(), directory, |_| {})).await?)
    }

    fn source(&self) -> Source<RemoteViews> {
        Source {
            cluster: self.cluster.clone(),
            me: name("backup"),
            log: self.log.clone(),
            views: self.views().clone(),
            idle: Duration::from_secs(10),
        }
    }
}

impl SimCluster {
    /// The connections of a backup's writer in a datacenter.
    pub fn backup_source(&mut self, near: impl Display) -> Result<Arc<Source<RemoteViews>>> {
        Ok(Arc::new(self.operator_in(near)?.source()))
    }

    /// Brings the continuous backup in a store up to date, once.
    pub async fn update_backup(
        &self,
        source: &Source<RemoteViews>,
        store: &Arc<Memory>,
    ) -> Result<Updated, ContinuousError> {
        Box::pin(update(&self.env(), source, &bucket(store), &WriterOptions::default())).await
    }

    /// Restores the backup in a store apart from the cluster, and compares the two.
    pub async fn drill(
        &self,
        source: &Source<RemoteViews>,
        store: &Arc<Memory>,
    ) -> Result<Drilled, ContinuousError> {
        Box::pin(drill(&self.env(), source, &bucket(store), &self.scratch())).await
    }

    /// Runs a drill, and reports its outcome to the cluster, as `beam backup drill` does.
    pub async fn drill_and_report(
        &self,
        source: &Source<RemoteViews>,
        store: &Arc<Memory>,
    ) -> Result<Drilled> {
        let outcome = self.drill(source, store).await;
        report(&self.env(), &source.log, &bucket(store), &outcome).await;
        Ok(outcome?)
    }

    /// Runs a writer until the task is dropped.
    pub fn start_writer(
        &self,
        source: &Arc<Source<RemoteViews>>,
        store: &Arc<Memory>,
        options: WriterOptions,
    ) -> Task {
        let (env, source, bucket) = (self.env(), source.clone(), bucket(store));
        self.env().tasks().serve("backup", async move {
            let error = Box::pin(follow(&env, &source, &bucket, &options)).await;
            println!("the writer of the backup has ended: {error}");
        })
    }

    /// Makes this a second cluster in its world: its clients get other names, and its views a
    /// directory whose name is the same in each run.
    pub fn stand_apart(&mut self, directory: &str) {
        self.clients = 100;
        self.views_at = Some(directory.into());
    }

    /// Does what `beam backup forget` does.
    pub async fn forget_backup(&mut self) -> Result<()> {
        let log = self.log(self.topology.datacenters[0].clone())?;
        let deadline = self.env().now() + Duration::from_secs(10);
        log.tail(false, deadline).await?;
        for (_, answer) in log.ask_all(&LogBackupUpdate::Forget(URL.into()), deadline).await {
            answer?;
        }
        Ok(())
    }

    /// Where drills restore.
    pub fn scratch(&self) -> Scratch {
        Scratch { directory: self.views.path().join("drills"), store: self.store_options() }
    }

    /// Destroys all nodes with their disks. The topology may then lose nodes, or get other
    /// partitions.
    pub async fn lose_everything(&mut self, change: impl FnOnce(&mut Topology)) -> Result<()> {
        for datacenter in self.topology.datacenters.clone() {
            self.lose_datacenter(&datacenter, Loss::Unsynced).await;
        }
        for node in self.topology.clone().nodes.iter() {
            if self.view_directory(&node.name).exists() {
                self.wipe_view(&node.name)?;
            }
        }
        self.edit_topology(change);
        self.disks.clear();
        for node in self.names(Role::Log) {
            self.add_log_disk(&node);
        }
        self.publish_dns();
        Ok(())
    }

    /// Starts the nodes that do not run, with a backup.
    pub async fn start_from(&mut self, store: &Arc<Memory>, usage: BackupUse) -> Result<()> {
        self.backup = Some(FromBackup { bucket: bucket(store), usage });
        for datacenter in self.topology.datacenters.clone() {
            self.return_datacenter(&datacenter).await?;
        }
        Ok(())
    }

    /// Restores the log of a backup in a directory on the first log node, up to an index. The node
    /// must not be running.
    pub async fn restore_log(&self, backup: &Path, to: Option<LogIndex>) -> Result<Restored> {
        let node = self.topology.nodes_with(Role::Log).next().context("a log node")?;
        let target = NewLog {
            disk: self.log_disk(&node.name),
            options: log_options(&self.topology, node).store,
            node: LogNode { node: node.name.clone(), datacenter: node.datacenter.clone() },
            body: begin_body,
        };
        Ok(restore(&self.env(), &log_in(backup), to, target, |_| {}).await?)
    }

    /// Fills a view that is not running from a backup in a directory.
    pub async fn fill_view(&self, backup: &Path, view: &Name) -> Result<Filled> {
        let (serves, directory) = (self.node(view).serves, self.view_directory(view));
        Ok(fill(&self.env(), backup, &self.topology.cluster, &serves, &directory, |_, _| {})
            .await?)
    }

    /// Starts all nodes except the log nodes that [`SimCluster::restore_log`] has left empty.
    pub async fn start_restored(&mut self) -> Result<()> {
        let empty = self.names(Role::Log).split_off(1);
        for node in &self.topology.clone().nodes {
            if !empty.contains(&node.name) {
                self.start_node(&node.name).await?;
            }
        }
        Ok(())
    }
}
