//! The two ways to reach a database: through its nodes with a certificate, or through a gateway
//! with a token.
//!
//! A command that works both ways is a [`DatabaseCommand`], and knows only the trait [`Database`].

pub mod connection;
pub mod gateway;
pub mod nodes;
mod request;

use crate::client::request::OnCommit;
pub use request::{At, Feed, Notice, Sparql, Updated};

use crate::options::database::DatabaseConnection;
use crate::output::changes::ChangeOutput;
use crate::process::threads::runtime;
use anyhow::Result;
use async_trait::async_trait;
use beam_client::{Client, QueryPlan, Row, Shape, Statement};
use beam_load::patch::Destination;
use beam_load::{Job, Summary};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::OddTerms;
use beam_wire::env::Env;
use futures::future::{BoxFuture, LocalBoxFuture};
use gateway::{Gateway, GatewayArgs, Given};
use nodes::Nodes;
use std::path::PathBuf;

/// One database, however it is reached.
#[async_trait(?Send)]
pub trait Database {
    fn env(&self) -> &Env;

    /// The client of the SDK, for what no gateway offers.
    fn client(&self) -> Option<&Client>;

    /// Returns what tells the other side that the command has gone.
    fn closing(&self) -> BoxFuture<'static, ()>;

    /// The prefixes that need no declaration in a request for a version.
    async fn prefixes(&self, at: &At) -> Result<Prefixes>;

    /// Whether a graph has facts now.
    async fn has_graph(&self, iri: &str) -> Result<bool>;

    /// The setting `spatial-relations`.
    async fn has_spatial_relations(&self, at: &At) -> Result<bool>;

    /// Says which named graphs have facts, if the default graph of a statement is empty.
    async fn where_facts_are(
        &self,
        statement: &Statement,
        at: &At,
        prefixes: &Prefixes,
    ) -> Result<Option<String>>;

    /// Runs a query. As for plans and updates, places in an error are those of the text as written.
    async fn query(&self, query: &Sparql<'_>, at: &At) -> Result<Box<dyn Results>>;

    /// Returns the plan of a query. `analyze` runs it, and adds its measurements.
    async fn plan(&self, query: &Sparql<'_>, at: &At, analyze: bool) -> Result<QueryPlan>;

    /// Runs an update, and passes on what it did. With `archived`, it returns only once a
    /// continuous backup has the update.
    async fn update(
        &self,
        update: &Sparql<'_>,
        archived: bool,
        report: OnCommit<'_>,
    ) -> Result<Updated>;

    /// Loads files, unless `interrupt` ends first. `arguments` are the paths on the command line,
    /// by which a load is resumed.
    async fn load(
        &self,
        job: Job,
        arguments: &[PathBuf],
        interrupt: LocalBoxFuture<'_, ()>,
    ) -> Result<Summary>;

    /// The destination for patches that have been read with these odd terms.
    fn patches(&self, odd_terms: OddTerms) -> Box<dyn Destination>;

    /// Prints the change feed.
    async fn changes(&self, feed: &Feed, output: &mut ChangeOutput) -> Result<()>;
}

/// The result of a query while it arrives.
#[async_trait(?Send)]
pub trait Results {
    fn shape(&self) -> &Shape;

    /// What makes another request read the same version, as far as the caller may name it.
    fn at(&self) -> At;

    /// The next row or triple; none at the end of a complete result.
    async fn next(&mut self) -> Result<Option<Row>>;

    /// Why rows may be missing. It is known after the last row.
    fn notice(&self) -> Option<String>;

    /// What the query has cost, if that is known after the last row.
    fn statistics(&self) -> Option<String>;
}

/// Who handles Ctrl-C and SIGTERM during a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Signals {
    /// The signals close the connection, and end the process.
    EndProcess,
    /// The command listens for them.
    Handled,
}

/// A command that works through the nodes and through a gateway.
pub trait DatabaseCommand: clap::Args {
    /// The options that no gateway can honour. They are refused, so that none is silently ignored.
    const NEED_NODES: &[&str] = &[];

    /// What the command has found out without a database.
    type Prepared;

    fn connection(&self) -> &DatabaseConnection;

    /// A URL other than that of the gateway, to which it sends a token or a password.
    fn other_secret(&self) -> Option<url::Url> {
        None
    }

    fn signals(&self) -> Signals {
        Signals::EndProcess
    }

    /// Does all that needs no database, so that a mistake is reported before the cluster is needed.
    fn prepare(&self) -> Result<Self::Prepared>;

    async fn run(&self, prepared: Self::Prepared, database: &dyn Database) -> Result<()>;
}

// Clap would take a doc comment for the help of each command.
#[derive(clap::Args)]
pub struct WithGateway<C: DatabaseCommand> {
    #[command(flatten)]
    command: C,
    #[command(flatten)]
    gateway: GatewayArgs,
}

impl<C: DatabaseCommand> WithGateway<C> {
    /// Connects as the options say, and runs the command.
    pub fn run(self, given: &Given) -> Result<()> {
        let WithGateway { command, gateway } = self;
        if !gateway.allows_unencrypted() {
            command.other_secret().iter().try_for_each(gateway::check_is_private)?;
        }
        let gateway = gateway.address(given, C::NEED_NODES)?;
        let prepared = command.prepare()?;
        let connection = command.connection();

        let runtime = runtime()?;
        let outcome = runtime.block_on(async {
            if let Some(address) = gateway {
                return command
                    .run(prepared, &Gateway::new(address, connection.cluster.limit())?)
                    .await;
            }
            let run = async |client: &Client| {
                command.run(prepared, &Nodes::new(client, connection)).await
            };
            match command.signals() {
                Signals::EndProcess => connection.with_client(run).await,
                Signals::Handled => {
                    let (client, _) = connection.cluster.open().await?;
                    let outcome = run(&connection.choose(&client)).await;
                    client.close().await;
                    outcome
                }
            }
        });
        // After a failure or an interruption, a thread may still wait for a file or a response.
        runtime.shutdown_background();
        outcome
    }
}
