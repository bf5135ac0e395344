//! A cluster of processes with the facts of one file: three log nodes, and one view of each partition. The first view is also the
//! api node.

use crate::peers::Server;
use crate::processes::{Processes, topology_text};
use crate::usage::now;
use anyhow::Result;
use beam_client::FACTS_PER_TRANSACTION;
use beam_client::{Client, LOADS_IN_FLIGHT, Position};
use beam_node::load::load;
use beam_node::local::ports::free_addresses;
use beam_rdf::batch::batches;
use beam_rdf::read::open;
use beam_wire::Role;
use std::path::Path;
use std::process::Command;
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
    /// `settings` are lines of the topology.
    pub async fn start(file: &Path, partitions: usize, mut settings: String) -> Result<Beam> {
        for (i, address) in (1..).zip(free_addresses(partitions)?) {
            let roles = if i == 1 { "['view', 'api']" } else { "['view']" };
            settings += &format!("[[node]]\nname = 'data-{i}'\ndatacenter = 'a'\nroles = {roles}\n");
            settings += &format!("address = '{address}'\npartition = '{i}/{partitions}'\n");
        }
        let mut nodes = Processes::prepare(&topology_text(&settings)?).await?;
        nodes.topology.nodes.clone().iter().try_for_each(|node| nodes.run(&node.name))?;
        nodes.wait_for_leader().await?;
        let client = nodes.client(PATIENCE).await?;
        let applied = async || client.query_all("ASK { ?s <urn:none> ?o }", Position::Latest).await;
        applied().await?;
        let began = now();
        load(&client, batches(open(file, None, 1)?, FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| ()).await?;
        applied().await?;
        let load_seconds = began.elapsed().as_secs_f64();
        let views = nodes.topology.nodes_with(Role::View).map(|view| nodes.wait_for_rest(&view.name));
        futures::future::try_join_all(views).await?;
        Ok(Beam { client, load_seconds, nodes })
    }

    pub fn start_gateway(&self) -> Result<Server> {
        let (certs, mut command) = (self.nodes.certs(), Command::new(std::env::current_exe()?));
        command.env("BEAM_TOPOLOGY", certs.with_file_name("topology.toml")).env("BEAM_CERTS", certs);
        Server::start(command.args(["http", "--listen"]))
    }
}
