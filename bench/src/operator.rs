//! An administrator's direct connections to the nodes of a cluster.

use anyhow::{Context, Result};
use beam_certs::Credentials;
use beam_client::Client;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_testbed::{Processes, eventually};
use beam_wire::env::Env;
use beam_wire::message::log::LogInfoReply;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Peers, Tls};
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Opens connections with the certificate `admin`. Each has a socket of its own.
pub struct Operator {
    pub env: Env,
    pub certs: PathBuf,
    pub topology: Topology,
}

impl Operator {
    pub fn of(processes: &Processes) -> Operator {
        Operator {
            env: processes.env.clone(),
            certs: processes.home.certs(),
            topology: processes.topology.clone(),
        }
    }

    /// The log, from the datacenter at this position.
    pub fn log(&self, datacenter: usize) -> Result<RemoteLog> {
        let (peers, directory) = self.nodes(Role::Log)?;
        Ok(RemoteLog::new(
            &self.env,
            peers,
            directory,
            self.topology.datacenters[datacenter].clone(),
        ))
    }

    /// All views, from the first datacenter.
    pub fn views(&self) -> Result<RemoteViews> {
        let (peers, directory) = self.nodes(Role::View)?;
        Ok(RemoteViews::start(&self.env, peers, directory, self.topology.datacenters[0].clone()))
    }

    /// All nodes of a role.
    pub fn nodes(&self, role: Role) -> Result<(Peers, Directory)> {
        let Topology { zone, datacenters, .. } = &self.topology;
        let directory = Directory::start(
            &self.env,
            zone,
            datacenters.clone(),
            &[role],
            DirectoryOptions::default(),
        );
        Ok((peers(&self.env, &self.certs)?, directory))
    }

    /// Waits until the first log node leads, and returns its name.
    pub async fn wait_for_first_leader(&self) -> Result<Name> {
        let first =
            &self.topology.nodes_with(Role::Log).next().context("there are log nodes")?.name;
        let log = self.log(0)?;
        let info = async || Ok(log.info(first, self.env.now() + Duration::from_secs(1)).await);
        let leads = |info: &LogInfoReply| info.leader.as_ref() == Some(first);
        eventually(format!("{first} leads"))
            .sees(info, |info| info.as_ref().is_ok_and(leads))
            .await??;
        Ok(first.clone())
    }
}

/// An SDK client with the certificate `admin`.
pub async fn client(processes: &Processes, timeout: Duration) -> Result<Client> {
    let builder = Client::builder()
        .topology(processes.home.path().join("topology.toml"))
        .certs(processes.home.certs());
    Ok(builder.client("admin").timeout(timeout).open().await?)
}

/// Connections on loopback with the certificate `admin`.
pub fn peers(env: &Env, certs: &Path) -> Result<Peers> {
    peers_from(env, Credentials::load(certs, "admin")?.tls(env)?, "127.0.0.1:0".parse()?)
}

/// Connections with this certificate and local address.
pub fn peers_from(env: &Env, tls: Tls, here: SocketAddr) -> Result<Peers> {
    let endpoint = Endpoint::open(env, here, tls, EndpointOptions::wan(env.random()).at(here))?;
    Ok(beam_server::caller::peers(env, endpoint))
}
