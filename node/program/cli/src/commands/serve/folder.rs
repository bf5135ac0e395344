//! The folder of a database: its topology file, and beside it `beam-data` with certificates and the
//! data of its node.

use super::state::State;
use crate::client::connection::topology_at;
use crate::exit::with_port_hint;
use crate::output::logging::note;
use anyhow::{Context, Result, bail, ensure};
use beam_control::telemetry::audit::Audit;
use beam_load::plural::count;
use beam_server::local::lock::Lock;
use beam_server::local::template::{self, FIRST_DATACENTER};
use beam_server::local::{DATA, Local, node_directory};
use beam_server::node::FromBackup;
use beam_wire::Name;
use beam_wire::topology::{Node, Topology};
use std::fs;
use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

/// A folder that no other process serves.
pub struct Folder {
    file: PathBuf,
    topology: Topology,
    /// The directory of certificates and data.
    pub data: PathBuf,
    /// The node that `beam serve` runs.
    pub node: Node,
    _lock: Lock,
}

impl Folder {
    /// Opens the folder of a topology file, which is written if it is missing. A new file gets the
    /// two names.
    pub fn open(file: &Path, datacenter: Option<&Name>, cluster: Option<&Name>) -> Result<Folder> {
        let data = file.with_file_name(DATA);
        // A folder that is refused stays as it is.
        if file.exists() {
            own_node(&topology_at(file)?, file, &data)?;
        }
        let lock = Lock::take(&data)?;
        let topology = if file.exists() {
            topology_at(file)?
        } else {
            write_topology(file, &data, datacenter, cluster)?
        };
        let node = own_node(&topology, file, &data)?.clone();
        ensure!(
            datacenter.is_none_or(|datacenter| *datacenter == node.datacenter),
            "this database is in datacenter `{}`, which cannot be renamed: omit --datacenter",
            node.datacenter
        );
        Ok(Folder { file: file.to_owned(), topology, data, node, _lock: lock })
    }

    /// The content of its topology file.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Whether the cluster has not grown.
    pub fn is_single_node(&self) -> bool {
        self.topology.single_node().is_some()
    }

    /// Starts the node. A single node moves to another port if its own is in use.
    pub async fn start(&self, backup: Option<FromBackup>, audit: Option<Audit>) -> Result<Local> {
        let name = self.file.display().to_string();
        let moved = self.text_with_free_port()?;
        let topology = match &moved {
            Some(text) => Topology::parse(text, &name)?,
            None => self.topology.clone(),
        };
        let started =
            Local::start_one(topology, &self.data, self.node.name.clone(), backup, audit).await;
        let hint = format!(
            "Stop what uses the port, or change the address of {} in {name}",
            self.node.name
        );
        let cluster = started.map_err(|error| with_port_hint(error, hint))?;
        // Only now is it certain that the port was not in use by `beam node` with this very data.
        if let Some(text) = moved {
            template::write(&self.file, &text)?;
            note(format_args!(
                "UDP port {} is in use, so {name} has another one now.",
                self.node.address().port()
            ));
        }
        Ok(cluster)
    }

    fn text_with_free_port(&self) -> Result<Option<String>> {
        let is_in_use = UdpSocket::bind(self.node.bind())
            .is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
        if !is_in_use || !self.is_single_node() {
            return Ok(None);
        }
        let text = beam_wire::env::text::read_text(&self.file)
            .with_context(|| format!("cannot read {}", self.file.display()))?;
        template::with_other_port(&text, &self.node)
    }
}

/// The single node of a topology, or the one that `beam serve` has run here before the cluster
/// grew.
fn own_node<'a>(topology: &'a Topology, file: &Path, data: &Path) -> Result<&'a Node> {
    let was_served = |node: &&Node| State::exists(&node_directory(data, &node.name));
    topology.single_node().or_else(|| topology.nodes.iter().find(was_served)).with_context(|| {
        format!(
            "{} describes a cluster of {}, and `beam serve` starts a single node. Run it in \
             another directory; or run this cluster with `beam dev`, or one of its nodes with \
             `beam node`",
            file.display(),
            count(topology.nodes.len() as u64, "node")
        )
    })
}

/// Writes the topology of a single node. Data of any other node would seem lost beside a new, empty
/// one.
fn write_topology(
    file: &Path,
    data: &Path,
    datacenter: Option<&Name>,
    cluster: Option<&Name>,
) -> Result<Topology> {
    let mut text =
        template::single_node(&datacenter.cloned().map_or_else(|| FIRST_DATACENTER.parse(), Ok)?)?;
    if let Some(cluster) = cluster {
        text = template::with_cluster(&text, cluster);
    }
    let topology = Topology::parse(&text, "the new topology")?;
    let own = node_directory(data, &topology.nodes[0].name);
    let mut existing =
        fs::read_dir(data.join("nodes")).into_iter().flatten().flatten().map(|entry| entry.path());
    if let Some(other) = existing.find(|directory| directory.is_dir() && *directory != own) {
        bail!(
            "{} is missing, but {} has the data of a node: put the topology of that node back, or \
             run `beam serve` in another directory",
            file.display(),
            other.display()
        );
    }
    template::write(file, &text)
}
