//! Starting, stopping and killing the nodes of a cluster.

use crate::SimCluster;
use crate::cluster::name_of;
use anyhow::{Context, Result};
use beam_disk::sim::Loss;
use beam_server::node::{Ending, Node, NodeOptions, NotReady, log_options};
use beam_wire::Name;
use beam_wire::command::FORMAT;
use beam_wire::env::Env;
use beam_wire::topology::LiveTopology;
use futures::FutureExt;
use std::fmt::Display;
use std::sync::Arc;

impl SimCluster {
    /// Starts the nodes that are not running, in the order of the topology.
    pub async fn start_all(&mut self) -> Result<()> {
        for node in &self.topology.clone().nodes {
            if !self.is_running(&node.name) {
                self.start_node(&node.name).await?;
            }
        }
        Ok(())
    }

    /// Starts these nodes, one after the other.
    pub async fn start_nodes(&mut self, names: &[impl Display]) -> Result<()> {
        for name in names {
            self.start_node(name).await?;
        }
        Ok(())
    }

    /// Starts a node with the data on its disks.
    pub async fn start_node(&mut self, name: impl Display) -> Result<()> {
        let name = &name_of(name);
        let env = self.world.env(name.as_str());
        let options = self.node_options(name, &env)?;
        let live = LiveTopology::new(options.topology.clone());
        let started = env.scope(Node::start_following(env.clone(), options, live)).await?;
        self.running.insert(name.clone(), started);
        Ok(())
    }

    /// What a node starts with. Its certificate is new, by the clock of `issuer`.
    pub fn node_options(&self, name: &Name, issuer: &Env) -> Result<NodeOptions> {
        let node = self.topology.node(name).with_context(|| format!("no node {name}"))?;
        // Derived from the name, because it must survive restarts.
        let mut reset_key = [0; 64];
        for (byte, letter) in reset_key.iter_mut().zip(name.as_str().bytes().cycle()) {
            *byte = letter;
        }
        let credentials =
            self.authority.issue(issuer, &self.topology.identity(node), self.lifetime)?;
        let certs = self.certs.as_ref().map(|certs| certs.join(name.as_str()));
        if let Some(certs) = &certs {
            credentials.save(certs)?;
        }
        let mut options = NodeOptions {
            topology: self.topology.clone(),
            name: name.clone(),
            credentials,
            certs,
            data: None,
            watch: None,
            memory: None,
            format: self.formats.get(name).copied().unwrap_or(FORMAT),
            listen: node.bind(),
            log_disk: self.disks.get(name).map(|disk| disk.clone() as Arc<dyn beam_disk::Disk>),
            log_store: log_options(&self.topology, node).store,
            view_directory: self.view_directory(name),
            view_store: self.store_options(),
            view_copy_entries: None,
            reset_key,
            audit: None,
            backup: self.backup.clone(),
        };
        (self.adjust)(&mut options);
        Ok(options)
    }

    /// Kills a node. Its simulated disks lose unsynced writes as `loss` says.
    pub async fn kill_node(&mut self, name: impl Display, loss: Loss) {
        let name = &name_of(name);
        let Some(node) = self.running.remove(name) else { return };
        self.world.kill(name.as_str());
        if let Some(disk) = self.disks.get(name) {
            disk.crash(loss);
        }
        self.segment_disks(name).iter().for_each(|disk| disk.crash(loss));
        node.gone().await;
    }

    /// Kills these nodes, one after the other.
    pub async fn kill_nodes(&mut self, names: &[impl Display], loss: Loss) {
        for name in names {
            self.kill_node(name, loss).await;
        }
    }

    /// Kills a node, and starts it again at once.
    pub async fn restart_node(&mut self, name: impl Display, loss: Loss) -> Result<()> {
        self.kill_node(&name, loss).await;
        self.start_node(name).await
    }

    /// Kills a node, deletes the data of its views, and starts it again.
    pub async fn restart_wiped(&mut self, name: impl Display) -> Result<()> {
        self.kill_node(&name, Loss::Nothing).await;
        self.wipe_view(&name)?;
        self.start_node(name).await
    }

    /// Shuts a node down cleanly.
    pub async fn stop_node(&mut self, name: impl Display) {
        let name = &name_of(name);
        if let Some(node) = self.running.remove(name) {
            node.stop().await;
            self.world.kill(name.as_str());
        }
    }

    /// Whether a node is running.
    pub fn is_running(&self, name: impl Display) -> bool {
        self.running.contains_key(&name_of(name))
    }

    /// The check that a running node serves at `/health`.
    pub fn readiness(&self, name: &Name) -> Result<impl Fn() -> Result<(), NotReady> + use<>> {
        Ok(self.running.get(name).with_context(|| format!("{name} does not run"))?.readiness())
    }

    /// Why a node has stopped by itself, if it has.
    pub fn ended(&self, name: impl Display) -> Option<Ending> {
        self.running.get(&name_of(name))?.ended().now_or_never()
    }

    /// Restarts the nodes that have requested it. Fails if a node has failed.
    pub async fn restart_requested(&mut self) -> Result<()> {
        let ended = self
            .running
            .iter()
            .filter_map(|(name, node)| Some((name.clone(), node.ended().now_or_never()?)));
        for (name, ending) in ended.collect::<Vec<_>>() {
            match ending {
                Ending::Restart(_) => self.restart_node(&name, Loss::Unsynced).await?,
                Ending::Failed(why) => anyhow::bail!("{name} failed: {why}"),
            }
        }
        Ok(())
    }

    /// Kills all nodes of a datacenter at once.
    pub async fn lose_datacenter(&mut self, datacenter: impl Display, loss: Loss) {
        let names = self.names_in(datacenter);
        for name in &names {
            self.world.kill(name.as_str());
        }
        self.kill_nodes(&names, loss).await;
    }

    /// Starts the nodes of a datacenter that are not running.
    pub async fn return_datacenter(&mut self, datacenter: impl Display) -> Result<()> {
        let mut names = self.names_in(datacenter);
        names.retain(|name| !self.is_running(name));
        self.start_nodes(&names).await
    }
}
