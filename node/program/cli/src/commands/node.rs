//! `beam node`: runs one node as one process.

mod monitoring;
mod stop_order;

use crate::client::connection::{default_node_certs, resolver, topology_at};
use crate::exit::with_port_hint;
use crate::options::audit::AuditArgs;
use crate::options::from_backup::FromBackupArgs;
use crate::output::logging::note;
use crate::process::service;
use crate::process::signals::{StopSignals, hangups};
use crate::process::threads::Process;
use anyhow::{Result, bail};
use beam_control::telemetry::audit::AuditFile;
use beam_quarantine::HUNG_AFTER;
use beam_server::node::{Ending, Node, NodeOptions, Readiness};
use beam_wire::Name;
use beam_wire::env::{Env, Watched};
use beam_wire::topology::{LiveTopology, TopologyFile};
use monitoring::Monitoring;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use stop_order::TurnArgs;

#[derive(clap::Args)]
#[command(args_override_self = true)]
pub struct Args {
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The node to run, as the topology names it
    #[arg(long, value_name = "NAME")]
    name: Name,
    /// The data directory of the node
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// The directory with ca.pem and the certificate of the node; by default certs or
    /// beam-data/certs, beside the topology
    #[arg(long, env = "BEAM_CERTS", value_name = "DIR")]
    certs: Option<PathBuf>,
    /// Serve the metrics of this node at http://ADDRESS/metrics, and its checks at /health and
    /// /health/live, without a token
    #[arg(long, env = "BEAM_METRICS", value_name = "ADDRESS", value_parser = super::http::address)]
    metrics: Option<SocketAddr>,
    /// The processor time after which a query that does not stop counts as hung; the process then
    /// ends, unless it is a voter's. By default 10s
    #[arg(long, env = "BEAM_HUNG_AFTER", value_name = "DURATION", value_parser = at_least_a_second)]
    hung_after: Option<Duration>,
    #[command(flatten)]
    turns: TurnArgs,
    #[command(flatten)]
    audit: AuditArgs,
    #[command(flatten)]
    backup: FromBackupArgs,
}

fn at_least_a_second(text: &str) -> Result<Duration, String> {
    let duration = crate::options::duration::parse(text)?;
    if duration < Duration::from_secs(1) {
        Err("it must be at least 1s".into())
    } else {
        Ok(duration)
    }
}

pub fn run(args: Args) -> Result<()> {
    let topology = Arc::new(topology_at(&args.topology)?);
    let Some(node) = topology.node(&args.name) else {
        let names: Vec<_> = topology.nodes.iter().map(|n| n.name.as_str()).collect();
        bail!(
            "{} has no node {}: choose one of {}",
            args.topology.display(),
            args.name,
            names.join(", ")
        );
    };
    if let Some(warning) = topology.unreachable_from(node) {
        note(format_args!("beam: warning: {warning}"));
    }
    let certs = args.certs.clone().unwrap_or_else(|| default_node_certs(&args.topology));
    service::allow_many_files();
    Process::Node(&node.roles).serve(async {
        let resolver = resolver(&topology)?;
        let process = Env::real(resolver.clone());
        crate::output::logging::never_block(&process)?;
        let audit_file = args.audit.open(&process)?;
        let audit = audit_file.as_ref().map(AuditFile::audit);
        let monitoring = match args.metrics {
            Some(address) => Some(
                Monitoring::start(&process, address, &topology.cluster, node, audit.clone())
                    .await?,
            ),
            None => None,
        };
        let backup = args.backup.prepare(&process, &topology, node, &args.data).await?;
        let turns = args.turns.start(&process);
        let mut signals = StopSignals::listen()?;
        let needs_restart = Arc::new(Watched::default());
        let _watchdog = service::watchdog(&process, needs_restart.clone());
        let live = LiveTopology::new(topology.clone());
        let file = TopologyFile {
            path: args.topology.clone(),
            topology: live.clone(),
            own: vec![args.name.clone()],
        };
        let _following =
            process.tasks().serve("topology.follow", file.follow(process.clone(), hangups()?));
        loop {
            let env = Env::real(resolver.clone()).child(args.name.as_str());
            let mut options =
                NodeOptions::in_directory(&env, live.get(), args.name.clone(), &certs, &args.data)?;
            if let Some(watch) = &mut options.watch {
                watch.may_exit = true;
                watch.hung_after = args.hung_after.unwrap_or(HUNG_AFTER);
                watch.directory =
                    service::runtime_directory(&args.name).unwrap_or_else(|| args.data.clone());
            }
            options.backup.clone_from(&backup);
            options.audit.clone_from(&audit);
            let listen = options.listen;
            let node =
                Node::start_following(env, options, live.clone()).await.map_err(|error| {
                    let hint = format!(
                        "Does {} run already? Stop what uses the port, or change the node's \
                         address",
                        args.name
                    );
                    with_port_hint(error, hint)
                })?;
            node.report_liveness(needs_restart.clone());
            let readiness: Readiness = Arc::new(node.readiness());
            node.take_turns(readiness.clone(), turns.settle());
            monitoring.iter().for_each(|monitoring| {
                monitoring.attach(&node, readiness.clone(), needs_restart.clone())
            });
            note(format_args!("beam: node {} listens on {listen}", args.name));
            service::ready();
            tokio::select! { biased;
                ending = node.ended() => match ending {
                    Ending::Restart(why) => {
                        note(format_args!("beam: node {} restarts {why}", args.name));
                        monitoring.iter().for_each(Monitoring::detach);
                        node.stop().await;
                    }
                    Ending::Failed(why) => {
                        node.kill();
                        node.gone().await;
                        bail!("node {} stopped: {why}", args.name)
                    }
                },
                () = signals.next() => {
                    monitoring.iter().for_each(Monitoring::set_told_to_stop);
                    turns.wait(&node, &mut signals).await;
                    note(format_args!("beam: node {} is stopping", args.name));
                    service::stopping();
                    monitoring.iter().for_each(Monitoring::detach);
                    signals.unless_repeated(node.stop()).await;
                    return Ok(());
                }
            }
        }
    })
}
