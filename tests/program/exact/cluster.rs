//! A small cluster in this process: a log node that is also the api node, and one view of each
//! partition.

use anyhow::Result;
use beam_client::{Builder, Client, ClientError, Position, QueryResult, Shape, Statement, Version};
use beam_engine::STACK_BYTES;
use beam_engine::testing::canonical::Table;
use beam_engine::testing::convert;
use beam_engine::testing::model::PREFIX;
use beam_rdf::convert::from_quad;
use beam_server::local::Local;
use beam_server::local::LocalOptions;
use beam_server::local::wan::{Lab, Wan};
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use beam_wire::env::Sizes;
use oxrdf::Quad;
use std::time::Duration;

pub struct Cluster {
    pub client: Client,
    local: Local,
    _directory: tempfile::TempDir,
}

/// Runs a test on threads with the stack of a node.
pub fn run(test: impl Future<Output = Result<()>>) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build();
    runtime.unwrap().block_on(Box::pin(test)).unwrap();
}

impl Cluster {
    pub async fn start(partitions: u32, sizes: Sizes) -> Result<Cluster> {
        Cluster::with_cache(partitions, sizes, None).await
    }

    pub async fn with_cache(
        partitions: u32,
        sizes: Sizes,
        cache_mib: Option<u32>,
    ) -> Result<Cluster> {
        let mut builder = TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log, Role::Api]);
        for partition in 1..=partitions {
            builder = builder
                .node(&format!("view-{partition}"), "a", &[Role::View])
                .partition(partition, partitions);
        }
        let mut topology = builder.build_on_loopback()?;
        topology.verdicts.slots_log2 = 14;
        topology.view.cache_mib = cache_mib;

        let directory = tempfile::tempdir()?;
        let wan = Wan::new(Lab::None, &topology)?;
        let dns = topology.dns.servers[0];
        let datacenters = topology.datacenters.clone();
        let local = Box::pin(Local::start_with(
            topology,
            directory.path(),
            dns,
            wan,
            LocalOptions { sizes, ..LocalOptions::default() },
        ))
        .await?;
        let client =
            local.connect(&datacenters[0], &datacenters).await?.within(Duration::from_secs(120));
        Ok(Cluster { client, local, _directory: directory })
    }

    pub async fn stop(self) {
        self.local.stop().await;
    }

    /// Inserts facts in one transaction, and waits until the views have them. So they are a segment
    /// of their own.
    pub async fn insert(&self, quads: &[Quad]) -> Result<()> {
        let mut builder = Builder::new();
        for quad in quads {
            let quad = from_quad(quad.clone())?;
            builder.insert(quad.fact, quad.graph)?;
        }
        self.client.write(builder).await?;
        self.query("ASK { ?s :none ?o }").await?;
        Ok(())
    }

    pub async fn update(&self, text: &str) -> Result<Version, ClientError> {
        Ok(Box::pin(self.client.update(&format!("{PREFIX} {text}"))).await?.version)
    }

    pub async fn query(&self, text: &str) -> Result<Table, ClientError> {
        self.ask(&statement(text), Position::Latest).await
    }

    pub async fn ask(
        &self,
        statement: &Statement,
        position: Position,
    ) -> Result<Table, ClientError> {
        Ok(table(Box::pin(self.client.query_statement(statement, position)).await?.all().await?))
    }

    pub async fn version(&self) -> Result<Version, ClientError> {
        Ok(self.client.query_all("ASK {}", Position::Latest).await?.version)
    }

    /// All facts, with their graph in the last column.
    pub async fn facts(&self) -> Result<Table, ClientError> {
        let all = statement("SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }");
        self.ask(&all.union_default_graph(false), Position::Latest).await
    }

    /// The number of the solutions of a pattern.
    pub async fn count(&self, pattern: &str) -> Result<usize> {
        let table = self.query(&format!("SELECT (COUNT(*) AS ?count) {{ {pattern} }}")).await?;
        let Some(oxrdf::Term::Literal(count)) = &table[0][0] else {
            anyhow::bail!("{table:?} is no count")
        };
        Ok(count.value().parse()?)
    }
}

pub fn statement(text: &str) -> Statement {
    Statement::new(format!("{PREFIX} {text}"))
}

pub fn table(result: QueryResult) -> Table {
    if result.shape == Shape::Boolean(true) {
        return vec![Vec::new()];
    }
    let triples = result.triples.into_iter().map(|triple| triple.map(Some).into());
    convert(&Vec::from_iter(result.rows.into_iter().chain(triples)))
}
