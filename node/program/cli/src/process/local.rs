//! Keeps the nodes of this process running, with their gateway, until Ctrl-C.

use super::signals::StopSignals;
use crate::exit::with_port_hint;
use crate::output::logging::note;
use anyhow::{Result, bail};
use beam_client::config::default_certs;
use beam_gateway::gateway;
use beam_gateway::gateway::{GatewayError, GatewayOptions, Upstream};
use beam_gateway::page::{Controls, Order};
use beam_gateway::server::Server;
use beam_server::local::Local;
use beam_server::node::Ending;
use beam_wire::Name;
use std::net::SocketAddr;
use std::path::Path;
use tokio::sync::{mpsc, watch};

/// How many ports after the default one are tried in turn, so that a second database usually gets
/// the same one again.
const NEXT_PORTS: u16 = 19;

/// The gateway of a cluster on this machine.
#[derive(clap::Args)]
pub struct LocalGateway {
    /// The loopback address of the web page and the SPARQL endpoint; by default 127.0.0.1:7080, or
    /// the next free port
    #[arg(long = "listen", alias = "http", value_name = "ADDRESS", value_parser = loopback)]
    http: Option<SocketAddr>,
    /// Serve no HTTP
    #[arg(long, conflicts_with_all = ["http", "allow_origin", "mcp_writes"])]
    no_http: bool,
    #[command(flatten)]
    origins: crate::commands::http::Origins,
    #[command(flatten)]
    assistants: crate::commands::http::Assistants,
}

fn loopback(text: &str) -> Result<SocketAddr> {
    let address = crate::commands::http::address(text)?;
    GatewayOptions::new(address).check()?;
    Ok(address)
}

/// Serves until a signal arrives or a node fails. `last_line` is printed when all is ready.
pub async fn serve(
    mut cluster: Local,
    gateway: &LocalGateway,
    mut signals: StopSignals,
    last_line: &str,
) -> Result<()> {
    let ((orders, mut ordered), stopped) = (mpsc::channel(1), watch::Sender::default());
    let controls = Controls { orders, stopped: stopped.subscribe() };
    let has_api = cluster.topology().nodes_with(beam_wire::Role::Api).next().is_some();
    let server = if has_api && !gateway.no_http {
        Some(gateway.start(&cluster, controls).await?)
    } else {
        None
    };
    note(last_line);
    loop {
        tokio::select! { biased;
            (name, ending) = cluster.ended() => restart(&mut cluster, &name, ending).await?,
            () = signals.next() => break,
            Some(Order { datacenter, runs, done }) = ordered.recv() => {
                let outcome = if runs {
                    cluster.return_datacenter(&datacenter).await
                } else {
                    cluster.lose_datacenter(&datacenter).await;
                    Ok(())
                };
                let runs = runs && outcome.is_ok();
                note(format_args!(
                    "datacenter {datacenter} is {}",
                    if runs { "started" } else { "stopped" }
                ));
                stopped.send_if_modified(|all| {
                    if runs { all.remove(&datacenter) } else { all.insert(datacenter) }
                });
                // The page may have been closed.
                let _ = done.send(outcome.map_err(|error| crate::exit::causes(&error)));
            }
        }
    }
    note("stopping (Ctrl-C again: at once)");
    stop(cluster, server, signals).await;
    Ok(())
}

/// Restarts a node that asks for it. A node that has failed is an error.
pub async fn restart(cluster: &mut Local, name: &Name, ending: Ending) -> Result<()> {
    match ending {
        Ending::Failed(why) => bail!("node {name} stopped: {why}"),
        Ending::Restart(why) => {
            tracing::warn!("node {name} restarts {why}");
            cluster.restart(name).await
        }
    }
}

/// Lets running requests finish, then stops the nodes.
pub async fn stop(cluster: Local, server: Option<Server>, mut signals: StopSignals) {
    let stopping = async {
        if let Some(server) = server {
            server.stop().await;
        }
        cluster.stop().await;
    };
    signals.unless_repeated(stopping).await;
}

impl LocalGateway {
    async fn start(&self, cluster: &Local, controls: Controls) -> Result<Server> {
        super::service::allow_many_files();
        let topology = cluster.topology();
        let connect =
            async || cluster.connect(&topology.datacenters[0], &topology.datacenters).await;
        let upstream = Upstream::connect(topology.clone(), connect).await?;
        let mut options =
            GatewayOptions::new(self.http.unwrap_or(crate::commands::http::DEFAULT_ADDRESS));
        options.controls = Some(controls);
        options.mcp = self.assistants.mcp();
        options.site.origins = self.origins.allow_origin.clone();
        let started = start_gateway(upstream, options, self.http.is_some()).await;
        started.map_err(|error| with_port_hint(error.into(), "Choose another port with --listen"))
    }
}

/// Starts a gateway, and prints where it listens. Unless the user has chosen the port, the next
/// free one will do.
pub async fn start_gateway(
    upstream: Upstream,
    mut options: GatewayOptions,
    is_port_chosen: bool,
) -> Result<Server, GatewayError> {
    let wanted = options.listen.port();
    let mut others = (1..=NEXT_PORTS).map(|next| wanted + next).chain([0]);
    let server = loop {
        match gateway::start(upstream.clone(), options.clone()).await {
            Err(error @ GatewayError::Listen(..)) if !is_port_chosen => {
                options.listen.set_port(others.next().ok_or(error)?);
            }
            started => break started?,
        }
    };
    if options.listen.port() != wanted {
        note(format_args!("Port {wanted} is in use, so this database has another one."));
    }
    note(format_args!("Web page: {0}/   SPARQL endpoint: {0}/sparql", server.url()));
    Ok(server)
}

/// Prints commands that reach the cluster of this topology file, with only the options that they
/// need.
pub fn suggest_commands(topology: &Path, certs: &Path) {
    let is_set = |variable| std::env::var_os(variable).is_some();
    let mut options = String::new();
    if topology != Path::new("topology.toml") || is_set("BEAM_TOPOLOGY") {
        options += &format!(" --topology {}", shell_word(topology));
    }
    if default_certs(topology) != certs || is_set("BEAM_CERTS") {
        options += &format!(" --certs {}", shell_word(certs));
    }
    note("Try, in another terminal in this directory:\n");
    note(format_args!("  beam query{options} 'SELECT * {{ ?s ?p ?o }} LIMIT 10'"));
    note(format_args!("  beam load{options} FILE..."));
    note(format_args!("  beam status{options}\n"));
}

/// A path as one word of a shell's command line.
pub fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    match text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        true => text,
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
