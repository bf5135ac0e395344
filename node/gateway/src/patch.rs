//! RDF Patch in the body of a request to the graph store. A patch is one transaction, however many blocks it has.
//!
//! The whole body is read before anything goes to the log, because a later row may undo an earlier one. A follower of another system
//! names its source and two positions instead of an idempotency key, and the patch is committed only together with that step.

use super::archived;
use super::body::{self, Incoming, Response, SizeLimit, empty, json};
use super::encoding::Coding;
use super::exchange::Exchange;
use super::key::Record;
use super::precondition::Subject;
use super::problem::Problem;
use super::rights::Right;
use super::share::Work;
use super::store::{keep_prefixes, request, term};
use super::upload::{self, BATCH_BYTES, WAITING_MAX};
use super::write::{Change, Write};
use beam_client::{Advance, Builder, BulkTransaction, FactChange};
use beam_rdf::read::patch::{Changes, Checks, MEDIA_TYPE, PatchReader, Totals};
use beam_rdf::read::{Allowance, Encoding, ReadError};
use beam_wire::{Code, Version};
use hyper::header::HeaderName;
use hyper::{Method, StatusCode};
use serde_json::json;
use std::io;
use tokio::sync::mpsc;

/// The media types of a patch. RDF Delta also knows the second.
const MEDIA_TYPES: [&str; 2] = [MEDIA_TYPE, "text/rdf-patch"];
/// What curl and wget send unless they are told a type. Fuseki takes it for a patch, too.
const FORM: &str = "application/x-www-form-urlencoded";

/// The memory for the rows of one patch, unless its token has less.
const MEMORY_BYTES: u64 = 128 << 20;

/// With a misspelt `source` or `graph`, a patch would be applied twice, or to another graph.
const PARAMETERS: [&str; 7] = ["graph", "default", "dataset", "timeout", "source", "from", "to"];
const POSITION_BYTES_MAX: usize = 2048;

/// Whether a request to the graph store is a patch by its method or its media type.
pub fn is_sent(exchange: &Exchange<'_>) -> bool {
    let media_type = body::media_type(&exchange.head.headers);
    let has_type = media_type.is_some_and(|media_type| MEDIA_TYPES.contains(&media_type.essence_str()));
    exchange.head.method == Method::PATCH || (exchange.head.method == Method::POST && has_type)
}

/// Applies a patch. If the subject is a graph, rows without a graph are for that one, and no row may name another.
pub async fn serve(exchange: &Exchange<'_>, subject: Subject<'_>, body: Incoming) -> Result<Response, Problem> {
    let mut write = Write::of(exchange, subject)?;
    if let Subject::Graph(graph) = subject {
        exchange.caller.may_write(term(graph).as_ref())?;
    }
    exchange.parameters.only(&PARAMETERS)?;
    let advance = advance(exchange, &write)?;
    let encoding = encoding(exchange)?;
    archived::check(exchange).await?;
    let (id, look) = write.begin().await?;

    let client = exchange.client()?;
    let mut transaction = client.bulk_as(id, look.version);
    let permit = exchange.permit(Work::Upload).await?;
    let reading = read(exchange, subject, encoding, body);
    let (content, mut changes) = exchange.receive(exchange.caller.limits.transfer_timeout, reading).await?;
    let totals = changes.totals();
    let prefixes = Vec::from_iter(std::mem::take(&mut changes.prefixes));
    // The body of a repeat is read only to see that it is the same.
    if !look.is_repeat() {
        add(exchange, subject, changes, &mut transaction).await?;
    }
    drop(permit);

    exchange.record.rows(totals.rows());
    let timeout = exchange.caller.limits.commit_timeout(totals.rows());
    let (version, response) = match advance {
        Some(advance) => {
            let version = client.commit_advance(transaction, &advance, timeout).await?.ok_or_else(has_moved)?;
            (version, write.session.label(respond(exchange, version, totals), version))
        }
        None => {
            let record = Record { id, request: request(exchange, content), facts: totals.rows(), has_created: false };
            let written = write.commit(look, Change::Upload(&mut transaction), record, timeout).await?;
            (written.version, written.label(write.session, respond(exchange, written.version, totals)))
        }
    };
    keep_prefixes(exchange, prefixes).await;
    archived::wait(exchange, version, response).await
}

/// Answers `/outcome?source=NAME`: how far the patches of a source are applied.
pub async fn position(exchange: &Exchange<'_>, source: &str) -> Result<Response, Problem> {
    exchange.caller.require(Right::WriteAll)?;
    let (version, position) = exchange.client()?.source_position(source).await?;
    Ok(json(&json!({ "position": position, "version": version.to_string() })))
}

/// The step that the parameters name. All writers of a database share its positions, so a token that is confined to some graphs
/// moves none.
fn advance(exchange: &Exchange<'_>, write: &Write<'_>) -> Result<Option<Advance>, Problem> {
    let parameter = |name| exchange.parameters.one(name);
    let (source, from, to) = match (parameter("source")?, parameter("from")?, parameter("to")?) {
        (None, None, None) => return Ok(None),
        (Some(source), from, Some(to)) => (source, from, to),
        _ => return Err(Problem::invalid("a position needs `source` and `to`, and `from` unless it is the first one")),
    };
    exchange.caller.require(Right::WriteAll)?;
    if !write.is_plain() {
        return Err(Problem::invalid("a patch with a `source` takes no Idempotency-Key, If-Match or If-None-Match"));
    }
    if to.len() > POSITION_BYTES_MAX || from == Some(to) {
        return Err(Problem::invalid(format!(
            "`to` must differ from `from`, and have at most {POSITION_BYTES_MAX} bytes"
        )));
    }
    Ok(Some(Advance { source: source.to_owned(), from: from.map(str::to_owned), to: to.to_owned() }))
}

fn has_moved() -> Problem {
    Problem::precondition(
        "the source is not at the position `from`. Nothing was changed: /outcome?source=NAME has its position",
    )
}

/// Checks what the headers say of the body.
fn encoding(exchange: &Exchange<'_>) -> Result<Option<Encoding>, Problem> {
    // The reader recognizes the coding by itself.
    Coding::of_request(&exchange.head.headers)?;
    let media_type = body::media_type(&exchange.head.headers);
    let essence = media_type.as_ref().map_or(FORM, |media_type| media_type.essence_str());
    if essence != FORM && !MEDIA_TYPES.contains(&essence) {
        let problem = Problem::media_type(format!("the Content-Type of a patch must be {MEDIA_TYPE}"));
        return Err(problem.with(HeaderName::from_static("accept-patch"), MEDIA_TYPE));
    }
    upload::encoding(media_type.as_ref())
}

/// Stops a reader's thread, which would go on after the request has timed out or its client has left.
struct Reading(Allowance);

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// The hash of the body, and its rows.
async fn read(
    exchange: &Exchange<'_>,
    subject: Subject<'_>,
    encoding: Option<Encoding>,
    body: Incoming,
) -> Result<(blake3::Hash, Changes), Problem> {
    let (limit, allowance) = upload::limits(exchange);
    let limit = SizeLimit { advice: "split it, or use `beam patch` with a certificate", ..limit };
    let (receiving, input) = upload::pipe(exchange, body::chunks(body, limit)?);
    let reading = Reading(allowance.clone());

    let graph = if let Subject::Graph(graph) = subject { term(graph) } else { None };
    let memory_bytes = exchange.upload_bytes().unwrap_or(MEMORY_BYTES).min(MEMORY_BYTES);
    let parse = move || {
        let mut changes = Changes::new(memory_bytes as usize);
        let reader = PatchReader::of_body(input, "body", encoding, allowance)?;
        reader.with_graph(graph).with_checks(Checks { graph: Some(check_graph), skip: None }).read_all(&mut changes)?;
        Ok(changes)
    };
    let parsing = async { exchange.env().blocking(parse).await.map_err(|error| explain(error, limit, &reading.0)) };
    futures::try_join!(receiving, parsing)
}

fn check_graph(iri: &str) -> Result<(), String> {
    beam_engine::check_written_graph(iri).map_err(|error| error.to_string())
}

fn explain(error: ReadError, limit: SizeLimit, allowance: &Allowance) -> Problem {
    if let Err(problem) = limit.check(allowance.used()) {
        return problem;
    }
    if allowance.holds_too_much() {
        let detail = format!("a line exceeds the {} bytes that the memory limit allows", allowance.held_bytes_max());
        return Problem::of_code(Code::TooLarge, detail);
    }
    if allowance.is_exceeded() {
        return Problem::of_code(Code::TooLarge, format!("{error}. Nothing was changed"));
    }
    // A problem document has a line only together with a column.
    ReadError { column: error.line.map(|_| 1), ..error }.into()
}

/// Adds the net changes to the transaction, if the caller may make all of them.
async fn add(
    exchange: &Exchange<'_>,
    subject: Subject<'_>,
    changes: Changes,
    transaction: &mut BulkTransaction,
) -> Result<(), Problem> {
    let (output, mut batches) = mpsc::channel(WAITING_MAX);
    let selecting = async {
        let selected = exchange.env().blocking(move || send_net(changes, &output)).await;
        selected.map_err(|error| Problem::of_code(Code::Internal, format!("{error}. Nothing was changed")))
    };

    let only = if let Subject::Graph(graph) = subject { Some(term(graph)) } else { None };
    let adding = async {
        while let Some(batch) = batches.recv().await {
            for FactChange { inserted, fact, graph } in batch {
                if only.as_ref().is_some_and(|only| *only != graph) {
                    let detail = "the patch has rows of another graph: name no graph in the URL. Nothing was changed";
                    return Err(Problem::invalid(detail));
                }
                exchange.caller.may_write(graph.as_ref())?;
                if inserted {
                    transaction.insert(fact, graph).await?;
                } else {
                    transaction.delete(fact, graph).await?;
                }
            }
            // While batches wait, nothing else would let this thread serve other requests.
            tokio::task::yield_now().await;
        }
        Ok(())
    };
    futures::try_join!(selecting, adding).map(drop)
}

fn send_net(changes: Changes, output: &mpsc::Sender<Vec<FactChange>>) -> io::Result<()> {
    let mut net = changes.net()?;
    loop {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(change) = net.next().transpose()?
        {
            bytes += size_of::<FactChange>() + Builder::bytes_of(&change.fact, change.graph.as_ref());
            batch.push(change);
        }
        // Without a receiver, the request has ended.
        if batch.is_empty() || output.blocking_send(batch).is_err() {
            return Ok(());
        }
    }
}

fn respond(exchange: &Exchange<'_>, version: Version, totals: Totals) -> Response {
    if !exchange.wants_representation() {
        return empty(StatusCode::NO_CONTENT);
    }
    json(&json!({ "version": version.to_string(), "inserts": totals.inserts, "deletes": totals.deletes }))
}
