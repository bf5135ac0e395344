//! What each method of [`Database`] sends to a gateway.

use super::patches::Patches;
use super::{Gateway, changes, json, load, plan, results, statements};
use crate::client::request::OnCommit;
use crate::client::{At, Database, Feed, Results, Sparql, Updated};
use crate::output::changes::ChangeOutput;
use anyhow::Result;
use async_trait::async_trait;
use beam_client::{Client, QueryPlan, Statement};
use beam_load::patch::Destination;
use beam_load::plural::count;
use beam_load::{Job, Summary};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::OddTerms;
use beam_wire::env::Env;
use futures::FutureExt;
use futures::future::{BoxFuture, LocalBoxFuture};
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;

#[async_trait(?Send)]
impl Database for Gateway {
    fn env(&self) -> &Env {
        Gateway::env(self)
    }

    fn client(&self) -> Option<&Client> {
        None
    }

    /// The system closes the connection when the process ends.
    fn closing(&self) -> BoxFuture<'static, ()> {
        async {}.boxed()
    }

    /// A caller who may not read the settings gets the common prefixes.
    async fn prefixes(&self, at: &At) -> Result<Prefixes> {
        #[derive(Deserialize)]
        struct Settings {
            prefixes: BTreeMap<String, String>,
        }
        // The author knows the prefixes of today.
        let at = if at.is_fixed() { &At::recent() } else { at };
        match self.read(self.request(Method::GET, self.url_at("api/settings", at))).await {
            Ok(response) => {
                Ok(Prefixes::of_database(&json::<Settings>(self, response).await?.prefixes))
            }
            Err(failure) if failure.status.is_some_and(|status| status.is_client_error()) => {
                // A wrong token or database would otherwise be reported as an undeclared prefix.
                let url = self.url_at("sparql", &At::recent());
                self.read(self.query_request(url, "ASK {}".into())).await?;
                Ok(Prefixes::common())
            }
            Err(failure) => Err(failure.into()),
        }
    }

    async fn has_graph(&self, iri: &str) -> Result<bool> {
        match self.read(self.request(Method::HEAD, self.url("store", &[("graph", iri)]))).await {
            Ok(_) => Ok(true),
            Err(failure)
                if matches!(
                    failure.status,
                    Some(StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)
                ) =>
            {
                Ok(false)
            }
            Err(failure) => Err(failure.into()),
        }
    }

    async fn has_spatial_relations(&self, at: &At) -> Result<bool> {
        #[derive(Deserialize)]
        struct Settings {
            spatial_relations: bool,
        }
        let response =
            self.read(self.request(Method::GET, self.url_at("api/settings", at))).await?;
        Ok(json::<Settings>(self, response).await?.spatial_relations)
    }

    async fn where_facts_are(
        &self,
        statement: &Statement,
        at: &At,
        _: &Prefixes,
    ) -> Result<Option<String>> {
        #[derive(Deserialize)]
        struct Elsewhere {
            facts: u64,
            graphs: u64,
            exact: bool,
        }
        let url = statements::with_visible_facts(self.url_at("api/where", at), statement);
        let response = self.read(self.request(Method::GET, url)).await?;
        let Some(Elsewhere { facts, graphs, exact }) = json(self, response).await? else {
            return Ok(None);
        };

        let (more_than, at_least) = if exact { ("", "") } else { ("more than ", "at least ") };
        let are = if facts == 1 { "is" } else { "are" };
        Ok(Some(format!(
            "{more_than}{} {are} in {at_least}{}",
            count(facts, "fact"),
            count(graphs, "named graph")
        )))
    }

    async fn query(&self, query: &Sparql<'_>, at: &At) -> Result<Box<dyn Results>> {
        let mut url = statements::url(self.url_at("sparql", at), query)?;
        url.query_pairs_mut().append_pair("notice", "true");
        let response = self.read(self.query_for_result(url, query.written.complete())).await?;

        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        if let Some((version, time)) = header("beam-version").zip(header("beam-time")) {
            eprintln!("reading version {version}, the newest at {time}");
        }
        Ok(Box::new(results::receive(self, response, at.clone()).await?))
    }

    async fn plan(&self, query: &Sparql<'_>, at: &At, analyze: bool) -> Result<QueryPlan> {
        let mut url = statements::url(self.url_at("api/plan", at), query)?;
        url.query_pairs_mut().append_pair("analyze", &analyze.to_string());
        plan::plan(self, self.query_request(url, query.written.complete())).await
    }

    async fn update(
        &self,
        update: &Sparql<'_>,
        archived: bool,
        report: OnCommit<'_>,
    ) -> Result<Updated> {
        statements::update(self, update, archived).await.inspect(|updated| report(updated))
    }

    async fn load(
        &self,
        job: Job,
        _: &[PathBuf],
        interrupt: LocalBoxFuture<'_, ()>,
    ) -> Result<Summary> {
        load::run(self, job, interrupt).await
    }

    fn patches(&self, odd_terms: OddTerms) -> Box<dyn Destination> {
        Box::new(Patches { gateway: self.clone(), odd_terms })
    }

    async fn changes(&self, feed: &Feed, output: &mut ChangeOutput) -> Result<()> {
        changes::print(self, feed, output).await
    }
}
