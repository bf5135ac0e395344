//! A database that is reached through its api nodes, with the SDK.

mod changes;

use super::{At, Database, Feed, Notice, Results, Sparql, Updated};
use crate::client::request::OnCommit;
use crate::options::database::DatabaseConnection;
use crate::options::sparql::{explain, known_prefixes, prefixes_of};
use crate::output::changes::ChangeOutput;
use crate::output::progress::{Terminal, say_how_to_undo};
use anyhow::{Result, ensure};
use async_trait::async_trait;
use beam_client::{
    Answer, Client, DatabaseName, ErrorKind, Position, QueryPlan, Row, Shape, Statement,
    UpdateReport,
};
use beam_load::patch::{self, Destination};
use beam_load::{Job, Load, RecordFile, Summary};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::{OddTerms, Options};
use beam_rdf::readable::readable;
use beam_wire::env::Env;
use beam_wire::time::When;
use futures::FutureExt;
use futures::future::{BoxFuture, LocalBoxFuture};
use std::path::{Path, PathBuf};

/// A client of the SDK, with the options by which it was opened.
pub struct Nodes<'a> {
    client: &'a Client,
    connection: &'a DatabaseConnection,
}

impl<'a> Nodes<'a> {
    pub fn new(client: &'a Client, connection: &'a DatabaseConnection) -> Nodes<'a> {
        Nodes { client, connection }
    }

    fn client_at(&self, at: &At) -> Client {
        at.max_age.map_or_else(|| self.client.clone(), |max_age| self.client.with_max_age(max_age))
    }
}

#[async_trait(?Send)]
impl Database for Nodes<'_> {
    fn env(&self) -> &Env {
        self.client.env()
    }

    fn client(&self) -> Option<&Client> {
        Some(self.client)
    }

    fn closing(&self) -> BoxFuture<'static, ()> {
        let client = self.client.clone();
        async move { client.close().await }.boxed()
    }

    async fn prefixes(&self, at: &At) -> Result<Prefixes> {
        let client = self.client_at(at);
        let position = client.position_of(at.when).await?;
        let Position::Exact(version) = position else {
            return known_prefixes(&client, position).await;
        };

        // The author knows the prefixes of today. A load stores its own after its facts.
        match client.settings(Position::AtLeast(version)).await {
            // The database has been dropped since.
            Err(error) if error.kind() == ErrorKind::NoDatabase => {
                known_prefixes(&client, position).await
            }
            settings => Ok(prefixes_of(settings?)),
        }
    }

    async fn has_graph(&self, iri: &str) -> Result<bool> {
        let answer =
            self.client.query_statement(&Statement::graph_exists(iri), Position::Latest).await?;
        Ok(answer.boolean() == Some(true))
    }

    async fn has_spatial_relations(&self, at: &At) -> Result<bool> {
        Ok(self.client.settings(self.client.position_of(at.when).await?).await?.spatial_relations)
    }

    async fn where_facts_are(
        &self,
        statement: &Statement,
        at: &At,
        prefixes: &Prefixes,
    ) -> Result<Option<String>> {
        let version = match self.client.position_of(at.when).await? {
            Position::Exact(version) => version,
            position => self.client.version_of(position).await?.version,
        };
        let Some(elsewhere) = self.client.where_facts_are(statement, version).await? else {
            return Ok(None);
        };
        let names = Vec::from_iter(elsewhere.largest.iter().map(|graph| readable(graph, prefixes)));
        let others = if elsewhere.graphs > names.len() as u64 { ", ..." } else { "" };
        Ok(Some(format!("{elsewhere}: {}{others}", names.join(", "))))
    }

    async fn query(&self, query: &Sparql<'_>, at: &At) -> Result<Box<dyn Results>> {
        let client = self.client_at(at);
        let answer =
            client.query_statement(&query.statement, position_of(at.when, &client).await?).await;
        Ok(Box::new(answer.map_err(|error| explain(error, query.written))?))
    }

    async fn plan(&self, query: &Sparql<'_>, at: &At, analyze: bool) -> Result<QueryPlan> {
        let client = self.client_at(at);
        let plan = client
            .explain_statement(&query.statement, position_of(at.when, &client).await?, analyze)
            .await;
        plan.map_err(|error| explain(error, query.written))
    }

    async fn update(
        &self,
        update: &Sparql<'_>,
        archived: bool,
        report: OnCommit<'_>,
    ) -> Result<Updated> {
        ensure!(
            !archived || !self.client.backups().await?.is_empty(),
            "--archived needs a continuous backup, and the cluster has none. Nothing was changed: \
             start one with `beam backup URL --follow`"
        );
        let updated = self.client.update_with_report(&update.statement, None, true).await;
        let UpdateReport { outcome, effect, notice, .. } =
            updated.map_err(|error| explain(error, update.written))?;
        let notice =
            notice.map(|notice| Notice { code: notice.code().into(), message: notice.to_string() });
        let updated =
            Updated { version: outcome.version, attempts: Some(outcome.attempts), effect, notice };

        report(&updated);
        if archived {
            self.client.archived(updated.version).await?;
        }
        Ok(updated)
    }

    async fn load(
        &self,
        mut job: Job,
        arguments: &[PathBuf],
        interrupt: LocalBoxFuture<'_, ()>,
    ) -> Result<Summary> {
        let (certs, database) = (self.connection.cluster.certs(), self.connection.database.name());
        job.settings.record = record_of(arguments, &job.reading.options, &certs, &database);
        let mut load = Load::new(self.client, job);
        load.run(interrupt).await.inspect_err(|error| say_how_to_undo(load.revertible_after(error)))
    }

    fn patches(&self, _: OddTerms) -> Box<dyn Destination> {
        let (client, timeout) = (self.client.clone(), self.connection.cluster.limit());
        Box::new(patch::Nodes { client, timeout, observer: Terminal::shared() })
    }

    async fn changes(&self, feed: &Feed, output: &mut ChangeOutput) -> Result<()> {
        changes::print(self.client, feed, output).await
    }
}

/// The position that `--at` names. For a time, a note says which version that is.
pub async fn position_of(when: When, client: &Client) -> Result<Position> {
    let Some(time) = when.time(client.now()) else { return Ok(client.position_of(when).await?) };
    let version = client.version_at(time).await?;
    eprintln!("reading version {version}, the newest at {time}");
    Ok(Position::Exact(version))
}

/// The file in which a load of these arguments into this database notes how far it is.
pub fn record_of(
    arguments: &[PathBuf],
    options: &Options,
    certs: &Path,
    database: &DatabaseName,
) -> Option<RecordFile> {
    let paths = Vec::from_iter(arguments.iter().map(std::path::absolute));
    // Each cluster has its own authority, whatever its name is.
    let authority = std::fs::read(certs.join("ca.pem"));
    let in_database = if database.is_default() { String::new() } else { format!(" {database}") };
    RecordFile::of_command(&format!("{paths:?} {options:?} {authority:?}{in_database}"))
}

#[async_trait(?Send)]
impl Results for Answer {
    fn shape(&self) -> &Shape {
        Answer::shape(self)
    }

    fn at(&self) -> At {
        At::version(self.version())
    }

    async fn next(&mut self) -> Result<Option<Row>> {
        Ok(Answer::next(self).await?)
    }

    fn notice(&self) -> Option<String> {
        Answer::notice(self).map(ToString::to_string)
    }

    fn statistics(&self) -> Option<String> {
        let summary = self.summary()?;
        let (facts, requests, hedges) = (summary.facts_fetched, summary.requests, summary.hedges);
        Some(format!(
            "version {}: fetched {facts} facts in {requests} requests ({hedges} hedged)",
            self.version()
        ))
    }
}
