//! The graphs of `--read` and `--write`. A token needs no database, unless one of their names has a
//! prefix.

use crate::client::connection::Connection;
use crate::options::iri::{GraphUse, IriOption, iri_of};
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Client, DEFAULT_GRAPH, Position, UNION_GRAPH};
use beam_rdf::prefixes::Prefixes;
use beam_wire::DatabaseName;
use beam_wire::message::scope::{GRAPHS_MAX, GraphSet};
use std::path::PathBuf;

/// How long to wait for a database, which may be stopped.
const TIMEOUT_SECONDS: f64 = 5.0;

/// The cluster whose prefixes the names of graphs may have.
#[derive(clap::Args)]
pub struct Cluster {
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// The directory with ca.pem and the client certificate
    #[arg(long, env = "BEAM_CERTS", value_name = "DIR")]
    certs: Option<PathBuf>,
    /// The client certificate to use
    #[arg(long, env = "BEAM_CLIENT", default_value = "admin", value_name = "NAME")]
    client: String,
}

impl Cluster {
    /// The graphs that a token may read, and those that it may write. None stands for all graphs.
    pub fn rights(
        self,
        database: &DatabaseName,
        read: &[String],
        write: &[String],
    ) -> Result<(Option<GraphSet>, Option<GraphSet>)> {
        let readable = parse(read).context("--read")?;
        let writable = parse(write).context("--write")?;
        let iris =
            runtime()?.block_on(self.iris(database, &[&readable[..], &writable].concat()))?;

        let read = (!read.is_empty()).then(|| set_of(&iris)).transpose()?;
        let write = (!write.is_empty()).then(|| set_of(&iris[readable.len()..])).transpose()?;
        Ok((read, write))
    }

    async fn iris(self, database: &DatabaseName, graphs: &[IriOption]) -> Result<Vec<String>> {
        let as_written = || graphs.iter().map(|graph| iri_of(graph.as_written()?)).collect();
        if !graphs.iter().any(IriOption::is_prefixed) {
            return as_written();
        }
        let client = match self.open(database).await {
            Ok(client) => client,
            Err(error) => {
                let is_whole = |graph: &IriOption| graph.check_prefix(&Prefixes::default()).is_ok();
                if !graphs.iter().all(is_whole) {
                    return Err(error.context(
                        "cannot ask the database for its prefixes: write whole IRIs in angle \
                         brackets",
                    ));
                }
                return as_written();
            }
        };

        let mut iris = Vec::new();
        for graph in graphs {
            iris.push(iri_of(
                graph.graph(&client, &[Position::Latest], GraphUse::Ordinary).await?,
            )?);
        }
        client.close().await;
        Ok(iris)
    }

    /// A client that the database has answered.
    async fn open(self, database: &DatabaseName) -> Result<Client> {
        let (client, _) =
            Connection::new(self.topology, self.certs, self.client, TIMEOUT_SECONDS).open().await?;
        let client = client.database(database.as_str());
        client.version_of(Position::Latest).await?;
        Ok(client)
    }
}

fn parse(names: &[String]) -> Result<Vec<IriOption>> {
    names.iter().filter(|name| *name != "none").map(|name| IriOption::parse_graph(name)).collect()
}

fn set_of(iris: &[String]) -> Result<GraphSet> {
    let mut graphs = GraphSet::default();
    for iri in iris {
        match iri.as_str() {
            DEFAULT_GRAPH => graphs.default = true,
            UNION_GRAPH => bail!(
                "the union of graphs is not stored: name its graphs, or no graph for all of them"
            ),
            _ => _ = graphs.named.insert(iri.clone()),
        }
    }
    ensure!(graphs.named.len() <= GRAPHS_MAX, "a token names at most {GRAPHS_MAX} graphs");
    Ok(graphs)
}
