//! Reads and writes the facts of a [`Selection`]. Each write is one transaction, whatever its size.

use super::facts::{self, Labels};
use super::path::is_graph_store;
use super::selection::{Select, Selection};
use crate::http::body::{Incoming, Response, empty, json};
use crate::http::problem::Problem;
use crate::http::{negotiate, results};
use crate::pipeline::download;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::fingerprint;
use crate::pipeline::precondition::Subject;
use crate::pipeline::read::{Wanted, resolve};
use crate::pipeline::upload::{Findings, Uploaded};
use crate::pipeline::write::{Change, Draft, Facts, Gathered, write};
use crate::protocols::sparql;
use crate::quota::{Permit, Work};
use crate::rights::Right;
use beam_client::{Answer, Client, ClientError, Inference, Statement};
use beam_wire::{Code, Position, Term, TermId};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use hyper::{Method, StatusCode};
use serde_json::json;

/// What a response says about the selected facts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Facts,
    Size,
    /// The names of their graphs.
    Graphs,
}

/// Answers with the selected facts, their number, or their graphs.
pub async fn read(
    exchange: &Exchange<'_>,
    form: Form,
    select: Select,
) -> Result<Response, Problem> {
    let selection = &select(exchange)?;
    let statement = &form.statement(exchange, selection)?;
    let begin = |position| async move {
        let admitted = form.admit(exchange, selection, statement, position).await?;
        let answer =
            admitted.begin(exchange, admitted.client.query_statement(statement, position)).await?;
        Ok((answer.version(), form.respond(exchange, answer, admitted.permit)))
    };
    crate::pipeline::read::read(
        exchange,
        Wanted::result((&statement.sparql, selection, statement.options.infer)),
        begin,
    )
    .await
}

/// A read that may begin.
pub struct Admitted {
    /// The client, which has the time limit of a query, or that of a download.
    pub client: Client,
    pub permit: Option<Permit>,
    is_download: bool,
}

impl Admitted {
    /// Waits for the beginning of the answer.
    pub async fn begin(
        &self,
        exchange: &Exchange<'_>,
        asking: impl Future<Output = Result<Answer, ClientError>>,
    ) -> Result<Answer, Problem> {
        if self.is_download { download::begin(exchange, asking).await } else { Ok(asking.await?) }
    }
}

impl Form {
    /// The query, if the caller may read the graphs that the selection names.
    pub fn statement(
        self,
        exchange: &Exchange<'_>,
        selection: &Selection,
    ) -> Result<Statement, Problem> {
        selection.graphs.iter().try_for_each(|graph| exchange.caller.may_read(graph.as_ref()))?;
        Ok(match self {
            // A PUT of the same graphs would state what was inferred.
            Form::Facts if selection.is_whole() && !selection.graphs.is_empty() => {
                selection.facts(exchange).infer(false)
            }
            Form::Facts => selection
                .facts(exchange)
                .infer(exchange.parameters.switch("infer")?.filter(|on| !on)),
            Form::Size => selection.count(exchange),
            Form::Graphs => selection.named_graphs(exchange),
        })
    }

    /// A broad selection of stated facts is a download. Inferred facts may be the square of those,
    /// so they stay a query.
    pub async fn admit(
        self,
        exchange: &Exchange<'_>,
        selection: &Selection,
        statement: &Statement,
        at: Position,
    ) -> Result<Admitted, Problem> {
        exchange.ticket.set_query(&statement.sparql);
        if self != Form::Facts || !selection.is_broad() || infers(exchange, statement, at).await? {
            return Ok(Admitted { client: exchange.client()?, permit: None, is_download: false });
        }
        let permit = match Vec::from_iter(&selection.graphs)[..] {
            [graph] => download::permit(exchange, graph.as_ref(), at).await?,
            _ => exchange.permit(Work::Download).await?,
        };
        Ok(Admitted {
            client: exchange.client_within(exchange.caller.limits.transfer_timeout),
            permit: Some(permit),
            is_download: true,
        })
    }

    /// `held` is kept until the response has ended.
    pub async fn respond(
        self,
        exchange: &Exchange<'_>,
        answer: Answer,
        held: impl Send + 'static,
    ) -> Result<Response, Problem> {
        match self {
            Form::Facts => {
                let choose = if is_graph_store(exchange) {
                    negotiate::statements_of_graph
                } else {
                    negotiate::statements
                };
                results::respond_with_facts(exchange, choose(exchange)?, answer, held).await
            }
            Form::Graphs => results::respond(exchange, answer, held).await,
            Form::Size => match answer.all().await?.rows.concat().pop() {
                Some(Some(Term::Literal { lexical, .. })) => Ok(super::text(lexical)),
                _ => Err(Problem::of_code(Code::Internal, "the count of the facts has no value")),
            },
        }
    }
}

async fn infers(
    exchange: &Exchange<'_>,
    statement: &Statement,
    at: Position,
) -> Result<bool, Problem> {
    if statement.options.infer == Some(false) {
        return Ok(false);
    }
    let version = resolve(exchange, at).await?.version;
    Ok(exchange.known.settings(&exchange.client()?, version).await?.inference != Inference::None)
}

/// Deletes the selected facts.
pub async fn delete(
    exchange: &Exchange<'_>,
    select: Select,
    body: Incoming,
) -> Result<Response, Problem> {
    super::check_no_body(exchange, body).await?;
    let selection = select(exchange)?;
    selection.graphs.iter().try_for_each(|graph| exchange.may_write(graph.as_ref()))?;

    // The facts of a predicate are deleted one by one, which may take as long as their upload. An
    // outage shows sooner.
    let mut timeout = exchange.timeout()?;
    if selection.is_broad() && !selection.is_whole() && !exchange.is_hasty() {
        resolve(exchange, Position::Latest).await?;
        timeout = exchange.caller.limits.transfer_timeout;
    }
    sparql::run_update(exchange, sparql::Endpoint::Both, &selection.deletion(exchange), timeout)
        .await
}

/// POST adds the facts of the body, and PUT replaces the selected graphs by them.
pub async fn upload(
    exchange: &Exchange<'_>,
    select: Select,
    body: Incoming,
) -> Result<Response, Problem> {
    let selection = select(exchange)?;
    if is_graph_store(exchange) && exchange.parameters.all("context").next().is_some() {
        return Err(Problem::invalid(
            "the URL of a graph takes no `context`: use `graph` or `default`",
        ));
    }
    if exchange.head.method == Method::PUT && selection.graphs.is_empty() {
        exchange.caller.require(Right::WriteAll)?;
    }
    selection.graphs.iter().try_for_each(|graph| exchange.may_write(graph.as_ref()))?;

    let mut statements = Statements { exchange, selection, body, findings: Findings::default() };
    let written = write(exchange, Change::Facts(Subject::Database, &mut statements)).await?;
    let (version, facts) =
        (written.committed.version, written.committed.record.map(|record| record.facts));
    let report = json!({ "version": version.to_string(), "facts": facts });
    Ok(written.label(match exchange.wants_representation() {
        _ if statements.findings.has_changes() => json(&statements.findings.add_to(report)),
        true => json(&report),
        false => empty(StatusCode::NO_CONTENT),
    }))
}

/// The body of an upload.
struct Statements<'e> {
    exchange: &'e Exchange<'e>,
    selection: Selection,
    body: Incoming,
    findings: Findings,
}

impl Facts for Statements<'_> {
    fn gather<'a>(&'a mut self, draft: &'a mut Draft) -> BoxFuture<'a, Result<Gathered, Problem>> {
        Box::pin(async move {
            let (exchange, selection, body) =
                (self.exchange, &self.selection, std::mem::take(&mut self.body));
            if exchange.head.method == Method::PUT {
                if selection.graphs.is_empty() {
                    draft.transaction.clear_all();
                }
                selection
                    .graphs
                    .iter()
                    .for_each(|graph| draft.transaction.clear_graph(graph.as_ref()));
            }

            let (mut uploaded, mut count) = (Uploaded::default(), 0);
            let mut batches =
                facts::read(exchange, body, Labels::of(exchange)?, selection, &mut uploaded)?;
            while let Some(batch) = batches.try_next().await? {
                if draft.is_repeat {
                    continue;
                }
                for (fact, graphs) in batch {
                    let graph = facts::destination(graphs);
                    exchange.may_write(graph.as_ref())?;
                    draft.transaction.insert(fact, graph).await?;
                    count += 1;
                }
                // While batches wait, nothing else would let this thread serve other requests.
                tokio::task::yield_now().await;
            }
            drop(batches);
            let replaces_all = exchange.head.method == Method::PUT && selection.graphs.is_empty();
            if replaces_all && count == 0 && !draft.is_repeat {
                return Err(Problem::invalid(
                    "the upload has no facts, and would empty the repository: use DELETE for \
                     that. Nothing was changed",
                ));
            }
            self.findings = uploaded.findings.clone();

            let request = request(exchange, selection, &uploaded);
            Ok(Gathered {
                request,
                facts: count,
                prefixes: uploaded.prefixes,
                ..Gathered::default()
            })
        })
    }
}

/// The hash of what an upload asks for.
fn request(exchange: &Exchange<'_>, selection: &Selection, uploaded: &Uploaded) -> u128 {
    let ids = selection
        .graphs
        .iter()
        .map(|graph| graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of).0);
    let given = |name| exchange.parameters.all(name).next().unwrap_or_default().as_bytes();
    fingerprint([
        exchange.head.method.as_str().as_bytes(),
        &fingerprint(ids).to_be_bytes(),
        given("baseURI"),
        given("preserveNodeId"),
        uploaded.content.finalize().as_bytes(),
    ])
}
