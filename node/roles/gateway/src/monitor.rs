//! The state of the whole cluster, for Prometheus and the cluster page.

use crate::access::Caller;
use crate::http::body::Response;
use crate::http::encoding::Coding;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::rights::Right;
use crate::tls::Tls;
use beam_client::Client;
use beam_control::health::{Gathered, Health, Reports, diagnose, gather};
use beam_control::telemetry::audit::Audit;
use beam_control::telemetry::metrics::Failure;
use beam_control::telemetry::prometheus::{Exposition, MEDIA_TYPE};
use beam_control::telemetry::{activity, metrics, stderr};
use beam_wire::env::Env;
use beam_wire::message::api::NodeStatus;
use beam_wire::message::metrics::{ApiMetricsReply, Histogram};
use beam_wire::message::vitals::Vitals;
use beam_wire::topology::{Node, Topology};
use beam_wire::{Complaint, Position};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Longer than api nodes wait for dead nodes, and shorter than Prometheus waits by default.
const TIMEOUT: Duration = Duration::from_secs(6);
/// For how long a report is used again: the cluster is not asked more often for many pages than for
/// one.
const FRESH_FOR: Duration = Duration::from_millis(300);

/// How long a report waits for the list of databases. Without that list, it has no counts of facts.
const DATABASES_WITHIN: Duration = Duration::from_secs(2);

/// The metric that counts the facts of all databases.
const FACTS_METRIC: &str = "beam_view_facts";

/// Gathers the state of the cluster for Prometheus and the cluster page.
pub struct Monitor {
    client: Client,
    metrics_client: Client,
    /// The topology at the start.
    pub topology: Arc<Topology>,
    status: Latest<Gathered>,
    vitals: Latest<Vec<Vitals>>,
    has_only_default: Latest<bool>,
    /// With the Unix time at which they were read.
    metrics: Latest<(Duration, ApiMetricsReply)>,
    /// The gateway's own responses, by route and status.
    responses: Mutex<BTreeMap<(&'static str, u16), Histogram>>,
    pub errors: Arc<Errors>,
}

/// The requests that have failed at this gateway.
pub struct Errors(Mutex<BTreeMap<Failure, u64>>);

impl Default for Errors {
    /// The series of the alert exists from the start, so that its first rise is seen.
    fn default() -> Errors {
        Errors(Mutex::new(
            [(Failure { route: "/sparql", cause: "unavailable", is_aborted: false }, 0)].into(),
        ))
    }
}

impl Errors {
    /// Counts a response with an error status.
    pub fn count(&self, route: &'static str, cause: &'static str) {
        *self.counts().entry(Failure { route, cause, is_aborted: false }).or_default() += 1;
    }

    /// Counts a response that has failed after it had begun.
    pub fn count_abort(&self, route: &'static str, cause: &'static str) {
        *self.counts().entry(Failure { route, cause, is_aborted: true }).or_default() += 1;
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<Failure, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Monitor {
    pub fn new(client: Client, metrics_client: Client, topology: Topology) -> Monitor {
        let (status, metrics) = (Latest::default(), Latest::default());
        Monitor {
            client: client.within(TIMEOUT),
            metrics_client: metrics_client.within(TIMEOUT),
            topology: Arc::new(topology),
            status,
            metrics,
            vitals: Latest::default(),
            has_only_default: Latest::default(),
            responses: Mutex::default(),
            errors: Arc::default(),
        }
    }

    /// The topology as it is now.
    fn current_topology(&self) -> Arc<Topology> {
        self.client.topology().unwrap_or_else(|| self.topology.clone())
    }

    async fn vitals(&self) -> Result<Arc<Vec<Vitals>>, Problem> {
        self.vitals.get(self.client.env(), async { Ok(self.metrics_client.vitals().await?) }).await
    }

    /// Counts a response.
    pub fn count(&self, route: &'static str, status: u16, took: Duration) {
        self.responses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry((route, status))
            .or_default()
            .record(took);
    }

    /// All metrics. That the cluster does not answer is one of them.
    pub async fn prometheus(
        &self,
        exchange: &Exchange<'_>,
        tls: Option<&Tls>,
        audit: Option<&Audit>,
    ) -> Result<Response, Problem> {
        let caller = &exchange.caller;
        let health = self.health(caller, |_, health| health);
        let (health, nodes, vitals, shows_facts) =
            futures::join!(health, self.metrics(), self.vitals(), self.shows_facts(caller));
        let mut exposition = Exposition::new(&self.topology.cluster);
        let unknown =
            |problem: &Problem| tracing::warn!("metrics of the cluster are missing: {problem}");
        metrics::of_cluster(&mut exposition, health.inspect_err(unknown).ok().as_ref());
        if let Ok(nodes) = nodes.inspect_err(unknown) {
            metrics::of_nodes(&mut exposition, &nodes.1.nodes);
        }
        if let Ok(all) = vitals.inspect_err(unknown) {
            all.iter().for_each(|vitals| metrics::of_vitals(&mut exposition, vitals));
        }
        metrics::of_stderr(&mut exposition, stderr::lost_lines());
        metrics::of_certificate(&mut exposition, "client", self.client.certificate_expiry());
        if let Some(tls) = tls {
            metrics::of_certificate(&mut exposition, "https", tls.expiry());
        }
        if let Some(audit) = audit {
            metrics::of_audit(&mut exposition, audit.lost_lines());
        }
        metrics::of_gateway(
            &mut exposition,
            &self.responses.lock().unwrap_or_else(PoisonError::into_inner),
        );
        metrics::of_failures(&mut exposition, &self.errors.counts());

        let mut text = exposition.to_string();
        if !shows_facts {
            text = text.split_inclusive('\n').filter(|line| !line.contains(FACTS_METRIC)).collect();
        }
        Coding::accepted(&exchange.head.headers).respond(MEDIA_TYPE, text.into())
    }

    /// The document of `beam status --output json`.
    pub async fn status(&self, caller: &Caller) -> Result<Value, Problem> {
        let describing = self.health(caller, |reports, health| {
            beam_control::health::document(reports.status, reports.load, &health)
        });
        let (document, shows_facts) = futures::join!(describing, self.shows_facts(caller));
        let mut document = document?;
        if !shows_facts {
            beam_control::health::hide_facts(&mut document);
        }
        Ok(document)
    }

    /// Whether the caller sees how many facts the views have. A caller of `default` alone does so
    /// while there is no other database.
    async fn shows_facts(&self, caller: &Caller) -> bool {
        if caller.has(Right::CountAllFacts) {
            return true;
        }
        let asking = async {
            let list = self.client.within(DATABASES_WITHIN).database_list(Position::Recent).await?;
            Ok(list
                .databases
                .iter()
                .all(|database| database.name.is_default() || database.dropped.is_some()))
        };
        self.has_only_default
            .get(self.client.env(), asking)
            .await
            .is_ok_and(|has_only_default| *has_only_default)
    }

    /// Nodes, round trips and counters.
    pub async fn activity(&self) -> Result<Value, Problem> {
        let (time, reply) = &*self.metrics().await?;
        Ok(activity::document(&self.current_topology(), &reply.nodes, *time))
    }

    /// The same if no node runs.
    pub fn no_activity(&self) -> Value {
        let stopped = |node: &Node| NodeStatus {
            node: node.name.clone(),
            datacenter: node.datacenter.clone(),
            status: Err(Complaint::plain("stopped")),
        };
        let nodes: Vec<_> = self.topology.nodes.iter().map(stopped).collect();
        activity::document(&self.topology, &nodes, self.client.env().unix_time())
    }

    async fn metrics(&self) -> Shared<(Duration, ApiMetricsReply)> {
        let env = self.client.env();
        let asking = async {
            let reply = self.metrics_client.metrics().await?;
            Ok((env.unix_time().saturating_sub(reply.age), reply))
        };
        self.metrics.get(env, asking).await
    }

    async fn health<T>(
        &self,
        caller: &Caller,
        then: impl FnOnce(&Reports<'_>, Health) -> T,
    ) -> Result<T, Problem> {
        let gathering = async { Ok(gather(&self.client).await?) };
        let gathered = self.status.get(self.client.env(), gathering).await?;
        let topology = self.current_topology();
        let reports = gathered.reports(&topology);
        let mut quarantined = reports.quarantined.to_vec();
        if !caller.has(Right::Operate) {
            quarantined.iter_mut().for_each(|suspect| suspect.query.beginning.clear());
        }
        let reports = Reports { quarantined: &quarantined, ..reports };
        Ok(then(&reports, diagnose(&reports)))
    }
}

type Shared<T> = Result<Arc<T>, Problem>;

/// The newest report of a kind, and when it arrived. Requests at the same time share one.
pub struct Latest<T>(tokio::sync::Mutex<Option<(Instant, Shared<T>)>>);

impl<T> Default for Latest<T> {
    fn default() -> Latest<T> {
        Latest(None.into())
    }
}

impl<T> Latest<T> {
    pub async fn get(
        &self,
        env: &Env,
        asking: impl Future<Output = Result<T, Problem>>,
    ) -> Shared<T> {
        let mut latest = self.0.lock().await;
        if let Some((_, report)) =
            latest.as_ref().filter(|(arrived, _)| env.now() < *arrived + FRESH_FOR)
        {
            return report.clone();
        }
        let report = asking.await.map(Arc::new);
        *latest = Some((env.now(), report.clone()));
        report
    }
}
