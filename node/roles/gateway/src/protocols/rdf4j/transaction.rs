//! Transactions over several requests. An api node holds each of them, so any gateway serves any of
//! their requests.
//!
//! The URL of a transaction has its key, and a mark of the caller and the database. The api node
//! checks the caller, too. The mark only lets a gateway tell the creator of an ended transaction
//! from others: Java's client fails unless its rollback succeeds after an error has ended the
//! transaction.

use super::facts::{self, Labels};
use super::operation;
use super::path::repository_url;
use super::selection::Selection;
use super::statements::Form;
use crate::access::Caller;
use crate::http::body::{Incoming, Response, empty, json};
use crate::http::problem::{Malformed, Problem};
use crate::http::results;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::fingerprint;
use crate::pipeline::read::{Session, resolve};
use crate::pipeline::upload::Uploaded;
use crate::pipeline::write::{Change, keep_prefixes, write};
use crate::protocols::{sparql, tags};
use crate::rights::Right;
use crate::routes::{Address, Effect};
use beam_client::{Client, ClientError, Edit, Graphs, Isolation, OpenTransaction, TransactionKey};
use beam_engine::Request;
use beam_wire::message::open::Opened;
use beam_wire::{Code, DatabaseName, Position, Term, TransactionId};
use futures::StreamExt;
use hyper::header::LOCATION;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use serde_json::json;

/// In the body of a delete, this IRI matches any term.
const WILDCARD: &str = "http://www.openrdf.org/schema/sesame#wildcard";

/// What a request does with a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Query,
    Get,
    Size,
    Add,
    Delete,
    Update,
    Ping,
    Prepare,
    Commit,
    Rollback,
}

impl Action {
    /// Returns the action of a request, or none unless the URL has exactly one known `action`. A
    /// DELETE without any is a rollback.
    fn of(head: &Parts) -> Option<Action> {
        let parameters =
            url::form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
        let names = Vec::from_iter(parameters.filter(|(name, _)| name == "action").take(2));
        let name = match &names[..] {
            [] if head.method == Method::DELETE => return Some(Action::Rollback),
            [(_, name)] => name.to_ascii_uppercase(),
            _ => return None,
        };
        Some(match name.as_str() {
            "ROLLBACK" => Action::Rollback,
            _ if head.method == Method::DELETE => return None,
            "QUERY" => Action::Query,
            "GET" => Action::Get,
            "SIZE" => Action::Size,
            "ADD" => Action::Add,
            "DELETE" => Action::Delete,
            "UPDATE" => Action::Update,
            "PING" => Action::Ping,
            "PREPARE" => Action::Prepare,
            "COMMIT" => Action::Commit,
            _ => return None,
        })
    }
}

/// Whether a request only reads a transaction, or keeps it open.
pub fn only_reads(head: &Parts) -> bool {
    matches!(
        Action::of(head),
        Some(Action::Query | Action::Get | Action::Size | Action::Ping | Action::Prepare)
    )
}

pub fn commits(head: &Parts) -> bool {
    Action::of(head) == Some(Action::Commit)
}

pub fn rolls_back(head: &Parts) -> bool {
    Action::of(head) == Some(Action::Rollback)
}

/// The level that a request names, in any of the ways of RDF4J's releases. An unknown level is met
/// by the strongest one.
fn isolation(exchange: &Exchange<'_>) -> Option<Isolation> {
    let names = [
        "isolation-level",
        "transaction-setting__org.eclipse.rdf4j.common.transaction.IsolationLevel",
        "transaction-setting__org.eclipse.rdf4j.IsolationLevel",
    ];
    let level = |value: &str| match value
        .rsplit(['#', '/'])
        .next()
        .unwrap_or_default()
        .to_ascii_uppercase()
        .as_str()
    {
        "NONE" | "READ_UNCOMMITTED" | "READ_COMMITTED" | "SNAPSHOT_READ" => {
            Isolation::ReadCommitted
        }
        "SNAPSHOT" => Isolation::Snapshot,
        _ => Isolation::Serializable,
    };
    let given = names
        .into_iter()
        .flat_map(|name| exchange.parameters.all(name))
        .filter(|value| !value.is_empty());
    given.map(level).min()
}

/// Begins a transaction.
pub async fn begin(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    operation::read_parameters(exchange, body).await?;
    if let Some(seen) = Session::of(exchange)?.0 {
        resolve(exchange, Position::AtLeast(seen)).await?;
    }
    let client = exchange.client()?;
    let begun = match isolation(exchange) {
        Some(isolation) => client.begin_at(isolation).await,
        None => client.begin().await,
    };
    let transaction = begun.map_err(|error| match error {
        ClientError::Refused { error, .. }
            if error.code == Code::Overloaded && !error.is_retryable() =>
        {
            Problem::too_many(error.message)
        }
        error => error.into(),
    })?;

    let key = transaction.key();
    exchange.record.transaction(id_of(exchange, key));
    let mark = mark(key, &exchange.caller, exchange.database);
    let url = format!("{}/transactions/{key}.{mark}", repository_url(exchange, exchange.database));
    let mut response = empty(StatusCode::CREATED);
    response
        .headers_mut()
        .insert(LOCATION, url.try_into().expect("the gateway's URL and a key are ASCII"));
    Ok(response)
}

/// Answers a request to the URL of a transaction. If it is a write that fails, its [`WriteStep`]
/// ends the transaction.
pub async fn serve(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let Some(key) = own_key(exchange.path(), &exchange.caller, exchange.database) else {
        let detail = format!(
            "{} has no such transaction in `{}`: begin a new one",
            exchange.caller, exchange.database
        );
        return Err(Problem::of_code(Code::NoTransaction, detail));
    };
    exchange.record.transaction(id_of(exchange, &key));
    let (Some(action), Ok(_)) = (Action::of(&exchange.head), exchange.parameters.one("action"))
    else {
        return Err(Problem::invalid(
            "the URL must have one `action`: QUERY, GET, SIZE, ADD, DELETE, UPDATE, PING, PREPARE \
             or COMMIT. A rollback is a DELETE without an action",
        ));
    };
    check_names_no_version(exchange)?;

    match action {
        Action::Query => Box::pin(query(exchange, key, body)).await,
        Action::Get => Box::pin(read(exchange, key, Form::Facts)).await,
        Action::Size => Box::pin(read(exchange, key, Form::Size)).await,
        Action::Add | Action::Delete => Box::pin(edit(exchange, key, action, body)).await,
        Action::Update => Box::pin(update(exchange, key, body)).await,
        Action::Ping => {
            Ok(super::text(resume(exchange, key)?.keep_alive().await?.as_millis().to_string()))
        }
        Action::Prepare => Box::pin(prepare(exchange, key)).await,
        Action::Commit => Box::pin(commit(exchange, key)).await,
        Action::Rollback => Box::pin(rollback(exchange, key)).await,
    }
}

/// A form in the body may have parameters, too.
fn check_names_no_version(exchange: &Exchange<'_>) -> Result<(), Problem> {
    let has = |name| exchange.parameters.all(name).next().is_some();
    let names_version =
        has("at") || has("max-age") || exchange.head.headers.contains_key("beam-at");
    if names_version {
        return Err(Problem::invalid(
            "a transaction reads its own version: send no `at` and no `max-age`",
        ));
    }
    Ok(())
}

async fn query(
    exchange: &mut Exchange<'_>,
    key: TransactionKey,
    body: Incoming,
) -> Result<Response, Problem> {
    let _long_text = operation::read_parameters(exchange, body).await?;
    check_names_no_version(exchange)?;
    let exchange = &*exchange;
    let session = Session::of(exchange)?;
    let text = operation::text(exchange, Request::Query)?;
    exchange.ticket.set_query(text);
    let statement =
        tags::complete(exchange, operation::statement(exchange, Request::Query, text).await?)
            .await?;
    let answer = match resume(exchange, key)?.query_statement(&statement).await {
        Ok(answer) => answer,
        Err(error) => {
            return Err(sparql::explain(exchange, Request::Query, &statement.sparql, error)
                .await
                .about(Malformed::Query));
        }
    };
    let version = answer.version();
    Ok(session.label(results::respond(exchange, answer, ()).await?, version))
}

async fn read(
    exchange: &Exchange<'_>,
    key: TransactionKey,
    form: Form,
) -> Result<Response, Problem> {
    let session = Session::of(exchange)?;
    let selection = Selection::of_parameters(exchange)?;
    let statement = form.statement(exchange, &selection)?;

    let admitted = form.admit(exchange, &selection, &statement, Position::Recent).await?;
    let transaction = admitted.client.resume_transaction(key);
    let answer = admitted.begin(exchange, transaction.query_statement(&statement)).await?;
    let version = answer.version();
    Ok(session.label(form.respond(exchange, answer, admitted.permit).await?, version))
}

/// Adds or deletes the facts of the body.
async fn edit(
    exchange: &Exchange<'_>,
    key: TransactionKey,
    action: Action,
    body: Incoming,
) -> Result<Response, Problem> {
    exchange.caller.require(Right::Write)?;
    // A misspelt `context` would make a delete reach all graphs.
    if action == Action::Delete {
        exchange.know_only(&[&["action", "context", "baseURI", "preserveNodeId", "rdf-star"]])?;
    }
    let selection = Selection::of_parameters(exchange)?;
    let labels = if action == Action::Delete { Labels::Deleted } else { Labels::of(exchange)? };
    let mut uploaded = Uploaded::default();
    let batches = facts::read(exchange, body, labels, &selection, &mut uploaded)?;

    let edits = batches.map(move |batch| edits_of(exchange, action, batch?)).boxed();
    let transaction =
        exchange.client_within(exchange.caller.limits.transfer_timeout).resume_transaction(key);
    transaction.edit(&exchange.caller.scope(), edits).await?;
    exchange.record.rows(uploaded.facts);
    if action == Action::Add && !uploaded.prefixes.is_empty() {
        keep_prefixes(exchange, std::mem::take(&mut uploaded.prefixes)).await;
    }
    let is_reported = exchange.wants_representation() || uploaded.findings.has_changes();
    let report =
        serde_json::json!({ "facts": uploaded.facts, "ignored_keys": uploaded.ignored_keys });
    Ok(if is_reported {
        crate::http::body::json(&uploaded.findings.add_to(report))
    } else {
        empty(StatusCode::OK)
    })
}

/// The edits for the facts of an ADD or a DELETE, if the caller may write the graphs that they
/// name.
fn edits_of(
    exchange: &Exchange<'_>,
    action: Action,
    batch: facts::Batch,
) -> Result<Vec<Edit>, Problem> {
    let is_wildcard = |term: &Term| matches!(term, Term::Iri(iri) if iri == WILDCARD);
    let edit = |(fact, graphs): ([Term; 3], Graphs)| {
        let graph = facts::destination(graphs.clone());
        let is_everywhere = action == Action::Delete && graphs == Graphs::All;
        if is_everywhere {
            exchange.record.all_graphs();
        } else {
            exchange.may_write(graph.as_ref())?;
        }
        Ok(if action == Action::Add {
            Edit::Insert(fact, graph)
        } else if is_everywhere || fact.iter().any(is_wildcard) {
            Edit::DeleteMatching {
                pattern: fact.map(|term| (!is_wildcard(&term)).then_some(term)),
                graphs,
            }
        } else {
            Edit::Delete(fact, graph)
        })
    };
    batch.into_iter().map(edit).collect()
}

async fn update(
    exchange: &mut Exchange<'_>,
    key: TransactionKey,
    body: Incoming,
) -> Result<Response, Problem> {
    exchange.caller.require(Right::Write)?;
    let _long_text = operation::read_parameters(exchange, body).await?;
    check_names_no_version(exchange)?;
    let text = operation::text(exchange, Request::Update)?;
    let statement = operation::statement(exchange, Request::Update, text).await?;
    match resume(exchange, key)?.update_statement(&statement).await {
        Ok(notice) => {
            Ok(crate::http::notice::with_notice(empty(StatusCode::NO_CONTENT), notice.as_ref()))
        }
        Err(error) => Err(sparql::explain(exchange, Request::Update, &statement.sparql, error)
            .await
            .about(Malformed::Query)),
    }
}

/// Checks the shapes. Nothing is locked, so only the commit can find a conflict.
async fn prepare(exchange: &Exchange<'_>, key: TransactionKey) -> Result<Response, Problem> {
    let transaction = resume(exchange, key)?;
    match exchange.caller.has(Right::Write) {
        true => transaction.prepare(&exchange.caller.scope()).await?,
        false => drop(transaction.keep_alive().await?),
    }
    Ok(empty(StatusCode::OK))
}

/// The URL alone makes a commit safe to repeat, so it stores no receipt of an idempotency key.
async fn commit(exchange: &Exchange<'_>, key: TransactionKey) -> Result<Response, Problem> {
    let committing = async {
        let (may_write, options) =
            (exchange.caller.has(Right::Write), exchange.caller.commit_options());
        resume(exchange, key)?
            .commit_with_rights(may_write, options)
            .await
            .map_err(failure_of_commit)
    };
    let written = write(exchange, Change::Commit(Box::pin(committing))).await?;
    Ok(written.label(match exchange.wants_representation() {
        true => json(&json!({ "version": written.committed.version.to_string() })),
        false => empty(StatusCode::OK),
    }))
}

fn failure_of_commit(error: ClientError) -> Problem {
    match error {
        ClientError::OutcomeUnknown { .. } => {
            let detail = "the transaction may be committed. Send the same COMMIT again, to any \
                          gateway: it is applied at most once";
            Problem::of_code(Code::OutcomeUnknown, detail)
        }
        // RDF4J's programs know a conflict by these words.
        error if error.code() == Some(Code::Conflict) => {
            Problem::from(error).adding("Observed State has Changed")
        }
        error => error.into(),
    }
}

/// Succeeds for a transaction that has ended already, unless it is committed.
async fn rollback(exchange: &Exchange<'_>, key: TransactionKey) -> Result<Response, Problem> {
    match resume(exchange, key.clone())?.rollback().await {
        Err(error) if error.code() == Some(Code::NoTransaction) => {}
        outcome => return Ok(outcome.map(|()| empty(StatusCode::NO_CONTENT))?),
    }
    let id = id_of(exchange, &key);
    let too_late = |detail: String| Err(Problem::of_code(Code::NoTransaction, detail));
    match exchange.client()?.committed(id).await {
        Ok((_, None)) => Ok(empty(StatusCode::NO_CONTENT)),
        Ok((_, Some(version))) => {
            too_late(format!("the transaction was committed at version {version}"))
        }
        Err(ClientError::OutcomeUnknown { .. }) => {
            too_late("the transaction has ended long ago".to_owned())
        }
        Err(error) => Err(error.into()),
    }
}

fn id_of(exchange: &Exchange<'_>, key: &TransactionKey) -> TransactionId {
    Opened { key: key.clone(), user: exchange.caller.token.clone() }.id(exchange.database)
}

fn resume(exchange: &Exchange<'_>, key: TransactionKey) -> Result<OpenTransaction, Problem> {
    Ok(exchange.client()?.resume_transaction(key))
}

/// The key in a path below a repository, if the transaction was begun for this caller and this
/// database.
fn own_key(path: &str, caller: &Caller, database: &DatabaseName) -> Option<TransactionKey> {
    let (key, given) =
        path.strip_prefix("/transactions/")?.trim_end_matches('/').rsplit_once('.')?;
    key.parse().ok().filter(|key| mark(key, caller, database) == given)
}

fn mark(key: &TransactionKey, caller: &Caller, database: &DatabaseName) -> String {
    format!(
        "{:016x}",
        fingerprint([&key.to_string(), &caller.identity(), database.as_str()]) as u64
    )
}

/// Rolls a transaction back unless a request that may write to it succeeds, so that no later COMMIT
/// commits a part of what its client has sent. It covers the errors that no api node sees, and a
/// client that leaves.
pub struct WriteStep(Option<(Client, TransactionKey)>);

impl WriteStep {
    /// The guard does nothing unless the request writes to a transaction.
    pub fn of(cluster: &Client, to: &Address, head: &Parts, caller: &Caller) -> WriteStep {
        let (Effect::WritesInTransaction, Some(Ok(database)), false) =
            (to.route.effect, &to.database, head.method.is_safe())
        else {
            return WriteStep(None);
        };
        let key = own_key(&head.uri.path()[to.prefix_bytes..], caller, database);
        let client =
            caller.client(cluster.database(database.as_str()).within(caller.limits.timeout));
        WriteStep(key.map(|key| (client, key)))
    }

    /// Takes the outcome of the request. After an error, it returns once the transaction is rolled
    /// back.
    pub async fn finish(mut self, served: Result<Response, Problem>) -> Result<Response, Problem> {
        let (Err(problem), Some((client, key))) = (&served, self.0.clone()) else {
            self.0 = None;
            return served;
        };
        let rolled_back = Box::pin(roll_back(client, key)).await;
        self.0 = None;
        Err(match rolled_back {
            Ok(()) if problem.is(Code::NoTransaction) => problem.clone(),
            Ok(()) => problem.clone().adding("The transaction is rolled back"),
            Err(error) => problem.clone().adding(&format!(
                "Do not commit the transaction: its rollback has failed ({error})"
            )),
        })
    }
}

impl Drop for WriteStep {
    fn drop(&mut self) {
        let Some((client, key)) = self.0.take() else { return };
        let env = client.env().clone();
        let rolling_back = async move {
            if let Err(error) = roll_back(client, key).await {
                tracing::warn!(
                    "a transaction whose client has left during a write is not rolled back: \
                     {error}"
                );
            }
        };
        env.tasks().serve("http.rollback", rolling_back).detach();
    }
}

/// Succeeds if the transaction has ended already.
async fn roll_back(client: Client, key: TransactionKey) -> Result<(), ClientError> {
    match client.resume_transaction(key).rollback().await {
        Err(error) if error.code() == Some(Code::NoTransaction) => Ok(()),
        outcome => outcome,
    }
}
