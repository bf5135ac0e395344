//! The roles that a node runs: which of them serves a call, and what they report together.

use super::config::ConfigChecks;
use super::restore::RestoreStep;
use super::stop_order::Turn;
use super::{audit, calls};
use crate::trust::Trust;
use beam_api::ApiRole;
use beam_backup::continuous::standby::StandbyLog;
use beam_control::health::Restoring;
use beam_control::telemetry::audit::Audit;
use beam_control::telemetry::calls::Calls;
use beam_log::LogRole;
use beam_quarantine::Guard;
use beam_view::ViewRole;
use beam_wire::env::{Env, Watched};
use beam_wire::message::Kind;
use beam_wire::message::hello::Hello;
use beam_wire::message::kind::{Server, about};
use beam_wire::message::metrics::NodeMetricsReply;
use beam_wire::message::space::{NodeSpace, NodeSpaceReply};
use beam_wire::message::vitals::Vitals;
use beam_wire::quic::{Incoming, PeerInfo, Peers, Service};
use beam_wire::topology::{self, Topology};
use beam_wire::{CallError, Code, Name};
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, Weak};
use std::time::Duration;

/// How long a stopping view may take to save its state.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// Dispatches each call to its role.
pub struct Roles {
    this: Weak<Roles>,
    pub env: Env,
    /// In Unix time.
    started: Duration,
    calls: Arc<Calls>,
    audit: Option<Audit>,
    hello: Hello,
    pub trust: Arc<Trust>,
    pub guard: Guard,
    pub turn: Watched<Turn>,
    running: RwLock<Running>,
    vitals: Mutex<Vitals>,
}

/// Roles hold the node's peers, which hold the roles as their service: [`Roles::clear`] breaks this
/// reference cycle.
#[derive(Clone, Default)]
pub struct Running {
    pub peers: Option<Peers>,
    pub config: Option<Arc<ConfigChecks>>,
    pub log: Option<Arc<LogRole>>,
    /// The answer to all calls of a log role that its disk keeps from running.
    pub log_outage: Option<CallError>,
    /// How often the log was opened again after that.
    pub log_reopenings: u64,
    /// The log of a standby, which takes the place of the log role there.
    pub standby: Option<Arc<StandbyLog>>,
    /// The step of a restore that is under way. Its role has not started yet.
    pub restore: Option<Arc<RestoreStep>>,
    pub view: Option<Arc<ViewRole>>,
    pub api: Option<Arc<ApiRole>>,
}

impl Running {
    fn serve_log(&self, call: Incoming) -> Option<BoxFuture<'static, Result<(), CallError>>> {
        match &self.log {
            Some(log) => Some(log.serve(call)),
            None => self.standby.as_ref().map(|standby| standby.serve(call)),
        }
    }
}

impl Roles {
    pub fn new(
        env: &Env,
        topology: &Topology,
        node: &topology::Node,
        format: u16,
        trust: Arc<Trust>,
        guard: Guard,
        audit: Option<Audit>,
    ) -> Arc<Roles> {
        let hello = Hello {
            cluster: topology.cluster.clone(),
            epoch: None,
            name: node.name.clone(),
            datacenter: Some(node.datacenter.clone()),
            roles: topology.identity(node).role_names(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            format,
            serves: node.serves.clone(),
            boot: env.random_u64(),
        };
        let calls = Calls::new(env, node.name.clone(), node.datacenter.clone());
        let (name, datacenter) = (node.name.clone(), node.datacenter.clone());
        Arc::new_cyclic(|this| Roles {
            this: this.clone(),
            vitals: Mutex::new(Vitals {
                node: name,
                datacenter,
                counters: Default::default(),
                ailments: Vec::new(),
            }),
            env: env.clone(),
            started: env.unix_time(),
            calls,
            audit,
            hello,
            trust,
            guard,
            turn: Watched::default(),
            running: RwLock::default(),
        })
    }

    pub fn running(&self) -> RwLockReadGuard<'_, Running> {
        self.running.read().expect("nothing panics while it holds this")
    }

    pub fn start(&self, with: impl FnOnce(&mut Running)) {
        with(&mut self.running.write().expect("nothing panics while it holds this"))
    }

    /// The vitals of the last sample.
    pub fn vitals(&self) -> Vitals {
        self.own_vitals().clone()
    }

    pub fn own_vitals(&self) -> MutexGuard<'_, Vitals> {
        self.vitals.lock().expect("nothing panics while it holds this")
    }

    /// The room on the disks of its roles.
    pub fn space(&self, request: NodeSpace) -> impl Future<Output = NodeSpaceReply> + use<> {
        let (log, view) = {
            let running = self.running();
            (running.log.as_ref().and_then(|log| log.room()), running.view.clone())
        };
        async move {
            let of_views =
                OptionFuture::from(view.as_ref().map(|view| view.space(request.database)));
            let (views, instances) = of_views.await.unwrap_or_default();
            NodeSpaceReply { log, views, instances }
        }
    }

    /// How far the node is with a restore, if one is under way.
    pub fn restoring(&self) -> Option<Restoring> {
        self.running().restore.as_ref().map(|step| step.state())
    }

    /// Drops the roles, which closes their files.
    pub fn clear(&self) {
        self.start(|running| *running = Running::default());
    }

    /// The state and the counters of all roles.
    pub fn metrics(&self) -> impl Future<Output = Result<NodeMetricsReply, CallError>> + use<> {
        let Running { peers, log, standby, view, api, .. } = self.running().clone();
        let Hello { software, roles, .. } = self.hello.clone();
        let (started, panics, calls) =
            (self.started, self.env.tasks().panics(), self.calls.report());
        async move {
            let peers = peers.ok_or_else(|| {
                CallError::elsewhere(Code::Unavailable, "the node is starting or stopping")
            })?;
            let tls = peers.endpoint().tls();
            Ok(NodeMetricsReply {
                software,
                roles,
                started,
                not_before: beam_certs::Validity::of_tls(&tls).not_before,
                not_after: tls.not_after,
                panics: panics + log.as_ref().map_or(0, |log| log.panics()),
                round_trips: round_trips(&peers),
                calls,
                log: OptionFuture::from(log.as_ref().map(|log| log.status()))
                    .await
                    .or(standby.map(|standby| standby.status())),
                views: OptionFuture::from(view.as_ref().map(|view| view.reply(true))).await,
                api: api.map(|api| api.own_load()),
            })
        }
    }

    /// Stops the roles that have state, which save it.
    pub async fn stop(&self) {
        let (log, view) = {
            let running = self.running();
            (running.log.clone(), running.view.clone())
        };
        if let Some(view) = view
            && let Err(error) = view.stop(STOP_WITHIN).await
        {
            tracing::error!("the view did not stop cleanly: {error}");
        }
        if let Some(log) = log {
            log.stop().await;
        }
    }
}

/// The shortest round trip to each datacenter.
fn round_trips(peers: &Peers) -> Vec<(Name, Duration)> {
    let mut shortest = BTreeMap::new();
    for peer in peers.nodes() {
        if let Some(datacenter) = &peer.info().hello.datacenter {
            let known = shortest.entry(datacenter.clone()).or_insert(Duration::MAX);
            *known = peer.rtt().min(*known);
        }
    }
    shortest.into_iter().collect()
}

impl Service for Roles {
    fn hello(&self) -> Hello {
        let mut hello = self.hello.clone();
        if let Some(view) = &self.running().view {
            hello.serves = view.serves();
        }
        hello
    }

    fn denied(&self, peer: &PeerInfo, error: &CallError) {
        self.audit.iter().for_each(|file| audit::denied(file, peer, error));
    }

    fn serve(&self, call: Incoming) -> Serving {
        let fail = |error| futures::future::ready(Err(error)).boxed();
        let serve = |call| self.dispatch(call).unwrap_or_else(|| fail(self.refusal()));
        match &self.audit {
            Some(file) => audit::observe(file, call, serve),
            None => serve(call),
        }
    }
}

type Serving = BoxFuture<'static, Result<(), CallError>>;

impl Roles {
    /// Hands a call to its role. Returns none if that role does not run.
    fn dispatch(&self, call: Incoming) -> Option<Serving> {
        match about(call.kind).server {
            Server::Node => {
                let roles = self.this.upgrade()?;
                Some(async move { calls::serve(&roles, call).await }.boxed())
            }
            Server::Log if call.kind == Kind::LogContact => self.running().serve_log(call),
            Server::Log => {
                let running = self.running();
                let refusal = || {
                    running
                        .log_outage
                        .clone()
                        .map(|error| futures::future::ready(Err(error)).boxed())
                };
                running.serve_log(call).or_else(refusal)
            }
            Server::View => self
                .running()
                .view
                .as_ref()
                .map(|view| self.calls.observe(call, |call| view.serve(call))),
            Server::Api(_) => self
                .running()
                .api
                .as_ref()
                .map(|api| self.calls.observe(call, |call| api.serve(call))),
            Server::Client => None,
        }
    }

    pub fn refusal(&self) -> CallError {
        if let Some(state) = self.restoring() {
            let message = beam_wire::previous_release::restoring_sentence(&state);
            let problem = beam_wire::Problem::Restoring(state.into());
            return CallError::elsewhere(Code::Unavailable, message).with_problem(problem);
        }
        let message =
            format!("node {} is starting, or doesn't have the role for this call", self.hello.name);
        CallError::elsewhere(Code::Unavailable, message)
    }
}
