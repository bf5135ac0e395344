//! Queries, and the status of the cluster.

use crate::answer::{Answer, QueryResult};
use crate::client::Client;
use crate::error::ClientError;
use crate::exposure::End;
use crate::reach::Changes;
use crate::statement::Statement;
use beam_wire::message::Kind;
use beam_wire::message::age::ApiAge;
use beam_wire::message::api::{ApiGraph, ApiLoad, ApiLoadReply, ApiStatus, ApiStatusReply};
use beam_wire::message::config::{ConfigReport, NodeConfig};
use beam_wire::message::contain::{ApiQuarantine, Suspect};
use beam_wire::message::health::{ApiHealth, ApiHealthReply};
use beam_wire::message::metrics::{ApiMetrics, ApiMetricsReply};
use beam_wire::message::query::QueryPlan;
use beam_wire::message::repairs::{ApiRepairs, Repairs};
use beam_wire::message::request::{ApiEvaluate, ApiPlan};
use beam_wire::message::tagged::Encoded;
use beam_wire::message::vitals::{ApiReady, ApiVitals, Vitals};
use beam_wire::quic::Peer;
use beam_wire::{Code, Name, Position, Term};
use futures::future::BoxFuture;

/// How often a query is sent whose result stream is interrupted before the caller has received any
/// row.
const ATTEMPTS_MAX: u32 = 3;

impl Client {
    /// Runs a SPARQL query, and returns its result as a stream: it returns when the first rows have
    /// arrived, and the others are fetched as they are read. `position` is the consistency level.
    ///
    /// ```no_run
    /// use beam_client::Position;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let mut answer =
    ///     client.query("SELECT ?who { <urn:alice> <urn:knows> ?who }", Position::Latest).await?;
    /// while let Some(row) = answer.next().await? {
    ///     println!("{row:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the query is invalid or quarantined, exceeds a limit, reads a
    /// version that is not available, or if two nodes were lost while they ran it;
    /// [`ClientError::EpochChanged`] if that version was lost in a recovery;
    /// [`ClientError::Unavailable`] if there is no answer within the timeout.
    pub async fn query(&self, sparql: &str, position: Position) -> Result<Answer, ClientError> {
        self.query_statement(&Statement::new(sparql), position).await
    }

    /// As [`Client::query`], with a base IRI, a dataset, restrictions or options.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn query_statement(
        &self,
        statement: &Statement,
        position: Position,
    ) -> Result<Answer, ClientError> {
        let client = self.for_statement(statement)?.for_one_call();
        client.answer(Encoded::of(&self.request_for(statement, position)), position).await
    }

    fn request_for(&self, statement: &Statement, position: Position) -> ApiEvaluate {
        let (position, bounded) = self.bounded(position);
        let mut request = statement.as_query(position);
        request.options.bounded = bounded;
        request
    }

    /// All triples of a graph, as a CONSTRUCT returns them, but of any number; none is the default
    /// graph. The timeout is for all of them: see [`Client::within`].
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn graph(
        &self,
        graph: Option<&Term>,
        position: Position,
    ) -> Result<Answer, ClientError> {
        let position = self.fresh_enough(position).await?;
        self.answer(Encoded::of(&ApiGraph { graph: graph.cloned(), position }), position).await
    }

    /// Sends a request whose replies are those of a query.
    pub(crate) fn answer(
        &self,
        request: Encoded,
        position: Position,
    ) -> BoxFuture<'_, Result<Answer, ClientError>> {
        Box::pin(async move {
            let request = self.with_database(request)?;
            let client = self.for_one_request();
            let answering = client.anywhere(request.kind, Changes::Nothing, |peer, deadline| {
                let request = request.clone();
                Box::pin(async move {
                    let replies = Box::new(peer.call_encoded(request, deadline).await?);
                    Answer::begin(
                        peer.info().hello.name.clone(),
                        self.env().clone(),
                        replies,
                        deadline,
                    )
                    .await
                })
            });
            let answer = answering.await?;
            self.observe_read(position, answer.version());
            Ok(answer.of(&client))
        })
    }

    /// As [`Client::query`], and returns the whole result: for results that fit into memory.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::BrokenOff`] if the result stream was interrupted 3
    /// times.
    pub async fn query_all(
        &self,
        sparql: &str,
        position: Position,
    ) -> Result<QueryResult, ClientError> {
        let query =
            |client: Client| async move { client.query(sparql, position).await?.all().await };
        self.for_one_call().until_complete(query).await
    }

    /// Runs a query again if its result stream is interrupted. Only for results of which the caller
    /// has not received any row. `query` must use the client that it is given, so that all runs
    /// count as one request.
    pub(crate) async fn until_complete<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        query: impl Fn(Client) -> F,
    ) -> Result<T, ClientError> {
        let client = self.for_one_request();
        let request = client.request().expect("it is for one request");
        let mut attempts = 0;
        loop {
            attempts += 1;
            let (node, error) = match query(client.clone()).await {
                Err(ClientError::BrokenOff { node, error }) => (node, request.panics.count(error)),
                outcome => return outcome,
            };
            if !error.is_retryable()
                || attempts == ATTEMPTS_MAX
                || self.env().now() >= self.deadline()
            {
                return Err(ClientError::BrokenOff { node, error });
            }
            let end = if error.code == Code::Disconnected { End::Lost } else { End::Refused };
            request.exposure().end(&node, end);
        }
    }

    /// The plan of a query, with estimates. The query is not run.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn explain(
        &self,
        sparql: &str,
        position: Position,
    ) -> Result<QueryPlan, ClientError> {
        self.explain_statement(&Statement::new(sparql), position, false).await
    }

    /// Runs a query, discards its result, and returns its plan with the rows, time and calls of
    /// each operator.
    ///
    /// # Errors
    /// As [`Client::explain`].
    pub async fn analyze(
        &self,
        sparql: &str,
        position: Position,
    ) -> Result<QueryPlan, ClientError> {
        self.explain_statement(&Statement::new(sparql), position, true).await
    }

    /// As [`Client::explain`], or with `analyze` as [`Client::analyze`], for a statement. If it may
    /// read only some graphs, the plan is the one that their facts suggest, and only its first
    /// operator is measured.
    ///
    /// # Errors
    /// As [`Client::explain`].
    pub async fn explain_statement(
        &self,
        statement: &Statement,
        position: Position,
        analyze: bool,
    ) -> Result<QueryPlan, ClientError> {
        let client = self.for_statement(statement)?.for_one_call();
        let ApiEvaluate { body, position, options } = self.request_for(statement, position);
        client.for_one_request().ask_any(&ApiPlan { body, position, analyze, options }).await
    }

    /// The status of all nodes, as the answering api node sees it.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn status(&self) -> Result<ApiStatusReply, ClientError> {
        self.ask_any(&ApiStatus).await
    }

    /// Which nodes do not follow the log, and what nodes report to be wrong with them. It takes up
    /// to four seconds if some do not.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn health(&self) -> Result<ApiHealthReply, ClientError> {
        self.ask_any(&ApiHealth).await
    }

    /// The queries that the cluster refuses, because nodes have ended or hung twice while they ran
    /// them. Only an admin gets their texts.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn quarantined(&self) -> Result<Vec<Suspect>, ClientError> {
        Ok(self.ask_any(&ApiQuarantine).await?.suspects)
    }

    /// The metrics of all nodes. It takes up to a second if one of them does not respond.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn metrics(&self) -> Result<ApiMetricsReply, ClientError> {
        self.ask_any(&ApiMetrics).await
    }

    /// The load of an api node, its counters, and the views that it has ejected, with the name of
    /// the node that answered.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn api_load(&self) -> Result<(Name, ApiLoadReply), ClientError> {
        let ask = |peer: Peer, deadline| -> BoxFuture<'_, _> {
            Box::pin(async move {
                Ok((peer.info().hello.name.clone(), peer.ask(&ApiLoad, deadline).await?))
            })
        };
        self.anywhere(Kind::ApiLoad, Changes::Nothing, ask).await
    }

    /// What each node has observed of its disks, its links and its process. Nodes that do not
    /// respond are missing.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn vitals(&self) -> Result<Vec<Vitals>, ClientError> {
        Ok(self.ask_any(&ApiVitals).await?.nodes)
    }

    /// What the cluster has done by itself.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn repairs(&self) -> Result<Repairs, ClientError> {
        self.ask_any(&ApiRepairs).await
    }

    /// The age of the oldest write that a standby may lack. Other clusters return none.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no log node answers within the timeout.
    pub async fn standby_age(&self) -> Result<Option<std::time::Duration>, ClientError> {
        self.ask_any(&ApiAge).await
    }

    /// Succeeds if such a request would be served now.
    ///
    /// # Errors
    /// The errors that the request would get.
    pub async fn check_ready(&self, request: ApiReady) -> Result<(), ClientError> {
        self.ask_any(&request).await
    }

    /// What each node knows of its topology file and of certificates. Nodes that do not respond are
    /// missing.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn config_reports(&self) -> Result<Vec<ConfigReport>, ClientError> {
        Ok(self.ask_any(&NodeConfig::All).await?.reports)
    }
}
