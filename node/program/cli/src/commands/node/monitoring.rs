//! The port of `beam node --metrics`: the metrics and the health checks of the node.
//!
//! The port is open for as long as the process runs. So a node that takes long to open its data, or
//! restarts its roles, is live.

use crate::exit::with_port_hint;
use crate::output::logging::note;
use anyhow::{Context, Result};
use beam_control::health::Restoring;
use beam_control::telemetry::audit::Audit;
use beam_control::telemetry::prometheus::Exposition;
use beam_control::telemetry::{metrics, stderr};
use beam_gateway::scrape::{self, Source};
use beam_gateway::server::Server;
use beam_server::node::{Node, NotReady, Readiness};
use beam_wire::env::{Env, Watched};
use beam_wire::message::api::NodeStatus;
use beam_wire::message::metrics::NodeMetricsReply;
use beam_wire::message::vitals::Vitals;
use beam_wire::topology::Node as TopologyNode;
use beam_wire::{CallError, Name};
use futures::future::{BoxFuture, FutureExt};
use std::net::SocketAddr;
use std::sync::Arc;

/// Serves until it is dropped.
pub struct Monitoring {
    reports: Arc<Reports>,
    _server: Server,
}

struct Reports {
    cluster: Name,
    datacenter: Name,
    node: Name,
    audit: Option<Audit>,
    is_told_to_stop: Watched<bool>,
    /// The node that runs now, or why none does.
    current: Watched<Result<Arc<Probes>, NotReady>>,
}

/// The functions by which a running node reports.
struct Probes {
    metrics: Box<dyn Fn() -> BoxFuture<'static, Result<NodeMetricsReply, CallError>> + Send + Sync>,
    restoring: Box<dyn Fn() -> Option<Restoring> + Send + Sync>,
    readiness: Readiness,
    vitals: Box<dyn Fn() -> Option<Vitals> + Send + Sync>,
    needs_restart: Arc<Watched<Option<String>>>,
}

impl Monitoring {
    /// Opens the port for a node that is about to start.
    pub async fn start(
        env: &Env,
        address: SocketAddr,
        cluster: &Name,
        node: &TopologyNode,
        audit: Option<Audit>,
    ) -> Result<Monitoring> {
        let reports = Arc::new(Reports {
            cluster: cluster.clone(),
            datacenter: node.datacenter.clone(),
            node: node.name.clone(),
            audit,
            is_told_to_stop: Watched::new(false),
            current: Watched::new(Err(NotReady::Starting)),
        });
        let server = scrape::start(env, address, reports.clone()).await;
        let server = server.with_context(|| format!("cannot serve metrics on {address}")).map_err(
            |error| {
                with_port_hint(
                    error,
                    format!("Does {} run already? Choose another port with --metrics", node.name),
                )
            },
        )?;
        note(format_args!("beam: metrics are at {}/metrics", server.url()));
        Ok(Monitoring { reports, _server: server })
    }

    /// Reports on this node from now on.
    pub fn attach(
        &self,
        node: &Node,
        readiness: Readiness,
        needs_restart: Arc<Watched<Option<String>>>,
    ) {
        let probes = Probes {
            metrics: Box::new(node.metrics()),
            restoring: Box::new(node.restoring()),
            readiness,
            vitals: Box::new(node.vitals()),
            needs_restart,
        };
        self.reports.current.update(|current| *current = Ok(Arc::new(probes)));
    }

    /// Reports that the node may wait for its turn.
    pub fn set_told_to_stop(&self) {
        self.reports.is_told_to_stop.update(|is_told| *is_told = true);
    }

    /// Reports that the node is stopping.
    pub fn detach(&self) {
        self.reports.current.update(|current| *current = Err(NotReady::Stopping));
    }
}

impl Source for Reports {
    fn metrics(&self) -> BoxFuture<'_, String> {
        let text = async {
            let mut exposition = Exposition::new(&self.cluster);
            let (node, datacenter) = (self.node.clone(), self.datacenter.clone());
            let status = match self.current.read(Clone::clone) {
                Ok(probes) => {
                    if let Some(state) = (probes.restoring)() {
                        metrics::of_restore(&mut exposition, &datacenter, &node, &state);
                    }
                    (probes.vitals)()
                        .iter()
                        .for_each(|vitals| metrics::of_vitals(&mut exposition, vitals));
                    (probes.metrics)().await.map_err(|error| error.message)
                }
                Err(why) => Err(why.to_string()),
            };
            if self.is_told_to_stop.read(|is_told| *is_told) {
                let labels = [("datacenter", datacenter.as_str()), ("node", node.as_str())];
                exposition.add(
                    "node_waits_for_turn",
                    "The node was told to stop, and runs on until its turn.",
                    &labels,
                    1,
                );
            }
            let status = status.map_err(beam_wire::Complaint::plain);
            metrics::of_nodes(&mut exposition, &[NodeStatus { node, datacenter, status }]);
            if let Some(audit) = &self.audit {
                metrics::of_audit(&mut exposition, audit.lost_lines());
            }
            metrics::of_cores(&mut exposition, beam_cores::parallel_time());
            metrics::of_stage(&mut exposition, "apply", beam_cores::Stage::Apply.serial_time());
            metrics::of_stage(&mut exposition, "merge", beam_cores::Stage::Merge.serial_time());
            metrics::of_splits(&mut exposition, beam_engine::finished_splits());
            metrics::of_stderr(&mut exposition, stderr::lost_lines());
            exposition.to_string()
        };
        text.boxed()
    }

    fn readiness(&self) -> Result<(), String> {
        self.current
            .read(Clone::clone)
            .and_then(|probes| (probes.readiness)())
            .map_err(|why| why.to_string())
    }

    fn liveness(&self) -> Result<(), String> {
        let why = self
            .current
            .read(Clone::clone)
            .ok()
            .and_then(|probes| probes.needs_restart.read(Clone::clone));
        why.map_or(Ok(()), |why| Err(format!("the node must be restarted: {why}")))
    }
}
