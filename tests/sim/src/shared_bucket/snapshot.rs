//! A copy of all disks of a running cluster at one instant, as a hypervisor makes it.

use super::cluster::Cluster;
use anyhow::Result;
use beam_disk::sim::SimDisk;
use beam_wire::Name;
use std::path::PathBuf;
use std::rc::Rc;

pub struct Snapshot {
    /// The log disk of each node that was running.
    logs: Vec<(Name, SimDisk)>,
    views: PathBuf,
}

impl Snapshot {
    /// Takes a snapshot, and adds it to those that the cluster keeps.
    pub async fn take(cluster: &Cluster) -> Result<Rc<Snapshot>> {
        let setup = cluster.setup.lock().await;
        let copy_log = |node: Name| setup.disk(&node).map(|disk| (node, disk.copy()));
        let logs = cluster.running_nodes().into_iter().filter_map(copy_log).collect();

        let mut kept = cluster.snapshots.borrow_mut();
        let views = PathBuf::from(format!("{}-snapshot{}", cluster.name, kept.len()));
        cluster.shared.view_disks.copy(cluster.directory(), &views)?;
        let snapshot = Rc::new(Snapshot { logs, views });
        kept.push(snapshot.clone());
        Ok(snapshot)
    }

    /// Copies the snapshot to the empty disks of a cluster, and starts the nodes.
    pub async fn start_in(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let mut setup = cluster.setup.lock().await;
        setup.backup = None;
        cluster.shared.view_disks.copy(&self.views, cluster.directory())?;
        for (node, disk) in &self.logs {
            setup.set_disk(node, disk.copy());
            cluster.start_nodes(std::slice::from_ref(node));
        }
        Ok(())
    }
}
