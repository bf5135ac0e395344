//! A simulated cluster, and how it starts.

use crate::layouts;
use crate::network::{Host, address};
use crate::view_disks::ViewDisks;
use anyhow::Result;
use beam_certs::{Authority, days};
use beam_disk::sim::SimDisk;
use beam_server::node::{FromBackup, Node, NodeOptions};
use beam_testbed::TopologyBuilder;
use beam_wire::database::Grant;
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Size, Sizes};
use beam_wire::topology::{LiveTopology, Topology};
use beam_wire::{Name, Role};
use futures::FutureExt;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Longer than any test takes, in virtual time.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(3600);

/// A simulated cluster.
///
/// A method that takes a node or a datacenter as `impl Display` accepts a `&Name` or a text.
pub struct SimCluster {
    /// Clock, chance, network and DNS.
    pub world: SimWorld,
    /// The topology of the cluster, with simulated addresses.
    pub topology: Arc<Topology>,
    pub(crate) authority: Authority,
    pub(crate) disks: BTreeMap<Name, Arc<SimDisk>>,
    pub(crate) views: tempfile::TempDir,
    /// Replaces `views`.
    pub(crate) views_at: Option<PathBuf>,
    pub(crate) segments: Arc<ViewDisks>,
    pub(crate) running: BTreeMap<Name, Node>,
    /// How long new certificates are valid.
    pub lifetime: Duration,
    /// The databases that the certificates of new clients name; none for those of their role.
    pub grant: Option<Grant>,
    /// Where each node has a directory with its certificate, which it watches; none if certificates
    /// don't change.
    pub certs: Option<PathBuf>,
    /// The newest command format that a node reads, where it differs from [`FORMAT`].
    pub formats: BTreeMap<Name, u16>,
    /// Replaces the measurement of the room on the disks of views, from which their budget follows.
    pub room: Option<fn(&Path) -> u64>,
    /// Changes the options that nodes start with.
    pub adjust: fn(&mut NodeOptions),
    /// How long nodes and clients keep the answers that DNS publishes from now on.
    pub dns_ttl: Duration,
    /// The share of packets that the links between datacenters lose.
    pub(crate) loss: f64,
    /// The backup that nodes start from.
    pub backup: Option<FromBackup>,
    /// The topologies that the directories of clients follow.
    pub(crate) of_clients: Vec<LiveTopology>,
    /// All datacenters as of the last removal of one, so that each keeps its addresses.
    pub(crate) numbered: Vec<Name>,
    pub(crate) clients: u8,
    pub(crate) joined: u8,
}

impl SimCluster {
    /// Starts the 18 nodes of [`layouts::standard`].
    pub async fn start(world: SimWorld) -> Result<SimCluster> {
        SimCluster::start_with(world, layouts::standard).await
    }

    /// Starts the standard topology after a change, such as one of [`layouts`].
    pub async fn start_with(
        world: SimWorld,
        change: impl FnOnce(&mut Topology),
    ) -> Result<SimCluster> {
        SimCluster::start_lossy(world, 0.0, change).await
    }

    /// Starts a cluster whose links between datacenters lose this share of packets.
    pub async fn start_lossy(
        world: SimWorld,
        loss: f64,
        change: impl FnOnce(&mut Topology),
    ) -> Result<SimCluster> {
        let mut cluster = SimCluster::prepare(world, change)?;
        cluster.set_loss(loss);
        cluster.start_all().await?;
        Ok(cluster)
    }

    /// Makes the cluster of [`SimCluster::start_with`], but starts no node.
    pub fn prepare(world: SimWorld, change: impl FnOnce(&mut Topology)) -> Result<SimCluster> {
        let topology = TopologyBuilder::standard().with(layouts::small_sizes).with(change);
        SimCluster::of(world, topology.build())
    }

    /// Makes a cluster of this topology, and starts no node. Only the addresses are replaced.
    pub fn of(world: SimWorld, mut topology: Topology) -> Result<SimCluster> {
        for (number, node) in (1..).zip(&mut topology.nodes) {
            let datacenter = topology.datacenters.iter().position(|d| *d == node.datacenter);
            let datacenter = datacenter.expect("checked by the topology") as u8 + 1;
            node.address = address(datacenter, Host::InitialNode, number).into();
            node.bind = None;
        }
        // Stories have few facts, and should write segments all the same.
        let (sizes, direct_rows) = (world.sizes(), Sizes::tiny().get(Size::DirectRows));
        let world = match sizes.get(Size::DirectRows) > direct_rows {
            true => world.with_sizes(sizes.with(Size::DirectRows, direct_rows)),
            false => world,
        };
        let env = world.env("authority");
        let authority = Authority::create(&env, &topology.cluster, days(3650))?;
        let mut cluster = SimCluster {
            topology: Arc::new(topology),
            disks: BTreeMap::new(),
            views: tempfile::tempdir()?,
            views_at: None,
            segments: Arc::new(ViewDisks::new(world.env("segments"))),
            running: BTreeMap::new(),
            formats: BTreeMap::new(),
            lifetime: CERTIFICATE_LIFETIME,
            grant: None,
            certs: None,
            room: None,
            adjust: |_| {},
            dns_ttl: Duration::from_secs(30),
            loss: 0.0,
            backup: None,
            of_clients: Vec::new(),
            numbered: Vec::new(),
            clients: 0,
            joined: 0,
            authority,
            world,
        };
        cluster.set_links();
        cluster.publish_dns();
        for node in cluster.names(Role::Log) {
            cluster.add_log_disk(&node);
        }
        Ok(cluster)
    }

    /// The environment of the test itself.
    pub fn env(&self) -> Env {
        self.world.env("test")
    }

    /// Lets virtual time pass.
    pub async fn sleep(&self, time: Duration) {
        self.env().sleep(time).await;
    }

    /// The certificate authority.
    pub fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Issues all further certificates with a new authority of this lifetime, which running nodes
    /// do not trust.
    pub fn replace_authority(&mut self, lifetime: Duration) -> Result<()> {
        self.authority = Authority::create(&self.env(), &self.topology.cluster, lifetime)?;
        Ok(())
    }
}

/// The roles of a node and its connections refer to each other until it is gone. A test program
/// would keep every cluster's disks.
impl Drop for SimCluster {
    fn drop(&mut self) {
        for node in std::mem::take(&mut self.running).into_values() {
            node.kill();
            // It drops its roles before it waits for its tasks, which end with the runtime at the
            // latest.
            node.gone().now_or_never();
        }
    }
}

pub(crate) fn name_of(name: impl Display) -> Name {
    beam_testbed::name(&name.to_string())
}
