//! A local cluster with one process per node: three log nodes, and in the first datacenter two
//! partitions with two replicas each, and api nodes.

use crate::cores::Cores;
use crate::logs::three_logs;
use crate::operator::{self, Operator, peers};
use anyhow::{Context, Result};
use beam_client::Client;
use beam_server::local::ports::free_address;
use beam_testbed::{Processes, TopologyBuilder, eventually, name};
use beam_wire::env::Env;
use beam_wire::message::api::{ApiLoad, ApiLoadReply, ApiStatus, QueryReply};
use beam_wire::message::request::{ApiEvaluate, QueryBody};
use beam_wire::message::view::ViewState;
use beam_wire::quic::{CallOptions, Lane, Peers, Target};
use beam_wire::topology::{Query, Topology};
use beam_wire::{CallError, Code, Name, Position, Role};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hdrhistogram::Histogram;
use std::time::Duration;
use tokio::time::Instant;

/// Subjects with one fact each, which queries look up.
const SUBJECTS: usize = 20_000;
/// Subjects per transaction.
const SUBJECTS_AT_ONCE: usize = 500;
/// Limit for the cluster to initialize, or to recover.
const HEALTHY_WITHIN: Duration = Duration::from_secs(90);
/// Timeout of one query.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// The views of the cluster, with their partitions: two of each.
pub const VIEWS: [(&str, u32); 4] =
    [("view-1a", 1), ("view-1b", 1), ("view-2a", 2), ("view-2b", 2)];

/// The cluster.
pub struct Cluster {
    /// The clock, chance and tasks of the benchmark.
    pub env: Env,
    /// The nodes.
    pub processes: Processes,
    /// The cores of the nodes, if limited.
    pub cores: Option<Cores>,
    peers: Peers,
    /// Each api node has a topology with its own settings.
    apis: Vec<(Name, Topology)>,
}

/// The results of many queries.
pub struct Measured {
    /// Time to the complete answer or error, in microseconds.
    pub latency_us: Histogram<u64>,
    /// Time to the refusal, in microseconds.
    pub refusal_us: Histogram<u64>,
    /// Answered.
    pub answered: u64,
    /// Refused with `Overloaded`.
    pub refused: u64,
    /// Failed otherwise.
    pub failed: u64,
    /// Queries that were sent, and answered, before the end of the measurement. Rates do not
    /// include later ones.
    pub sent_in_time: u64,
    answered_in_time: u64,
    time: Duration,
    until: Instant,
}

impl Cluster {
    /// Creates topology, certificates and DNS without starting nodes. With `fronts`, DNS has
    /// another address for each view, where a proxy must listen. `apis` are the names of api nodes,
    /// with the settings of each.
    pub async fn prepare(apis: &[(&str, Query)], fronts: bool) -> Result<Cluster> {
        let mut builder = three_logs();
        for (view, partition) in VIEWS {
            builder = builder.node(view, "a", &[Role::View]).partition(partition, 2);
        }
        let add_api = |builder: TopologyBuilder, (api, _): &(&str, Query)| {
            builder.node(api, "a", &[Role::Api])
        };
        let mut topology = apis.iter().fold(builder, add_api).build_on_loopback()?;
        for view in topology.nodes.iter_mut().filter(|node| fronts && node.has_role(Role::View)) {
            view.bind = Some(free_address()?);
        }
        let apis = apis
            .iter()
            .map(|(api, query)| (name(api), Topology { query: query.clone(), ..topology.clone() }));
        let apis = apis.collect();
        let processes = Processes::prepare(std::env::current_exe()?, topology).await?;
        let env = processes.env.clone();
        let peers = peers(&env, &processes.home.certs())?;
        Ok(Cluster { env, processes, cores: None, peers, apis })
    }

    /// Starts all nodes, waits until they serve, and writes the facts.
    pub async fn start(&mut self) -> Result<()> {
        for node in self.processes.topology.nodes.clone() {
            self.run(&node.name)?;
        }
        Operator::of(&self.processes)
            .wait_for_first_leader()
            .await
            .with_context(|| self.processes.describe())?;
        self.wait_until_healthy().await?;
        let client = self.client().await?;
        for first in (0..SUBJECTS).step_by(SUBJECTS_AT_ONCE) {
            let facts: String = (first..first + SUBJECTS_AT_ONCE)
                .map(|i| format!("<urn:s:{i}> <urn:p> {i} .\n"))
                .collect();
            client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        }
        self.wait_until_healthy().await
    }

    /// Restarts all api nodes.
    pub async fn restart_apis(&mut self) -> Result<()> {
        for (name, _) in self.apis.clone() {
            self.processes.kill(&name)?;
            self.run(&name)?;
        }
        self.wait_until_healthy().await
    }

    fn run(&mut self, node: &Name) -> Result<()> {
        let mut run = || match self.apis.iter().find(|(api, _)| api == node) {
            Some((_, topology)) => self.processes.run_with(node, topology),
            None => self.processes.run(node),
        };
        match &self.cores {
            Some(cores) => cores.start_node(run)?,
            None => run(),
        }
    }

    /// An SDK client.
    pub async fn client(&self) -> Result<Client> {
        operator::client(&self.processes, HEALTHY_WITHIN).await
    }

    /// Waits until every api node reports all views as serving, current and not ejected.
    pub async fn wait_until_healthy(&self) -> Result<()> {
        self.wait_until_applied(HEALTHY_WITHIN).await
    }

    /// As [`Cluster::wait_until_healthy`], after writes that take longer to apply.
    pub async fn wait_until_applied(&self, within: Duration) -> Result<()> {
        for (name, _) in &self.apis {
            let healthy =
                eventually(format!("{name} reports a healthy cluster")).within(within).every_ms(20);
            healthy
                .sees(async || Ok(self.is_healthy(name).await), |seen| matches!(seen, Ok(true)))
                .await??;
        }
        Ok(())
    }

    async fn is_healthy(&self, api: &Name) -> Result<bool> {
        let peer = self.peers.peer(&self.target(api)?, Lane::Calls).await?;
        let status = peer.ask(&ApiStatus, self.env.now() + PATIENCE).await?;
        let views: Vec<_> = status.views.iter().filter_map(|v| v.status.as_ref().ok()).collect();
        let newest = views.iter().map(|v| v.committed).max();
        let serving = views
            .iter()
            .filter(|v| v.state == ViewState::Serving && Some(v.applied) == newest)
            .count();
        if serving < VIEWS.len() {
            return Ok(false);
        }
        if self.load(api).await?.out.is_empty() {
            return Ok(true);
        }
        // An api node probes ejected views only while it has queries.
        self.query(api).await?;
        Ok(false)
    }

    /// The counters of an api node.
    pub async fn load(&self, api: &Name) -> Result<ApiLoadReply> {
        let peer = self.peers.peer(&self.target(api)?, Lane::Calls).await?;
        Ok(peer.ask(&ApiLoad, self.env.now() + PATIENCE).await?)
    }

    /// Looks one subject up.
    pub async fn query(&self, api: &Name) -> Result<(), CallError> {
        let subject = self.env.random_below(SUBJECTS);
        let sparql = format!("SELECT ?o {{ <urn:s:{subject}> <urn:p> ?o }}");
        let request = ApiEvaluate {
            body: QueryBody::Sparql(sparql),
            position: Position::Recent,
            options: Default::default(),
        };
        let target =
            self.target(api).map_err(|e| CallError::never(Code::Invalid, e.to_string()))?;
        let peer = self.peers.peer(&target, Lane::Calls).await?;
        let mut call =
            peer.call(&request, CallOptions { deadline: Some(self.env.now() + PATIENCE) }).await?;
        let mut rows = 0;
        while let Some(reply) = call.next().await? {
            if let QueryReply::Rows(more) = reply {
                rows += more.len();
            }
        }
        if rows == 1 {
            Ok(())
        } else {
            Err(CallError::never(Code::Internal, format!("{rows} rows, expected 1")))
        }
    }

    /// Sends queries at a fixed rate, independent of earlier answers, and waits for the last one.
    pub async fn query_at_rate(&self, api: &Name, rate: f64, time: Duration) -> Result<Measured> {
        let mut measured = Measured::start(self.env.now(), time)?;
        let count = (time.as_secs_f64() * rate) as u64;
        let ended = |outcome, sent| measured.add(outcome, sent, self.env.now());
        send_at_rate(&self.env, rate, |number| number < count, || self.query(api), ended).await?;
        Ok(measured)
    }

    fn target(&self, api: &Name) -> Result<Target> {
        let node = self.processes.topology.node(api).with_context(|| format!("no node {api}"))?;
        Ok(Target {
            node: Some(api.clone()),
            datacenter: None,
            role: None,
            addresses: vec![node.address()],
        })
    }
}

/// Sends requests at a fixed rate, independent of earlier answers, as long as `go_on` accepts the
/// number of the next. Waits for the last one. `ended` receives each outcome with its start time.
pub async fn send_at_rate<T, F: Future<Output = T>>(
    env: &Env,
    rate: f64,
    go_on: impl Fn(u64) -> bool,
    ask: impl Fn() -> F,
    mut ended: impl FnMut(T, Instant) -> Result<()>,
) -> Result<()> {
    let began = env.now();
    let mut asked = FuturesUnordered::new();
    for number in (0..).take_while(|number| go_on(*number)) {
        let at = began + Duration::from_secs_f64(number as f64 / rate);
        loop {
            tokio::select! {
                biased;
                Some((outcome, sent)) = asked.next() => ended(outcome, sent)?,
                () = env.sleep_until(at) => break,
            }
        }
        let asking = ask();
        asked.push(async move {
            let sent = env.now();
            (asking.await, sent)
        });
    }
    while let Some((outcome, sent)) = asked.next().await {
        ended(outcome, sent)?;
    }
    Ok(())
}

impl Measured {
    /// An empty result for a measurement of this duration.
    pub fn start(began: Instant, time: Duration) -> Result<Measured> {
        let latency_us = Histogram::new_with_bounds(1, 600_000_000, 3)?;
        Ok(Measured {
            refusal_us: latency_us.clone(),
            latency_us,
            answered: 0,
            refused: 0,
            failed: 0,
            sent_in_time: 0,
            answered_in_time: 0,
            time,
            until: began + time,
        })
    }

    /// Adds a query that was sent at `sent` and has ended `now`.
    pub fn add(
        &mut self,
        outcome: Result<(), CallError>,
        sent: Instant,
        now: Instant,
    ) -> Result<()> {
        self.sent_in_time += u64::from(sent < self.until);
        let took_us = (now - sent).as_micros() as u64;
        match outcome {
            Err(error) if error.code == Code::Overloaded => {
                self.refused += 1;
                return Ok(self.refusal_us.record(took_us)?);
            }
            Err(error) => {
                eprintln!("beam-bench: a query failed: {error}");
                self.failed += 1;
            }
            Ok(()) => {
                self.answered += 1;
                self.answered_in_time += u64::from(now < self.until);
            }
        }
        Ok(self.latency_us.record(took_us)?)
    }

    /// Merges two results.
    pub fn and(mut self, other: &Measured) -> Result<Measured> {
        self.latency_us.add(&other.latency_us)?;
        self.refusal_us.add(&other.refusal_us)?;
        self.answered += other.answered;
        self.refused += other.refused;
        self.failed += other.failed;
        self.sent_in_time += other.sent_in_time;
        self.answered_in_time += other.answered_in_time;
        self.time += other.time;
        Ok(self)
    }

    /// Sent queries per second.
    pub fn offered_per_second(&self) -> f64 {
        self.sent_in_time as f64 / self.time.as_secs_f64()
    }

    /// Answered queries per second.
    pub fn per_second(&self) -> f64 {
        self.answered_in_time as f64 / self.time.as_secs_f64()
    }

    /// Latency of queries that were not refused, in milliseconds.
    pub fn percentile(&self, percent: f64) -> f64 {
        self.latency_us.value_at_percentile(percent) as f64 / 1e3
    }
}
