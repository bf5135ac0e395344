//! A cluster of processes with the facts of one file: three log nodes, and one view of each partition. The first view is also the
//! api node.

use crate::peers::Server;
use crate::usage::{now, wait_for_rest};
use crate::{logs, operator};
use anyhow::Result;
use beam_client::FACTS_PER_TRANSACTION;
use beam_client::{Client, LOADS_IN_FLIGHT, Position};
use beam_node::load::load;
use beam_rdf::batch::batches;
use beam_rdf::read::open;
use beam_testbed::{Processes, TopologyBuilder};
use beam_wire::Role;
use std::path::Path;
use std::time::Duration;

/// For loading and applying.
const PATIENCE: Duration = Duration::from_secs(3600);

pub struct Beam {
    pub client: Client,
    /// Until the facts were applied.
    pub load_seconds: f64,
    nodes: Processes,
}

impl Beam {
    /// Adds the views to a topology of log nodes.
    pub async fn start(file: &Path, partitions: u32, mut topology: TopologyBuilder) -> Result<Beam> {
        for i in 1..=partitions {
            let roles: &[Role] = if i == 1 { &[Role::View, Role::Api] } else { &[Role::View] };
            topology = topology.node(&format!("data-{i}"), "a", roles).partition(i, partitions);
        }
        let nodes = logs::start(topology).await?;
        let client = operator::client(&nodes, PATIENCE).await?;
        let applied = async || client.query_all("ASK { ?s <urn:none> ?o }", Position::Latest).await;
        applied().await?;
        let began = now();
        load(&client, batches(open(file, None, 1)?, FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| ()).await?;
        applied().await?;
        let load_seconds = began.elapsed().as_secs_f64();
        let views =
            nodes.topology.nodes_with(Role::View).map(async |view| wait_for_rest(nodes.process(&view.name)?).await);
        futures::future::try_join_all(views).await?;
        Ok(Beam { client, load_seconds, nodes })
    }

    pub fn start_gateway(&self) -> Result<Server> {
        Server::start(&mut self.nodes.home.command(&["http", "--listen"]))
    }
}
