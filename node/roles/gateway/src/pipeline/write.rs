//! The one way in which a request writes. Protocols only say what is to change.
//!
//! [`write`] honours or refuses a key and preconditions, checks the caller's rights again before
//! the commit, records the version, keeps the prefixes of an upload, and waits for a backup.

use crate::http::body::Response;
use crate::http::problem::Problem;
use crate::pipeline::archived;
use crate::pipeline::conditional::{Attempted, Committed, Write};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::{self, Record, fingerprint};
use crate::pipeline::precondition::{self, Subject};
use crate::pipeline::read::Session;
use crate::rights::Right;
use crate::routes::Effect;
use beam_client::{BulkTransaction, Statement};
use beam_client_core::Advance;
use beam_wire::{TransactionId, Version, codec};
use futures::future::BoxFuture;
use hyper::header::HeaderValue;
use serde_json::json;
use std::time::Duration;

/// What a request changes.
pub enum Change<'a> {
    /// An update, whose changes are counted if the request prefers that.
    Update(&'a Statement, Duration),
    /// An update whose changes are always counted.
    CountedUpdate(&'a Statement),
    /// Facts in the body, which go to this graph or to any.
    Facts(Subject<'a>, &'a mut dyn Facts),
    /// A call that commits by itself. It can store no receipt, and has no read set for
    /// preconditions.
    Call(BoxFuture<'a, Result<Version, Problem>>),
    /// The commit of an open transaction. Its URL makes it safe to repeat, so a key adds nothing.
    /// Readers may send it, too.
    Commit(BoxFuture<'a, Result<Version, Problem>>),
}

/// The body of a request, as changes of facts.
pub trait Facts: Send {
    /// Reads the whole body into a draft.
    fn gather<'a>(&'a mut self, draft: &'a mut Draft) -> BoxFuture<'a, Result<Gathered, Problem>>;
}

/// A transaction that is not committed yet.
pub struct Draft {
    pub id: TransactionId,
    /// The latest version at its beginning.
    pub version: Version,
    /// An earlier request with the same key is committed. The body is then read only to see that it
    /// is the same.
    pub is_repeat: bool,
    pub transaction: BulkTransaction,
}

/// What a body had.
#[derive(Default)]
pub struct Gathered {
    /// The hash of what the request asks for.
    pub request: u128,
    pub facts: u64,
    /// Whether it makes a new graph.
    pub has_created: bool,
    pub prefixes: Vec<(String, String)>,
    /// The step of a source, without which it must not commit.
    pub advance: Option<Advance>,
}

/// A write that has succeeded.
pub struct CommittedWrite {
    pub committed: Committed,
    session: Session,
    is_archived: bool,
}

impl CommittedWrite {
    /// Names the version, and says how the headers of the request were honoured.
    pub fn label(&self, mut response: Response) -> Response {
        if self.committed.is_repeat {
            response.headers_mut().insert("idempotent-replayed", HeaderValue::from_static("true"));
        }
        if self.is_archived {
            response
                .headers_mut()
                .insert("preference-applied", HeaderValue::from_static("archived"));
        }
        self.session.label(response, self.committed.version)
    }
}

/// Commits a change.
pub async fn write<'a>(
    exchange: &'a Exchange<'a>,
    change: Change<'a>,
) -> Result<CommittedWrite, Problem> {
    let mut write = check(exchange, &change)?;
    archived::check(exchange).await?;

    let mut prefixes = Vec::new();
    let committed = match change {
        Change::Update(statement, timeout) => {
            update(exchange, &mut write, statement, exchange.wants_representation(), timeout)
                .await?
        }
        Change::CountedUpdate(statement) => {
            update(exchange, &mut write, statement, true, exchange.timeout()?).await?
        }
        Change::Facts(_, facts) => {
            Box::pin(upload(exchange, &mut write, facts, &mut prefixes)).await?
        }
        Change::Call(call) | Change::Commit(call) => {
            begin_commit(exchange).await?;
            Committed::at(call.await?)
        }
    };
    exchange.record.written(committed.version);

    if !prefixes.is_empty() {
        Box::pin(keep_prefixes(exchange, prefixes)).await;
    }
    let is_archived = archived::wait(exchange, committed.version).await?;
    Ok(CommittedWrite { committed, session: write.session, is_archived })
}

/// Checks the role and the headers, before anything is read.
fn check<'a>(exchange: &'a Exchange<'a>, change: &Change<'a>) -> Result<Write<'a>, Problem> {
    let is_commit = matches!(change, Change::Commit(_));
    if !is_commit {
        exchange.caller.require(Right::Write)?;
    }
    if exchange.route.effect != Effect::Writes
        || matches!(change, Change::Call(_) | Change::Commit(_))
    {
        precondition::refuse(exchange)?;
        if !is_commit {
            key::refuse(exchange)?;
        }
    }

    let subject = match change {
        Change::Facts(subject, _) => *subject,
        _ => Subject::Database,
    };
    if let Subject::Graph(iri) = subject {
        exchange.may_write(crate::pipeline::download::term(iri).as_ref())?;
    }
    Write::of(exchange, subject)
}

async fn begin_commit(exchange: &Exchange<'_>) -> Result<(), Problem> {
    exchange.confirm_rights().await?;
    exchange.ticket.begin_commit();
    Ok(())
}

async fn update(
    exchange: &Exchange<'_>,
    write: &mut Write<'_>,
    statement: &Statement,
    is_counted: bool,
    timeout: Duration,
) -> Result<Committed, Problem> {
    begin_commit(exchange).await?;
    if write.is_plain() {
        let report = exchange
            .client_within(timeout)
            .update_with_report(statement, write.session.0, is_counted)
            .await?;
        // An update without effect returns the version that it has read.
        let nothing = beam_client::Effect { inserted: 0, deleted: 0, exact: true };
        let effect =
            report.effect.or((is_counted && report.outcome.attempts == 0).then_some(nothing));
        return Ok(Committed {
            effect,
            notice: report.notice,
            ..Committed::at(report.outcome.version)
        });
    }
    let committing = async {
        let (id, observation) = write.begin().await?;
        let record = Record { id, request: request_of(statement), facts: 0, has_created: false };
        write.commit(observation, Attempted::Update(statement), record, timeout).await
    };
    Box::pin(committing).await
}

/// The hash of what an update asks for, however it was encoded.
fn request_of(statement: &Statement) -> u128 {
    let dataset =
        statement.scope.dataset.as_ref().map(|dataset| (&dataset.default, &dataset.named));
    let choices = json!([dataset, statement.options.union_default_graph, statement.options.infer])
        .to_string();
    // Version 0.1.0 has stored receipts with the hash of the first two parts.
    let Statement { bindings, deletes_from_all_graphs, .. } = statement;
    let template_graphs = statement.template_graphs();
    let has_more =
        !bindings.is_empty() || *deletes_from_all_graphs || *template_graphs != Default::default();
    let more =
        has_more.then(|| codec::encode(&(bindings, deletes_from_all_graphs, template_graphs)));
    // The mark of a dialect may differ between attempts, because it depends on the settings.
    let (_, text) = beam_engine::Dialect::of(&statement.sparql);
    fingerprint([text.as_bytes(), choices.as_bytes()].into_iter().chain(more.as_deref()))
}

async fn upload(
    exchange: &Exchange<'_>,
    write: &mut Write<'_>,
    facts: &mut dyn Facts,
    all_prefixes: &mut Vec<(String, String)>,
) -> Result<Committed, Problem> {
    let (id, observation) = write.begin().await?;
    let client = exchange.client()?;
    let transaction = client.bulk_as(id, observation.version);
    let mut draft =
        Draft { id, version: observation.version, is_repeat: observation.is_repeat(), transaction };
    let Gathered { request, facts, has_created, prefixes, advance } =
        facts.gather(&mut draft).await?;
    exchange.record.rows(facts);
    *all_prefixes = prefixes;

    begin_commit(exchange).await?;
    let (record, timeout) =
        (Record { id, request, facts, has_created }, exchange.caller.limits.commit_timeout(facts));
    let Some(advance) = advance else {
        return write
            .commit(observation, Attempted::Upload(&mut draft.transaction), record, timeout)
            .await;
    };
    let has_moved = || {
        Problem::precondition(
            "the source is not at the position `from`. Nothing was changed: /outcome?source=NAME \
             has its position",
        )
    };
    Ok(Committed::at(
        client.commit_advance(draft.transaction, &advance, timeout).await?.ok_or_else(has_moved)?,
    ))
}

/// Prefixes serve all users, so a token that is confined to some graphs adds none. The write
/// succeeds whatever happens here.
pub async fn keep_prefixes(exchange: &Exchange<'_>, prefixes: Vec<(String, String)>) {
    let caller = &exchange.caller;
    if caller.has(Right::WriteAll)
        && let Err(error) =
            exchange.cluster.within(caller.limits.timeout).add_prefixes(prefixes).await
    {
        tracing::warn!("the prefixes of an upload are not kept: {error}");
    }
}
