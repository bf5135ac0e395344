//! `beam serve`: a database in a folder, as one node with its gateway, until Ctrl-C.
//!
//! The node is an ordinary one with all roles, so `beam topology init` can add others to it.
//! `serve/folder.rs` finds or creates its files, and `serve/state.rs` remembers what earlier starts
//! have done.

mod folder;
mod load;
mod state;

use super::http::GatewayArgs;
use crate::client::connection::Connection;
use crate::exit::with_port_hint;
use crate::options::from_backup::FromBackupArgs;
use crate::options::reading::{ReadArgs, find_files};
use crate::output::logging::note;
use crate::process::local::{restart, shell_word, start_gateway, stop, suggest_commands};
use crate::process::service;
use crate::process::signals::StopSignals;
use crate::process::threads::Process;
use anyhow::{Context, Result, anyhow};
use beam_client::Client;
use beam_control::telemetry::audit::AuditFile;
use beam_gateway::gateway::{GatewayError, GatewayOptions, Upstream};
use beam_gateway::server::Server;
use beam_load::files::Files;
use beam_load::plural::count;
use beam_server::local::{DATA, Local, node_directory};
use beam_server::node::GatewayProcess;
use beam_wire::env::Env;
use beam_wire::env::Watched;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use beam_wire::{Name, Position, Role};
use folder::Folder;
use state::State;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the port stays closed while files are loaded. The first request then sees small files
/// whole, and the page is not late for large ones.
const HEAD_START: Duration = Duration::from_secs(1);

/// How often a starting node is asked whether its log has a leader.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// How long a new database may take for its first write, which waits for all roles to start. A load
/// is as patient.
const INITIALIZE_WITHIN: Duration = Duration::from_secs(300);

/// A query that only a view can answer, and that costs one look-up.
const PROBE: &str = "ASK { <urn:beam:ready> ?p ?o }";
/// The pause after that query has failed.
const PROBE_PAUSE: Duration = Duration::from_millis(200);
/// A database that has not answered that query for this long gets a warning.
const WARN_AFTER: Duration = Duration::from_secs(10);

const PORT_HINT: &str = "Choose another port with --listen";

#[derive(clap::Args)]
#[command(after_help = "The database is topology.toml and the directory beam-data beside it. \
                        Both are created if they are missing.")]
pub struct Args {
    /// RDF files, or directories of them. Each file is loaded once, and not again at the next start
    #[arg(value_name = "FILE", conflicts_with = "backup")]
    files: Vec<PathBuf>,
    /// Leave the database as it is although a FILE has changed since it was loaded
    #[arg(long)]
    keep_data: bool,
    /// The topology file
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The name of a new cluster's datacenter, which it keeps when others are added; by default dc1
    #[arg(long, value_name = "NAME")]
    datacenter: Option<Name>,
    /// Time limit of a query or an update, unless its token has one
    #[arg(
        long,
        default_value = "30s",
        value_name = "DURATION",
        value_parser = crate::options::duration::seconds
    )]
    timeout: f64,
    #[command(flatten)]
    gateway: GatewayArgs,
    #[command(flatten, next_help_heading = "Reading the files")]
    read: ReadArgs,
    #[command(flatten, next_help_heading = "From a backup")]
    backup: FromBackupArgs,
}

pub fn run(args: Args) -> Result<()> {
    service::allow_many_files();
    Process::Node(&Role::ALL).serve(async {
        let mut signals = StopSignals::listen()?;
        let env = Env::real(Arc::new(Resolver::new(&[])?));
        crate::output::logging::never_block(&env)?;
        let mut options = args.gateway.options(&env, &args.topology.with_file_name(DATA))?;
        options.memory_bytes = GatewayProcess::BesideNode.memory_bytes(Path::new("/"));
        let audit = args.gateway.audit.open(&env)?;
        options.audit = audit.as_ref().map(AuditFile::audit);
        // A typing error leaves no new database behind.
        let mut cluster_name = None;
        if !args.topology.exists() {
            find_files(&args.files, &args.read.reading(&args.files)?.options)?;
            args.check_port()?;
            cluster_name = args.backup.check_for_new_node(&env).await?;
        }
        let folder = Folder::open(&args.topology, args.datacenter.as_ref(), cluster_name.as_ref())?;
        let data = node_directory(&folder.data, &folder.node.name);
        let backup = args.backup.prepare(&env, folder.topology(), &folder.node, &data).await?;
        let mut state = State::open(&folder, backup.is_some())?;
        state.graph = args.read.graph.clone().unwrap_or_default();
        let required = options.tokens.as_ref().filter(|tokens| !tokens.is_optional);
        let tokens = required.map(|tokens| tokens.file.as_path());
        if args.gateway.tokens.is_none() && !args.gateway.no_tokens {
            state.check_keeps_tokens(tokens)?;
        }
        let files = args.files_to_consider(&state)?;
        let changed = state.changed(&files)?;
        if let Some((file, _)) = changed.first()
            && !args.keep_data
        {
            return Err(args.refusal_of_changed(file, &folder));
        }
        state.note_start(tokens, changed.into_iter().map(|(_, source)| source))?;
        args.check_port()?;

        let needs_restart = options.needs_restart.clone();
        let _watchdog = service::watchdog(&env, needs_restart.clone());
        let mut cluster = folder.start(backup, options.audit.clone()).await?;
        cluster.follow(&args.topology);
        let start = Start::connect(&args, &folder, &cluster, options).await?;
        let open_at = env.now() + HEAD_START;
        // A request that comes before the log has a leader is retried only after half a second.
        while folder.is_single_node()
            && env.now() < open_at
            && !cluster.knows_leader(&folder.node.name).await
        {
            env.sleep(POLL_EVERY).await;
        }
        let mut server = None;
        let outcome = tokio::select! { biased;
            () = signals.next() => {
                note("stopping (Ctrl-C again: at once)");
                Ok(())
            }
            Err(error) = keep_running(&mut cluster, &needs_restart) => Err(error),
            Err(error) = start.run(state, files, open_at, &mut server) => Err(error),
        };
        service::stopping();
        stop(cluster, server, signals).await;
        outcome
    })
}

impl Args {
    /// Fails before anything is loaded if the port that the user has chosen is in use.
    fn check_port(&self) -> Result<()> {
        let Some(address) = self.gateway.listen else { return Ok(()) };
        let bound = beam_wire::env::sockets::listen_tcp(address)
            .map_err(|error| GatewayError::Listen(address, error));
        bound.map(drop).map_err(|error| with_port_hint(error.into(), PORT_HINT))
    }

    /// The files that the arguments stand for. One that was loaded may have been deleted since.
    fn files_to_consider(&self, state: &State) -> Result<Vec<PathBuf>> {
        let is_gone = |path: &&PathBuf| !path.exists() && state.has_loaded(path);
        let paths: Vec<PathBuf> =
            self.files.iter().filter(|path| !is_gone(path)).cloned().collect();
        let Files { found, mut others, .. } =
            find_files(&paths, &self.read.reading(&paths)?.options)?;
        others.retain(|path| {
            !path.ends_with("topology.toml") && path.iter().all(|part| part != DATA)
        });
        if let Some(first) = others.first() {
            let others = count(others.len() as u64, "file");
            note(format_args!("Skipped {others} without RDF, such as {}.", first.display()));
        }
        Ok(found)
    }

    /// To load the file again would bring back deleted facts, and to go on would serve its old
    /// content.
    fn refusal_of_changed(&self, file: &Path, folder: &Folder) -> anyhow::Error {
        let graph = self.read.graph.iter().flat_map(|graph| ["--graph", graph]).map(Path::new);
        let words = graph.chain(self.files.iter().map(PathBuf::as_path)).map(shell_word);
        anyhow!(
            "{} has changed, appeared or got another --graph since `beam serve` has loaded the \
             files. To load everything again and lose all other changes, delete {}. To keep the \
             database as it is, start with --keep-data. You can then make the graph exactly what \
             the files say, which deletes its other facts: beam load --replace {}",
            shell_word(file),
            folder.data.display(),
            Vec::from_iter(words).join(" "),
        )
    }
}

/// Whether `beam serve` has run the single node of a topology with this data.
pub fn has_served(data: &Path, topology: &Topology) -> bool {
    topology.single_node().is_some_and(|node| State::exists(&node_directory(data, &node.name)))
}

/// Returns only if the node has failed.
async fn keep_running(
    cluster: &mut Local,
    needs_restart: &Arc<Watched<Option<String>>>,
) -> Result<Infallible> {
    loop {
        cluster.nodes().for_each(|node| node.report_liveness(needs_restart.clone()));
        let (name, ending) = cluster.ended().await;
        restart(cluster, &name, ending).await?;
    }
}

/// What remains to be done once the node runs.
struct Start<'a> {
    args: &'a Args,
    folder: &'a Folder,
    connection: Connection,
    client: Client,
    upstream: Upstream,
    options: GatewayOptions,
    is_port_chosen: bool,
}

impl<'a> Start<'a> {
    async fn connect(
        args: &'a Args,
        folder: &'a Folder,
        cluster: &Local,
        mut options: GatewayOptions,
    ) -> Result<Self> {
        let (topology, datacenter) = (cluster.topology(), &folder.node.datacenter);
        let connect = async || cluster.connect(datacenter, &topology.datacenters).await;
        let connection =
            Connection::of_admin(&args.topology, cluster.certs(), datacenter.clone(), args.timeout);
        options.limits.timeout = connection.limit();
        Ok(Start {
            args,
            folder,
            connection,
            client: connect().await?,
            upstream: Upstream::connect(topology.clone(), connect).await?,
            options,
            is_port_chosen: args.gateway.listen.is_some(),
        })
    }

    /// Prepares the database, and starts the gateway by `open_at` at the latest. The caller stops
    /// `server`, also after an error.
    async fn run(
        &self,
        state: State,
        files: Vec<PathBuf>,
        open_at: Instant,
        server: &mut Option<Server>,
    ) -> Result<()> {
        let mut preparing = Box::pin(self.prepare(state, files));
        let is_prepared =
            self.client.env().timeout_at(open_at, &mut preparing).await.ok().transpose()?.is_some();
        let started =
            start_gateway(self.upstream.clone(), self.options.clone(), self.is_port_chosen).await;
        let started = started.map_err(|error| with_port_hint(error.into(), PORT_HINT))?;
        let server = server.insert(started);
        service::ready();
        if !is_prepared {
            preparing.await?;
        }
        suggest_commands(&self.connection.topology, &self.connection.certs());
        note(format_args!(
            "Ready. Ctrl-C stops it; the data stays in {}.",
            self.folder.data.display()
        ));
        service::prepared(server.url());
        Ok(())
    }

    /// Gives a new database its settings, and loads the files that were never loaded.
    async fn prepare(&self, mut state: State, files: Vec<PathBuf>) -> Result<()> {
        let client = &self.client;
        if state.is_new {
            let patient = client.within(INITIALIZE_WITHIN);
            patient
                .set_union_default_graph(true)
                .await
                .context("cannot initialize the database")?;
            state.is_new = false;
            state.save()?;
        }
        let known = state.clone();
        let unloaded = client.env().blocking(move || known.unloaded(files)).await?;
        let (files, sources): (Vec<_>, Vec<_>) = unloaded.into_iter().unzip();
        if !files.is_empty() {
            let remember = |loaded| state.add(sources.into_iter().take(loaded));
            load::files(
                client,
                &self.connection,
                &self.args.read,
                &self.args.files,
                files,
                remember,
            )
            .await?;
        }
        state.add_directories(&self.args.files)?;
        self.until_answering().await;
        Ok(())
    }

    /// Waits for as long as it takes. The process stays, so that `beam status` and the page can say
    /// what is wrong.
    async fn until_answering(&self) {
        let env = self.client.env();
        let mut warn_at = Some(env.now() + WARN_AFTER);
        while let Err(error) = self.client.query_all(PROBE, Position::Latest).await {
            let is_due = warn_at.is_some_and(|time| env.now() >= time);
            if is_due && !self.is_restoring().await {
                note(format_args!(
                    "warning: the database does not answer yet: {error}. `beam status` says why"
                ));
                warn_at = None;
            }
            env.sleep(PROBE_PAUSE).await;
        }
    }

    /// Whether a view waits for a restore, which prints its progress by itself.
    async fn is_restoring(&self) -> bool {
        let Ok(status) = self.client.status().await else { return false };
        let mut refusals = status.views.iter().filter_map(|view| view.status.as_ref().err());
        refusals.any(|refusal| refusal.restoring().is_some())
    }
}
