//! Continuous backups of a simulated cluster, and the disaster that they are for.

use crate::SimCluster;
use anyhow::Result;
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::drill::Scratch;
use beam_backup::continuous::writer::{WriterOptions, follow};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_remote::view::RemoteViews;
use beam_server::node::{BackupUse, FromBackup};
use beam_wire::env::Task;
use beam_wire::message::ownership::LogBackupUpdate;
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::sync::Arc;
use std::time::Duration;

/// The URL of every simulated bucket.
pub const URL: &str = "s3://backups/db";

/// An encrypted bucket in a store.
pub fn bucket(store: &Arc<Memory>) -> Bucket {
    Bucket::new(URL, store.clone(), Keys::of(&[[7; 32]]))
}

impl SimCluster {
    /// The connections of a backup's writer in a datacenter.
    pub fn backup_source(&mut self, near: &Name) -> Result<Arc<Source<RemoteViews>>> {
        let (peers, nodes, log) = self.nodes(near)?;
        let views = RemoteViews::start(&self.env(), peers, nodes, near.clone());
        let (cluster, me) = (self.topology.cluster.clone(), Name::new("backup")?);
        Ok(Arc::new(Source { cluster, me, log, views, idle: Duration::from_secs(10) }))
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
        let log = self.log(&self.topology.datacenters[0].clone())?;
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
        change(Arc::make_mut(&mut self.topology));
        self.disks.clear();
        for node in self.topology.clone().nodes_with(Role::Log) {
            let nature = self.world.env(&format!("disk-{}", node.name));
            self.set_disk(&node.name, SimDisk::new(&nature, SimDiskOptions::default()));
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
}
