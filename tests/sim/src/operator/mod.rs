//! The operator, who has an administrator's certificate and does what the commands of `beam` do.
//!
//! During a run, the operator carries out planned [`operations`] and deals with [`disasters`].
//! After it, the operator knows nothing but the remedies of the status ([`repair`]).

pub mod databases;
mod datacenters;
pub mod disasters;
pub mod operations;
pub mod repair;
pub mod topology;

use crate::site::Site;
use anyhow::{Result, bail};
use beam_client::Client;
use beam_control::health::{Health, diagnose, gather};
use beam_control::repartition::Nodes;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_tests::SimCluster;
use beam_wire::message::log::{Apply, Change, LogInfoReply, MemberName};
use beam_wire::{ClientRole, Name};
use futures::future::join_all;
use std::cell::Cell;
use std::time::Duration;
use tokio::sync::Mutex;

/// How long the operator lets a command run without progress.
const PATIENCE: Duration = Duration::from_secs(30);

pub struct Operator {
    pub client: Client,
    pub nodes: Nodes,
    pub log: RemoteLog,
    home: Name,
    /// The operator changes one thing at a time.
    pub busy: Mutex<()>,
    /// The number of partitions of a repartitioning that has not ended.
    repartitions_to: Cell<Option<beam_wire::Partitioning>>,
}

impl Operator {
    pub async fn connect(cluster: &mut SimCluster) -> Result<Operator> {
        let datacenters = cluster.topology.datacenters.clone();
        let home = datacenters[0].clone();
        let client = cluster
            .client_within(&home, &datacenters, ClientRole::Admin, Duration::from_secs(10))
            .await?;
        let connections = cluster.operator_in(&home)?;
        let (nodes, log) = (connections.nodes(), connections.log);
        Ok(Operator {
            client,
            nodes,
            log,
            home,
            busy: Mutex::new(()),
            repartitions_to: Cell::new(None),
        })
    }

    /// What `beam status` concludes.
    pub async fn health(&self, site: &Site) -> Result<Health> {
        Ok(diagnose(&gather(&self.client).await?.reports(&site.topology())))
    }

    pub async fn are_all_voters_sound(&self, site: &Site) -> bool {
        let log_nodes = site.topology().voters().count();
        self.health(site).await.is_ok_and(|health| health.sound_voters == log_nodes)
    }

    pub async fn leader(&self, site: &Site) -> Option<Name> {
        let infos = self.log_infos(site, Duration::from_millis(400)).await;
        infos
            .into_iter()
            .filter(|info| info.leader.is_some())
            .max_by_key(|info| (info.epoch, info.term))?
            .leader
    }

    /// Follows the states of all views until the result is dropped.
    pub fn views(&self) -> RemoteViews {
        let Nodes { env, peers, directory } = self.nodes.clone();
        RemoteViews::start(&env, peers, directory, self.home.clone())
    }

    pub async fn log_infos(&self, site: &Site, within: Duration) -> Vec<LogInfoReply> {
        let (nodes, deadline) = (self.log.nodes(), site.env.now() + within);
        join_all(nodes.iter().map(|node| self.log.info(&node.node, deadline)))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// As `beam log remove`.
    async fn remove(&self, site: &Site, nodes: &[Name]) -> Result<()> {
        let members =
            nodes.iter().map(|node| MemberName { node: node.clone(), raft_id: None }).collect();
        self.change(site, Change::Remove { members }).await
    }

    /// Changes the members of the log, unless its plan is refused.
    async fn change(&self, site: &Site, change: Change) -> Result<()> {
        let deadline = site.env.now() + PATIENCE;
        loop {
            let plan = self.log.change(&change, None, deadline).await?.plan;
            if let Some(why) = plan.refused {
                bail!(why);
            }
            // The leader may not have looked up a new node yet.
            let apply = Some(Apply { seen: plan.at, force: false });
            if plan.impossible.is_none()
                && self.log.change(&change, apply, deadline).await?.done.is_some()
            {
                return Ok(());
            }
            site.env.sleep(Duration::from_secs(1)).await;
            if site.env.now() >= deadline {
                bail!(plan.impossible.map(|why| why.message).or(plan.waits).unwrap_or_default());
            }
        }
    }
}
