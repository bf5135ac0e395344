//! How commands connect to a cluster: topology, certificate, and the client SDK.

use super::signals::StopSignals;
use anyhow::{Context, Result};
use beam_client::{Client, ClientConfig, config};
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::message::Kind;
use beam_wire::message::allow::may;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Peers};
use beam_wire::topology::Topology;
use beam_wire::{CallError, Code, Identity, Name, Role};
use futures::FutureExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The cluster, and the identity of the client.
#[derive(clap::Args, Clone)]
pub struct Connection {
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    pub topology: PathBuf,
    /// The directory with ca.pem and the client certificate
    #[arg(long, env = "BEAM_CERTS", default_value = "beam-data/certs", value_name = "DIR")]
    pub certs: PathBuf,
    /// The client certificate to use: NAME.pem and NAME.key in that directory
    #[arg(long, env = "BEAM_CLIENT", default_value = "admin", value_name = "NAME")]
    pub client: String,
    /// Prefer nodes of this datacenter; by default the first one of the topology
    #[arg(long, env = "BEAM_DATACENTER", value_name = "NAME")]
    pub datacenter: Option<Name>,
    /// Time limit of the command
    #[arg(long, default_value_t = 30.0, value_name = "SECONDS")]
    pub timeout: f64,
}

/// Reads the topology file of a command.
pub fn topology_at(path: &Path) -> Result<Topology> {
    Ok(config::read_topology(path)?)
}

/// Resolves names with the DNS servers of the topology, or those of the system.
pub fn resolver(topology: &Topology) -> Result<Arc<Resolver>> {
    Ok(config::resolver(topology)?)
}

impl Connection {
    /// The time limit of the command.
    pub fn limit(&self) -> Duration {
        Duration::from_secs_f64(self.timeout.clamp(0.001, 1e9))
    }

    /// Connects to api nodes with the client certificate.
    pub async fn open(&self) -> Result<(Client, Topology)> {
        let ClientConfig { topology, env, options, .. } = self.config()?;
        Ok((Client::connect(env, options).await?, topology))
    }

    /// Runs all of a command, and closes its client however it ends: with an error, a closed pipe or Ctrl-C. Nodes would otherwise go
    /// on with its calls, hedged ones too, until the connection times out.
    pub async fn with_client(&self, command: impl AsyncFnOnce(&Client) -> Result<()>) -> Result<()> {
        let (client, _) = self.open().await?;
        // After a signal, the lock is held until the process ends, so that the command does not report its closed client as an error.
        let ending = Arc::new(Mutex::new(client.clone()));
        let interrupted = ending.clone().lock_owned().then(async |client| {
            client.close().await;
            client
        });
        // In a task of its own, since the command may be blocked in writing its output.
        client.env().tasks().serve("cli.signals", StopSignals::listen()?.end_process_after(interrupted)).detach();
        let outcome = command(&client).await;
        ending.lock().await.close().await;
        outcome
    }

    /// The configuration of the SDK with these arguments.
    fn config(&self) -> Result<ClientConfig> {
        let builder = Client::builder().topology(&self.topology).certs(&self.certs).client(&self.client);
        let builder = self.datacenter.iter().fold(builder, |builder, name| builder.datacenter(name.as_str()));
        Ok(builder.timeout(self.limit()).load()?)
    }
}

/// Refuses a command that log nodes or views would refuse, before they are asked.
fn admins_only(caller: &Identity) -> Result<(), CallError> {
    if [Kind::LogStatus, Kind::ViewInstances].iter().all(|kind| may(caller, *kind)) {
        return Ok(());
    }
    let whose = match caller {
        Identity::Client { name, role, .. } => format!("that of {name} has the role {role}"),
        Identity::Node { node, .. } => format!("that of {node} is a node's"),
    };
    Err(CallError::never(
        Code::Denied,
        format!(
            "this command needs an admin's certificate, and {whose}. Create one with `beam cert client --role admin NAME`, and \
             set --client or BEAM_CLIENT to NAME"
        ),
    ))
}

impl Connection {
    /// Connects to log nodes directly.
    pub async fn open_log(&self) -> Result<(RemoteLog, Env)> {
        let (_, _, log, env) = self.open_roles(&[Role::Log]).await?;
        Ok((log, env))
    }

    /// Connects to nodes of every role.
    pub async fn open_nodes(&self) -> Result<(Peers, Directory, RemoteLog, Env)> {
        self.open_roles(&[Role::Log, Role::View, Role::Api]).await
    }

    async fn open_roles(&self, roles: &[Role]) -> Result<(Peers, Directory, RemoteLog, Env)> {
        let ClientConfig { topology, env, tls, .. } = self.config()?;
        admins_only(&tls.identity)?;
        let local = if topology.nodes.iter().any(|n| n.address.is_ipv6()) { "[::]:0" } else { "0.0.0.0:0" };
        let options = EndpointOptions::wan(env.random());
        let endpoint = Endpoint::open(&env, local.parse().expect("an address"), tls, options)?;
        let peers = crate::caller::peers(&env, endpoint);
        let datacenters = topology.datacenters.clone();
        let directory = Directory::start(&env, &topology.zone, datacenters, roles, DirectoryOptions::default());
        directory.ready(&env, self.limit()).await?;
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), self.near(&topology)?);
        Ok((peers, directory, log, env))
    }

    /// The preferred datacenter.
    pub fn near(&self, topology: &Topology) -> Result<Name> {
        let near = self.datacenter.clone().or(topology.datacenters.first().cloned());
        near.context("the topology has no datacenter")
    }
}
