//! How commands connect to a cluster: topology, certificate, and the client SDK.

use crate::output::logging::note;
use crate::process::signals::StopSignals;
use anyhow::{Context, Result, anyhow, bail};
use beam_certs::CredentialFiles;
use beam_client::{Client, ClientConfig, ConfigError, config};
use beam_remote::log::RemoteLog;
use beam_server::local::{DATA, lock};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::message::Kind;
use beam_wire::message::allow::may;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Peers, Tls};
use beam_wire::topology::{Address, Node};
use beam_wire::topology::{LiveTopology, Topology, TopologyFile};
use beam_wire::{CallError, Code, Identity, Name, Role};
use futures::FutureExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// A node on this machine that has not answered within this time is probably not running.
const LOCAL_ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The cluster, and the identity of the client.
#[derive(clap::Args, Clone)]
pub struct Connection {
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    pub topology: PathBuf,
    /// The directory with ca.pem and the client certificate; by default beam-data/certs or certs,
    /// beside the topology
    #[arg(long, env = "BEAM_CERTS", value_name = "DIR")]
    certs: Option<PathBuf>,
    /// The client certificate to use: NAME.pem and NAME.key in that directory
    #[arg(long, env = "BEAM_CLIENT", default_value = "admin", value_name = "NAME")]
    pub client: String,
    /// A writable directory for renewals of that certificate; by default the directory of the
    /// certificates
    #[arg(long, env = "BEAM_STATE", value_name = "DIR", hide_short_help = true)]
    pub state: Option<PathBuf>,
    /// Prefer nodes of this datacenter; by default the first one of the topology
    #[arg(long, env = "BEAM_DATACENTER", value_name = "NAME")]
    pub datacenter: Option<Name>,
    /// Time limit of the command, such as 90s or 2m
    #[arg(
        long,
        default_value = "30s",
        value_name = "DURATION",
        value_parser = crate::options::duration::seconds
    )]
    pub timeout: f64,
}

/// Reads the topology file of a command.
pub fn topology_at(path: &Path) -> Result<Topology> {
    config::read_topology(path).map_err(|error| with_serve_hint(error, path))
}

fn with_serve_hint(error: ConfigError, topology: &Path) -> anyhow::Error {
    match topology.exists() {
        true => error.into(),
        false => anyhow!("{error}. To create a database in this directory, run `beam serve`"),
    }
}

/// The directory of the certificates of `beam node` and `beam cert` if none is given.
pub fn default_node_certs(topology: &Path) -> PathBuf {
    beam_certs::directory_for(topology, &["certs", "beam-data/certs"])
}

/// Resolves names with the DNS servers of the topology, or those of the system.
pub fn resolver(topology: &Topology) -> Result<Arc<Resolver>> {
    Ok(config::resolver(topology)?)
}

/// A port from which all nodes of a topology can be reached.
pub fn open_endpoint(env: &Env, topology: &Topology, tls: Tls) -> Result<Endpoint> {
    // A host name may have addresses of either kind.
    let is_ipv4 = |node: &Node| matches!(node.address(), Address::Ip(address) if address.is_ipv4());
    let local = if topology.nodes.iter().all(is_ipv4) { "0.0.0.0:0" } else { "[::]:0" };
    let options = EndpointOptions::wan(env.random());
    Ok(Endpoint::open(env, local.parse().expect("an address"), tls, options)?)
}

impl Connection {
    /// The administrator of the nodes that this process runs.
    pub fn of_admin(topology: &Path, certs: PathBuf, datacenter: Name, timeout: f64) -> Connection {
        let client = "admin".to_owned();
        Connection {
            topology: topology.to_owned(),
            certs: Some(certs),
            client,
            state: None,
            datacenter: Some(datacenter),
            timeout,
        }
    }

    /// For a command whose `--timeout` has another meaning, so that it cannot take these options as
    /// they are.
    pub fn new(
        topology: PathBuf,
        certs: Option<PathBuf>,
        client: String,
        timeout: f64,
    ) -> Connection {
        let state =
            std::env::var_os("BEAM_STATE").filter(|state| !state.is_empty()).map(PathBuf::from);
        Connection { topology, certs, client, state, datacenter: None, timeout }
    }

    /// The directory of the certificates.
    pub fn certs(&self) -> PathBuf {
        self.certs.clone().unwrap_or_else(|| config::default_certs(&self.topology))
    }

    fn credential_files(&self) -> CredentialFiles {
        CredentialFiles::new(self.certs(), &self.client, self.state.clone())
    }

    /// The time limit of the command.
    pub fn limit(&self) -> Duration {
        Duration::from_secs_f64(self.timeout.clamp(0.001, 1e9))
    }

    /// Connects to api nodes. The client follows the changes of its certificate and of the topology
    /// file.
    pub async fn open(&self) -> Result<(Client, Topology)> {
        let (client, topology) = self.open_fixed().await?;
        client.follow_topology(&self.follow(client.env(), &topology));
        Ok((client, topology))
    }

    /// The topology as its file has it from now on: some commands run for months.
    fn follow(&self, env: &Env, topology: &Topology) -> LiveTopology {
        let topology = LiveTopology::new(topology.clone());
        let file = TopologyFile {
            path: self.topology.clone(),
            topology: topology.clone(),
            own: Vec::new(),
        };
        env.tasks()
            .serve("topology.follow", file.follow(env.clone(), futures::stream::empty()))
            .detach();
        topology
    }

    /// As [`Connection::open`], for a caller that watches the topology file itself.
    pub async fn open_fixed(&self) -> Result<(Client, Topology)> {
        let ClientConfig { topology, env, options, .. } = self.config()?;
        let client = Client::connect(env, options).await?;
        client.keep_renewed(self.credential_files())?;
        client.log_connection_failures();
        if let Err(error) = self.check_folder(&topology, &client).await {
            client.close().await;
            return Err(error);
        }
        Ok((client, topology))
    }

    /// Whether the topology is that of a single node whose process has ended.
    fn has_stopped(&self, topology: &Topology) -> bool {
        topology.single_node().is_some()
            && lock::holder_has_ended(&self.topology.with_file_name(DATA))
    }

    /// Says so if the database of the topology's folder does not run. A copy of a folder has the
    /// same port and the same certificates, so a node that answers all the same belongs to another
    /// folder, and must not get the command.
    async fn check_folder(&self, topology: &Topology, client: &Client) -> Result<()> {
        if !self.has_stopped(topology) {
            return Ok(());
        }
        if client.within(LOCAL_ANSWER_WITHIN).api_load().await.is_err() {
            let timeout = self.timeout;
            note(format_args!(
                "The database is not running: start it with `beam serve`. Waiting, at most \
                 {timeout} s"
            ));
            return Ok(());
        }
        let data = self.topology.with_file_name(DATA);
        // It may have started meanwhile.
        if self.has_stopped(topology) && crate::commands::serve::has_served(&data, topology) {
            bail!(
                "the database in {} is not running, and a copy of it answers at its port. Nothing \
                 was sent to that copy. Start this one with `beam serve`, which takes another \
                 port. If it does run, by `beam node`, delete {}",
                data.display(),
                data.join(lock::FILE).display()
            );
        }
        Ok(())
    }

    /// Runs all of a command, and closes its client however it ends: with an error, a closed pipe
    /// or Ctrl-C. Nodes would otherwise go on with its calls, hedged ones too, until the connection
    /// times out.
    pub async fn with_client(
        &self,
        command: impl AsyncFnOnce(&Client) -> Result<()>,
    ) -> Result<()> {
        let (client, _) = self.open().await?;
        // After a signal, the lock is held until the process ends, so that the command does not
        // report its closed client as an error.
        let ending = Arc::new(Mutex::new(client.clone()));
        let interrupted = ending.clone().lock_owned().then(async |client| {
            client.close().await;
            client
        });
        // In a task of its own, since the command may be blocked in writing its output.
        client
            .env()
            .tasks()
            .serve("cli.signals", StopSignals::listen()?.end_process_after(interrupted))
            .detach();
        let outcome = command(&client).await;
        ending.lock().await.close().await;
        outcome
    }

    /// The configuration of the SDK with these arguments.
    fn config(&self) -> Result<ClientConfig> {
        let builder =
            Client::builder().topology(&self.topology).certs(self.certs()).client(&self.client);
        let builder = self.state.iter().fold(builder, |builder, state| builder.state(state));
        let builder =
            self.datacenter.iter().fold(builder, |builder, name| builder.datacenter(name.as_str()));
        builder.timeout(self.limit()).load().map_err(|error| with_serve_hint(error, &self.topology))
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
            "this command needs an admin's certificate, and {whose}. Create one with `beam cert \
             client --role admin NAME`, and set --client or BEAM_CLIENT to NAME"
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
        beam_wire::message::allow::check(&tls.identity, &tls.grant(), Kind::LogStatus)?;
        if self.has_stopped(&topology) {
            self.open_fixed().await?.0.close().await;
        }
        let peers = beam_server::caller::peers(&env, open_endpoint(&env, &topology, tls)?);
        peers.log_failures();
        let datacenters = topology.datacenters.clone();
        let directory =
            Directory::start(&env, &topology.zone, datacenters, roles, DirectoryOptions::default());
        directory.follow_checked(&self.follow(&env, &topology), &peers);
        peers.report_failures_to(&directory);
        let renewing =
            self.credential_files().keep_renewed(&env, peers.clone(), directory.clone())?;
        env.tasks().serve("cli.certificate", renewing).detach();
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
