//! A cluster of processes with the facts of one file: three log nodes, and one view of each
//! partition. The first view is also the api node.

use crate::peers::Server;
use crate::usage::{allocated_bytes, now, wait_for_rest};
use crate::{logs, operator};
use anyhow::{Result, ensure};
use beam_client::FACTS_PER_TRANSACTION;
use beam_client::{Client, LOADS_IN_FLIGHT, Position};
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::read::{Quads, open};
use beam_testbed::{Processes, TopologyBuilder};
use beam_wire::Role;
use beam_wire::topology::Node;
use futures::future::try_join_all;
use std::path::Path;
use std::time::Duration;

/// For loading and applying.
const PATIENCE: Duration = Duration::from_secs(3600);

pub struct Beam {
    pub client: Client,
    /// Until the facts were applied.
    pub load_seconds: f64,
    pub nodes: Processes,
}

impl Beam {
    /// Adds the views to a topology of log nodes, and loads a file.
    pub async fn start(file: &Path, partitions: u32, topology: TopologyBuilder) -> Result<Beam> {
        let (mut beam, began) = (Beam::empty(partitions, topology).await?, now());
        beam.load(file).await?;
        beam.load_seconds = began.elapsed().as_secs_f64();
        beam.rest().await?;
        Ok(beam)
    }

    /// The same without facts.
    pub async fn empty(partitions: u32, mut topology: TopologyBuilder) -> Result<Beam> {
        for i in 1..=partitions {
            let roles: &[Role] = if i == 1 { &[Role::View, Role::Api] } else { &[Role::View] };
            topology = topology.node(&format!("data-{i}"), "a", roles).partition(i, partitions);
        }
        Beam::of(logs::start(topology).await?).await
    }

    /// Waits until some nodes answer queries.
    pub async fn of(nodes: Processes) -> Result<Beam> {
        let client = operator::client(&nodes, PATIENCE).await?;
        let beam = Beam { client, load_seconds: 0.0, nodes };
        beam.applied().await?;
        Ok(beam)
    }

    /// Loads a file in many transactions, and waits until they are applied.
    pub async fn load(&self, file: &Path) -> Result<()> {
        load_file(&self.client, file).await?;
        self.applied().await
    }

    /// Waits until all that was written can be read.
    pub async fn applied(&self) -> Result<()> {
        Ok(self.client.query_all("ASK { ?s <urn:none> ?o }", Position::Latest).await.map(drop)?)
    }

    /// Fails unless the default graph has so many facts.
    pub async fn expect_facts(&self, facts: u64) -> Result<()> {
        let query = format!(
            "SELECT ?n {{ {{ SELECT (COUNT(*) AS ?n) {{ ?s ?p ?o }} }} FILTER(?n != {facts}) }}"
        );
        let other = self.client.query_all(&query, Position::Latest).await?.rows;
        ensure!(other.is_empty(), "there are {other:?} facts instead of {facts}");
        Ok(())
    }

    /// Waits until the views have merged all that they will. Returns the size of their files then.
    pub async fn rest(&self) -> Result<u64> {
        let rested = async |view: &Node| {
            wait_for_rest(self.nodes.process(&view.name)?).await?;
            allocated_bytes(&self.nodes.home.data_of(view.name.as_str()).join("view"))
        };
        Ok(try_join_all(self.nodes.topology.nodes_with(Role::View).map(rested))
            .await?
            .into_iter()
            .sum())
    }

    pub fn start_gateway(&self) -> Result<Server> {
        Server::start(&mut self.nodes.home.command(&["http", "--listen"]))
    }
}

/// Loads a file in many transactions.
pub async fn load_file(client: &Client, file: &Path) -> Result<()> {
    load_quads(client, open(file, None, 1)?).await
}

pub async fn load_quads(client: &Client, quads: Quads) -> Result<()> {
    load(client, batches(quads, FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| ()).await?;
    Ok(())
}
