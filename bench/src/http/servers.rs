//! Beam and its gateway as processes, with the facts of one file.

use crate::peers::Server;
use crate::processes::{Processes, free_addresses, topology_text};
use anyhow::Result;
use beam_client::{Client, LOADS_IN_FLIGHT, Position};
use beam_node::load::load;
use beam_node::rdf::batch::{FACTS, batches};
use beam_node::rdf::read::open;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// For loading and applying.
const PATIENCE: Duration = Duration::from_secs(3600);
pub struct Beam {
    pub gateway: Server,
    pub client: Client,
    _nodes: Processes,
}

impl Beam {
    pub async fn start(file: &Path) -> Result<Beam> {
        let node = format!(
            "[[node]]\nname = 'data'\ndatacenter = 'a'\nroles = ['view', 'api']\naddress = '{}'\n",
            free_addresses(1)?[0]
        );
        let mut nodes = Processes::prepare(&topology_text(&node)?).await?;
        nodes.topology.nodes.clone().iter().try_for_each(|node| nodes.run(&node.name))?;
        nodes.wait_for_leader().await?;
        let (certs, topology) = (nodes.certs(), nodes.certs().with_file_name("topology.toml"));
        let client = nodes.client(PATIENCE).await?;
        load(&client, batches(open(file, None, 1)?, FACTS), LOADS_IN_FLIGHT, |_| ()).await?;
        // Waits until the view has applied all of it.
        client.query_all("ASK { ?s ?p ?o }", Position::Latest).await?;
        nodes.wait_for_rest(&"data".parse()?).await?;
        let mut command = Command::new(std::env::current_exe()?);
        let gateway =
            Server::start(command.env("BEAM_TOPOLOGY", topology).env("BEAM_CERTS", certs).args(["http", "--listen"]))?;
        Ok(Beam { gateway, client, _nodes: nodes })
    }
}
