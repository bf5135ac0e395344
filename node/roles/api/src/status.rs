//! The state of the cluster, as this node sees it: what each node reports, which nodes do not
//! follow the log ([`health`]), and the [`metrics`] of all.

mod health;
mod metrics;

use crate::admit::{Admission, Limit};
use crate::version::Versions;
use beam_fanout::Fanout;
use beam_remote::log::{Exchanged, RemoteLog};
use beam_remote::view::RemoteViews;
use beam_wire::Timestamp;
use beam_wire::env::Env;
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply, NodeStatus};
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::repairs::Repairs;
use beam_wire::message::view::ViewStatusReply;
use beam_wire::quic::{Directory, NodeAddress, Peers};
use beam_wire::{CallError, Code, Complaint, Name, Role};
use futures::future::{join, join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// A node that does not answer within this time is reported as not responding.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Concurrent calls for the state of the cluster: each of them asks every log node, or every view.
const STATUS_CALLS_MAX: usize = 16;

pub(super) fn limit() -> Limit {
    Limit::new(STATUS_CALLS_MAX, "status calls already run on this node", 500)
}

/// Collects reports on the cluster, from each node and from the counters of this node.
pub(crate) struct Status {
    pub env: Env,
    pub node: Name,
    pub datacenter: Name,
    pub peers: Peers,
    pub directory: Directory,
    pub log: RemoteLog,
    pub views: RemoteViews,
    pub versions: Arc<Versions>,
    pub fanout: Arc<Fanout>,
    pub admission: Arc<Admission>,
    /// The nodes that did not answer when metrics were last collected.
    pub silent: Mutex<BTreeSet<Name>>,
}

impl Status {
    pub(crate) async fn repairs(&self) -> Result<Repairs, CallError> {
        let Exchanged { mut repairs, answers, shortfall } =
            self.log.exchange_repairs(Repairs::default()).await;
        let is_standby = |error: &CallError| error.is(&beam_wire::Problem::Standby);
        if let Some(error) = shortfall.filter(|error| answers == 0 && !is_standby(error)) {
            return Err(CallError::elsewhere(
                Code::Unavailable,
                format!("no log node responds: {}", error.message),
            ));
        }
        repairs
            .switch
            .paused_until
            .take_if(|until| *until <= Timestamp::from_unix(self.env.unix_time()));
        Ok(repairs)
    }

    /// Asks every log node and every view that DNS names for its state. A view's last report counts
    /// only if the view responds now, or sends a new report meanwhile.
    pub(super) async fn status(&self) -> ApiStatusReply {
        let deadline = self.env.now() + STATUS_TIMEOUT;
        let (log, views) = join(self.log_status(deadline), self.view_status(deadline)).await;
        ApiStatusReply {
            node: self.node.clone(),
            datacenter: self.datacenter.clone(),
            recent: self.versions.recent_now().ok(),
            log,
            views,
            hedges: self.fanout.total.hedges(),
            requests: self.fanout.total.requests(),
        }
    }

    /// The state of each log node. The replies name a leader only if a majority confirms one now.
    async fn log_status(&self, deadline: Instant) -> Vec<NodeStatus<LogInfoReply>> {
        let (mut log, has_leader) = join(self.log_nodes(deadline), self.log.has_leader()).await;
        if !has_leader {
            log.iter_mut().flat_map(|node| &mut node.status).for_each(|info| info.leader = None);
        } else if !log.iter().any(|node| node.status.as_ref().is_ok_and(LogInfoReply::leads)) {
            // The leader was elected after the nodes had answered, so ask again.
            log = self.log_nodes(self.env.now() + STATUS_TIMEOUT).await;
        }
        log
    }

    async fn log_nodes(&self, deadline: Instant) -> Vec<NodeStatus<LogInfoReply>> {
        let asked =
            self.directory.nodes_everywhere(Role::Log).into_iter().map(|address| async move {
                let status = self.within(deadline, self.log.info(&address.node, deadline)).await;
                NodeStatus {
                    node: address.node,
                    datacenter: address.datacenter,
                    status: status.map_err(Complaint::from),
                }
            });
        join_all(asked).await
    }

    async fn view_status(&self, deadline: Instant) -> Vec<NodeStatus<ViewStatusReply>> {
        let all = self.views.all();
        let nodes: BTreeMap<Name, NodeAddress> = all
            .iter()
            .filter(|(_, status)| status.is_ok())
            .map(|(at, _)| (at.node.clone(), at.clone()))
            .collect();
        let asked = nodes.into_values().map(|at| async move {
            let error = self.within(deadline, self.views.load(&at, deadline)).await.err()?;
            // Any other error, such as that of a busy node, shows that the view responds.
            let is_silent =
                matches!(error.code, Code::Unavailable | Code::Disconnected | Code::Deadline);
            is_silent.then_some((at.node, error))
        });
        let silent: BTreeMap<Name, CallError> =
            join_all(asked).await.into_iter().flatten().collect();
        // A busy view may not answer in time, and yet report that it works.
        let reported = |status: &Arc<ViewStatusReply>| {
            let before = all.iter().filter_map(|(_, status)| status.as_ref().ok());
            !before.into_iter().any(|before| Arc::ptr_eq(before, status))
        };
        let status = |(at, status): (NodeAddress, Result<Arc<ViewStatusReply>, CallError>)| {
            let status = match silent.get(&at.node) {
                Some(error) if !status.as_ref().is_ok_and(reported) => Err(error.clone().into()),
                _ => status.map(|status| (*status).clone()).map_err(Complaint::from),
            };
            NodeStatus { node: at.node, datacenter: at.datacenter, status }
        };
        // A node with several views is listed once if it is silent.
        let mut views: Vec<_> = self.views.all().into_iter().map(status).collect();
        views.dedup_by(|a, b| a.node == b.node && a.status.is_err() && b.status.is_err());
        views
    }

    async fn within<T>(
        &self,
        deadline: Instant,
        asked: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let message = || format!("no answer within {} s", STATUS_TIMEOUT.as_secs());
        let timed_out = |_| Err(CallError::elsewhere(Code::Deadline, message()));
        self.env.timeout_at(deadline, asked).await.unwrap_or_else(timed_out)
    }

    /// The load of this node and of the views that it knows.
    pub(super) async fn load(&self) -> ApiLoadReply {
        let deadline = self.env.now() + STATUS_TIMEOUT;
        // Free spares have no view, and are listed all the same.
        let nodes: BTreeMap<Name, NodeAddress> = self
            .directory
            .nodes_everywhere(Role::View)
            .into_iter()
            .map(|at| (at.node.clone(), at))
            .collect();
        let views = nodes.into_values().map(|address| async move {
            let status = self.within(deadline, self.views.load(&address, deadline)).await;
            NodeStatus {
                node: address.node,
                datacenter: address.datacenter,
                status: status.map_err(Complaint::from),
            }
        });
        let own = self.own_load();
        ApiLoadReply { views: join_all(views).await, ..own }
    }

    /// The load for a client that may not see the whole cluster: only the ejected views. The
    /// counters would cover all databases together.
    pub(super) fn load_without_counts(&self) -> ApiLoadReply {
        let out = self.fanout.ejected();
        ApiLoadReply {
            requests: 0,
            hedges: 0,
            probes: 0,
            out,
            running: 0,
            waiting: 0,
            refused: 0,
            views: Vec::new(),
        }
    }

    /// The load counters of this node, without asking any view.
    pub fn own_load(&self) -> ApiLoadReply {
        let total = &self.fanout.total;
        let admission = &self.admission;
        ApiLoadReply {
            requests: total.requests(),
            hedges: total.hedges(),
            probes: total.probes(),
            out: self.fanout.ejected(),
            running: admission.running(),
            waiting: admission.waiting(),
            refused: admission.refused(),
            views: Vec::new(),
        }
    }
}

/// Removes the numbers of facts and requests from a status, for a client that may not see the whole
/// cluster. They cover all databases together.
pub(super) fn without_counts(mut status: ApiStatusReply) -> ApiStatusReply {
    for view in status.views.iter_mut().flat_map(|view| &mut view.status) {
        view.facts = 0;
        view.calls = 0;
    }
    ApiStatusReply { hedges: 0, requests: 0, ..status }
}
