//! Keeps a cluster of this process running, with its gateway, until Ctrl-C.

use super::logging::note;
use super::signals::StopSignals;
use super::with_port_hint;
use crate::local::Local;
use crate::node::Ending;
use anyhow::{Result, bail};
use beam_gateway::gateway;
use beam_gateway::gateway::{GatewayError, GatewayOptions, Upstream};
use beam_gateway::page::{Controls, Order};
use beam_gateway::server::Server;
use std::net::SocketAddr;
use tokio::sync::{mpsc, watch};

/// The gateway of a cluster on this machine.
#[derive(clap::Args)]
pub struct LocalGateway {
    /// The loopback address of the web page and the SPARQL endpoint; by default 127.0.0.1:7080, or any free port if that is in use
    #[arg(long, value_name = "ADDRESS", value_parser = loopback)]
    http: Option<SocketAddr>,
    /// Serve no HTTP
    #[arg(long, conflicts_with_all = ["http", "allow_origin"])]
    no_http: bool,
    #[command(flatten)]
    origins: super::http::Origins,
}

fn loopback(text: &str) -> Result<SocketAddr> {
    let address = super::http::address(text)?;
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
    let server = if has_api && !gateway.no_http { Some(gateway.start(&cluster, controls).await?) } else { None };
    if let Some(server) = &server {
        note(format_args!("Web page: {0}/   SPARQL endpoint: {0}/sparql", server.url()));
    }
    note(last_line);
    loop {
        tokio::select! { biased;
            (name, ending) = cluster.ended() => match ending {
                Ending::Failed(why) => bail!("node {name} stopped: {why}"),
                Ending::Restart(why) => {
                    tracing::warn!("node {name} restarts {why}");
                    cluster.restart(&name).await?;
                }
            },
            () = signals.next() => break,
            Some(Order { datacenter, runs, done }) = ordered.recv() => {
                let outcome = if runs {
                    cluster.return_datacenter(&datacenter).await
                } else {
                    cluster.lose_datacenter(&datacenter).await;
                    Ok(())
                };
                let runs = runs && outcome.is_ok();
                note(format_args!("datacenter {datacenter} is {}", if runs { "started" } else { "stopped" }));
                stopped.send_if_modified(|all| if runs { all.remove(&datacenter) } else { all.insert(datacenter) });
                // The page may have been closed.
                let _ = done.send(outcome.map_err(|error| super::causes(&error)));
            }
        }
    }
    note("stopping (Ctrl-C again: at once)");
    drop(server);
    signals.unless_repeated(cluster.stop()).await;
    Ok(())
}

impl LocalGateway {
    async fn start(&self, cluster: &Local, controls: Controls) -> Result<Server> {
        super::service::allow_many_files();
        let topology = cluster.topology();
        let connect = async || cluster.connect(&topology.datacenters[0], &topology.datacenters).await;
        let upstream = Upstream::connect(topology.clone(), connect).await?;
        let mut options = GatewayOptions::new(self.http.unwrap_or(super::http::DEFAULT_ADDRESS));
        (options.controls, options.site.origins) = (Some(controls), self.origins.allow_origin.clone());
        let started = match gateway::start(upstream.clone(), options.clone()).await {
            Err(GatewayError::Listen(..)) if self.http.is_none() => {
                options.listen.set_port(0);
                gateway::start(upstream, options).await
            }
            started => started,
        };
        started.map_err(|error| with_port_hint(error.into(), "Choose another port with --http"))
    }
}
