//! What an operator does with direct connections to the nodes, as the commands of `beam` do.

use crate::cluster::name_of;
use crate::{PATIENCE, SimCluster, ms};
use anyhow::{Context, Result, ensure};
use beam_client::Client;
use beam_control::erase::{Erasure, erase, erase_database};
use beam_control::repartition::{Layout, Nodes, Plan, Progress, plan};
use beam_control::verify::{Report, verify};
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_testbed::eventually;
use beam_wire::env::Env;
use beam_wire::message::Call;
use beam_wire::message::log::{Apply, Change};
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions, Lane, Peer, Peers};
use beam_wire::{CallError, ClientRole, Code, Identity, LogIndex, Name, Role, Timestamp};
use std::cell::OnceCell;
use std::fmt::Display;
use std::time::Duration;

/// The connections of an administrator to all nodes.
#[derive(Clone)]
pub struct Operator {
    /// The environment of the test.
    pub env: Env,
    /// The connections.
    pub peers: Peers,
    /// The nodes that DNS names.
    pub directory: Directory,
    /// The log.
    pub log: RemoteLog,
    pub(crate) cluster: Name,
    datacenter: Name,
    views: OnceCell<RemoteViews>,
}

impl SimCluster {
    /// An operator in the first datacenter, once DNS has named the nodes.
    pub async fn operator(&mut self) -> Result<Operator> {
        let operator = self.operator_in(self.topology.datacenters[0].clone())?;
        operator.directory.ready(&operator.env, PATIENCE).await?;
        Ok(operator)
    }

    /// An operator in a datacenter, who knows no node yet.
    pub fn operator_in(&mut self, datacenter: impl Display) -> Result<Operator> {
        let datacenter = &name_of(datacenter);
        self.clients += 1;
        let name = Name::new(format!("admin-{}", self.clients))?;
        let env = self.world.env(name.as_str());
        let identity = Identity::client(self.topology.cluster.clone(), name, ClientRole::Admin);
        let tls = self.authority.issue(&env, &identity, self.lifetime)?.tls(&env)?;
        let at = self.address_of_last_client(datacenter);
        let endpoint = Endpoint::open(&env, at, tls, EndpointOptions::wan([7; 64]))?;
        let peers = beam_server::caller::peers(&env, endpoint);
        let datacenters = self.topology.datacenters.clone();
        let options = DirectoryOptions::default();
        let roles = [Role::Log, Role::View, Role::Api];
        let directory = Directory::start(&env, &self.topology.zone, datacenters, &roles, options);
        directory.follow(&self.live_topology());
        peers.report_failures_to(&directory);
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), datacenter.clone());
        Ok(Operator {
            env: self.env(),
            peers,
            directory,
            log,
            cluster: self.topology.cluster.clone(),
            datacenter: datacenter.clone(),
            views: OnceCell::new(),
        })
    }

    /// A connection to the log for an administrator in a datacenter.
    pub fn log(&mut self, datacenter: impl Display) -> Result<RemoteLog> {
        Ok(self.operator_in(datacenter)?.log)
    }

    /// Truncates the log up to the oldest verdict checkpoint, once all views have one at or after
    /// `least`. A view without data must then bootstrap from a replica. Returns the first entry
    /// that all log nodes still have.
    pub async fn truncate_log(&mut self, client: &Client, least: u64) -> Result<LogIndex> {
        let env = self.env();
        let log = self.log(self.topology.datacenters[0].clone())?;
        let deadline = env.now() + PATIENCE;
        let epoch = log.tail(false, deadline).await?.epoch;
        let before = log.info(&log.nodes()[0].node, deadline).await?.first;
        let oldest = async || {
            let status = client.status().await?;
            let checkpoints = status
                .views
                .iter()
                .map(|v| v.status.as_ref().map_or(LogIndex(0), |s| s.checkpoint));
            Ok(checkpoints.min().unwrap_or(LogIndex(0)))
        };
        let checkpointed =
            eventually(format!("all views have a checkpoint at or after {least}")).within(PATIENCE);
        let oldest =
            checkpointed.sees(oldest, |oldest| oldest.0 >= least && *oldest > before).await?;
        log.discard(epoch, oldest, deadline).await?;
        for node in log.nodes() {
            let first = async || Ok(log.info(&node.node, deadline).await?.first);
            eventually("the log is truncated")
                .within(PATIENCE)
                .sees(first, |first| *first >= oldest)
                .await?;
        }
        Ok(oldest)
    }
}

impl Operator {
    /// The views, whose status the operator follows from the first call on.
    pub fn views(&self) -> &RemoteViews {
        self.views.get_or_init(|| {
            let (peers, directory) = (self.peers.clone(), self.directory.clone());
            RemoteViews::start(&self.env, peers, directory, self.datacenter.clone())
        })
    }

    /// The nodes that hold views, as `beam repartition` reaches them.
    pub fn nodes(&self) -> Nodes {
        Nodes {
            env: self.env.clone(),
            peers: self.peers.clone(),
            directory: self.directory.clone(),
        }
    }

    /// A connection to one node, for calls that the SDK does not make.
    pub async fn peer(&self, node: impl Display) -> Result<Peer> {
        let node = name_of(node);
        let address = async || Ok(self.directory.find(&node));
        let named = eventually(format!("DNS names {node}")).every_ms(10);
        let address = named.sees(address, Option::is_some).await?.context("it was seen")?;
        Ok(self.peers.peer(&address.target(), Lane::Calls).await?)
    }

    /// Makes a call to one node.
    pub async fn ask<C: Call>(&self, node: impl Display, call: &C) -> Result<C::Reply> {
        Ok(self.peer(node).await?.ask(call, self.env.now() + PATIENCE).await?)
    }

    /// Makes a call to every node.
    pub async fn ask_all<C: Call>(&self, call: &C) -> Result<()> {
        for node in self.directory.all_nodes() {
            self.ask(&node.node, call).await?;
        }
        Ok(())
    }

    /// Compares all views, as `beam verify` does. With `scan`, each reads its disk first.
    pub async fn verify(&self, scan: bool) -> Report {
        verify(&self.env, self.views(), scan, self.env.now() + PATIENCE).await
    }

    /// Checks that this many views have the same data, on their disks too.
    pub async fn ensure_views_agree(&self, count: usize) -> Result<Report> {
        let report = self.verify(true).await;
        ensure!(report.all_agree() && report.compared.len() == count, "{report:?}");
        Ok(report)
    }

    /// Does what `beam erase` does.
    pub async fn erase(&self) -> Result<Erasure, CallError> {
        erase(&self.env, &self.log, self.views(), self.env.now() + PATIENCE).await
    }

    /// Does what `beam erase` does for one database.
    pub async fn erase_database(&self, database: &str) -> Result<Erasure> {
        let deadline = self.env.now() + PATIENCE;
        Ok(erase_database(&self.env, &self.log, self.views(), &database.parse()?, deadline).await?)
    }

    /// Changes the members or the leader of the log, as `beam log` does.
    pub async fn change_log(&self, change: Change, force: bool) -> Result<()> {
        let deadline = self.env.now() + PATIENCE;
        loop {
            let plan = self.log.change(&change, None, deadline).await?.plan;
            // The leader may not have looked up a new node yet.
            if plan.impossible.is_none() {
                let apply = Apply { seen: plan.at, force };
                match self.log.change(&change, Some(apply), deadline).await {
                    Ok(reply) if reply.done.is_some() => return Ok(()),
                    Err(error) if error.code != Code::Conflict => return Err(error.into()),
                    _ => {}
                }
            }
            ensure!(self.env.now() < deadline, "{plan:?}");
            self.env.sleep(ms(500)).await;
        }
    }

    /// Does what `beam repairs pause` does.
    pub async fn pause_repairs(&self, time: Duration) -> Result<(), CallError> {
        let news = self.log.repairs().await.pause(self.now().after(time));
        self.log.exchange_repairs(news).await.shortfall.map_or(Ok(()), Err)
    }

    /// Does what `beam repairs resume` does.
    pub async fn resume_repairs(&self) -> Result<(), CallError> {
        let news = self.log.repairs().await.resume(self.now());
        self.log.exchange_repairs(news).await.shortfall.map_or(Ok(()), Err)
    }

    /// Waits until `beam repartition` has a plan that is not refused.
    pub async fn plan_repartition(&self, wanted: Layout) -> Result<Plan> {
        let look = async || Ok(plan(wanted, &self.nodes().survey().await));
        let accepted = eventually("a plan is accepted").within(PATIENCE).every_ms(500);
        accepted.sees(look, |plan| plan.impossible.is_none() && plan.refused.is_none()).await
    }

    /// Plans and carries out a repartitioning, and prints its progress.
    pub async fn repartition(&self, wanted: Layout) -> Result<()> {
        let plan = self.plan_repartition(wanted).await?;
        let began = self.env.now();
        let print = |Progress { serving, wanted, old, waiting, .. }: &Progress| {
            let at = (self.env.now() - began).as_secs_f64();
            println!("{at:5.1} s: {serving} of {wanted} serve, {old} old; {waiting:?}");
        };
        self.nodes().carry_out(wanted, &plan.targets, PATIENCE, print).await?;
        Ok(())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_unix(self.env.unix_time())
    }
}
