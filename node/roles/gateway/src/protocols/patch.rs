//! RDF Patch in the body of a request to the graph store. A patch is one transaction, however many
//! blocks it has.
//!
//! The whole body is read before anything goes to the log, because a later row may undo an earlier
//! one. A follower of another system names its source and two positions instead of an idempotency
//! key, and the patch is committed only together with that step.

use crate::access::Caller;
use crate::http::body::{self, Incoming, Response, SizeLimit, empty, json};
use crate::http::encoding::Coding;
use crate::http::problem::Problem;
use crate::pipeline::download::term;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key;
use crate::pipeline::precondition::Subject;
use crate::pipeline::read::is_conditional;
use crate::pipeline::reserve::TemporaryFile;
use crate::pipeline::upload::{self, BATCH_BYTES, Findings, WAITING_MAX};
use crate::pipeline::write::{Change, Draft, Facts, Gathered, write};
use crate::protocols::store::request;
use crate::quota::Work;
use crate::rights::Right;
use crate::routes::parameters;
use beam_client::{Builder, BulkTransaction, FactChange};
use beam_client_core::Advance;
use beam_rdf::read::patch::{Changes, Checks, EXPANSION_MAX, MEDIA_TYPE, PatchReader, Totals};
use beam_rdf::read::{Allowance, Encoding, ReadError, Repairs};
use beam_wire::{Code, Term, Version};
use futures::future::BoxFuture;
use hyper::header::HeaderName;
use hyper::{Method, StatusCode};
use serde_json::json;
use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use tokio::sync::mpsc;

/// The media types of a patch. RDF Delta also knows the second.
const MEDIA_TYPES: [&str; 2] = [MEDIA_TYPE, "text/rdf-patch"];
/// What curl and wget send unless they are told a type. Fuseki takes it for a patch, too.
const FORM: &str = "application/x-www-form-urlencoded";

/// The memory for the rows of one patch, unless its token has less.
const MEMORY_BYTES: u64 = 128 << 20;

const POSITION_BYTES_MAX: usize = 2048;

/// Whether a request to the graph store is a patch by its method or its media type.
pub fn is_sent(exchange: &Exchange<'_>) -> bool {
    let media_type = body::media_type(&exchange.head.headers);
    let has_type =
        media_type.is_some_and(|media_type| MEDIA_TYPES.contains(&media_type.essence_str()));
    exchange.head.method == Method::PATCH || (exchange.head.method == Method::POST && has_type)
}

/// Applies a patch. If the subject is a graph, rows without a graph are for that one, and no row
/// may name another.
pub async fn serve(
    exchange: &Exchange<'_>,
    subject: Subject<'_>,
    body: Incoming,
) -> Result<Response, Problem> {
    exchange.know_only(parameters::PATCH)?;
    let (advance, encoding) = (advance(exchange)?, encoding(exchange)?);
    let mut patch = Patch {
        exchange,
        subject,
        advance,
        encoding,
        body,
        totals: Totals::default(),
        findings: Findings::default(),
    };
    let written = write(exchange, Change::Facts(subject, &mut patch)).await?;
    Ok(written.label(respond(exchange, written.committed.version, &patch)))
}

/// The body of a request.
struct Patch<'e> {
    exchange: &'e Exchange<'e>,
    subject: Subject<'e>,
    advance: Option<Advance>,
    encoding: Option<Encoding>,
    body: Incoming,
    totals: Totals,
    findings: Findings,
}

impl Facts for Patch<'_> {
    fn gather<'a>(&'a mut self, draft: &'a mut Draft) -> BoxFuture<'a, Result<Gathered, Problem>> {
        Box::pin(async move {
            let exchange = self.exchange;
            let _permit = exchange.permit(Work::Upload).await?;
            let only =
                if let Subject::Graph(graph) = self.subject { Some(term(graph)) } else { None };
            let (caller, file) = (exchange.caller.clone(), exchange.temporary_file().into());
            let guard = Arc::new(RowGuard { caller, only, file, refusal: OnceLock::new() });

            let reading = read(
                exchange,
                &guard,
                self.encoding,
                std::mem::take(&mut self.body),
                self.findings.repairs(),
            );
            let (content, mut changes) =
                exchange.receive(exchange.caller.limits.transfer_timeout, reading).await?;
            self.totals = changes.totals();
            let prefixes = Vec::from_iter(std::mem::take(&mut changes.prefixes));
            if !draft.is_repeat {
                add(exchange, changes, &mut draft.transaction).await?;
            }

            let (request, facts) = (request(exchange, content), self.totals.rows());
            Ok(Gathered {
                request,
                facts,
                has_created: false,
                prefixes,
                advance: self.advance.take(),
            })
        })
    }
}

/// Refuses a row before it takes any room.
struct RowGuard {
    caller: Arc<Caller>,
    /// The graph that the URL names.
    only: Option<Option<Term>>,
    file: Mutex<TemporaryFile>,
    refusal: OnceLock<Problem>,
}

impl RowGuard {
    /// `bytes` is the size of all rows with this one.
    fn check(&self, FactChange { graph, .. }: &FactChange, bytes: u64) -> Result<(), Problem> {
        if self.only.as_ref().is_some_and(|only| only != graph) {
            return Err(Problem::invalid(
                "the patch has rows of another graph: name no graph in the URL. Nothing was \
                 changed",
            ));
        }
        self.caller.may_write(graph.as_ref())?;
        // The reader has its own words for a patch that is too large by itself.
        let bytes = bytes.min(self.caller.limits.body_bytes.saturating_mul(EXPANSION_MAX));
        self.file.lock().unwrap_or_else(PoisonError::into_inner).grow_to(bytes)
    }
}

/// The step that the parameters name. All writers of a database share its positions, so a token
/// that is confined to some graphs moves none.
fn advance(exchange: &Exchange<'_>) -> Result<Option<Advance>, Problem> {
    let parameter = |name| exchange.parameters.one(name);
    let (source, from, to) = match (parameter("source")?, parameter("from")?, parameter("to")?) {
        (None, None, None) => return Ok(None),
        (Some(source), from, Some(to)) => (source, from, to),
        _ => {
            return Err(Problem::invalid(
                "a position needs `source` and `to`, and `from` unless it is the first one",
            ));
        }
    };
    exchange.caller.require(Right::WriteAll)?;
    if is_conditional(exchange) || exchange.head.headers.contains_key(key::HEADER) {
        return Err(Problem::invalid(
            "a patch with a `source` takes no Idempotency-Key, If-Match or If-None-Match",
        ));
    }
    if to.len() > POSITION_BYTES_MAX || from == Some(to) {
        return Err(Problem::invalid(format!(
            "`to` must differ from `from`, and have at most {POSITION_BYTES_MAX} bytes"
        )));
    }
    Ok(Some(Advance {
        source: source.to_owned(),
        from: from.map(str::to_owned),
        to: to.to_owned(),
    }))
}

/// Checks what the headers say of the body.
fn encoding(exchange: &Exchange<'_>) -> Result<Option<Encoding>, Problem> {
    // The reader recognizes the coding by itself.
    Coding::of_request(&exchange.head.headers)?;
    let media_type = body::media_type(&exchange.head.headers);
    let essence = media_type.as_ref().map_or(FORM, |media_type| media_type.essence_str());
    if essence != FORM && !MEDIA_TYPES.contains(&essence) {
        let problem =
            Problem::media_type(format!("the Content-Type of a patch must be {MEDIA_TYPE}"));
        return Err(problem.with(HeaderName::from_static("accept-patch"), MEDIA_TYPE));
    }
    upload::encoding(media_type.as_ref())
}

/// Stops a reader's thread, which would go on after the request has timed out or its client has
/// left.
struct Reading(Allowance);

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// The hash of the body, and its rows.
async fn read(
    exchange: &Exchange<'_>,
    guard: &Arc<RowGuard>,
    encoding: Option<Encoding>,
    body: Incoming,
    repairs: Repairs,
) -> Result<(blake3::Hash, Changes), Problem> {
    let (limit, allowance) = upload::limits(exchange);
    let limit = SizeLimit { advice: "split it, or use `beam patch` with a certificate", ..limit };
    let (receiving, input) = upload::pipe(exchange, body::chunks(body, limit)?);
    let reading = Reading(allowance.clone());

    let (graph, own_guard) = (guard.only.clone().flatten(), guard.clone());
    let check = move |change: &FactChange, bytes| {
        own_guard
            .check(change, bytes)
            .map_err(|problem| io::Error::other(own_guard.refusal.get_or_init(|| problem).clone()))
    };
    let memory_bytes = exchange.upload_bytes().unwrap_or(MEMORY_BYTES).min(MEMORY_BYTES);
    let checks = Checks {
        graph: Some(check_graph),
        skip: None,
        odd_terms: upload::odd_terms(exchange)?,
        literals: upload::literals(exchange)?,
        repairs,
    };
    let parse = move || {
        let mut changes = Changes::new(memory_bytes as usize).guarded_by(Box::new(check));
        let reader = PatchReader::of_body(input, "body", encoding, allowance)?;
        reader.with_graph(graph).with_checks(checks).read_all(&mut changes)?;
        Ok(changes)
    };
    let problem =
        |error| guard.refusal.get().cloned().unwrap_or_else(|| explain(error, limit, &reading.0));
    let parsing = async { exchange.env().blocking(parse).await.map_err(problem) };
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
        let detail = format!(
            "a line exceeds the {} bytes that the memory limit allows",
            allowance.held_bytes_max()
        );
        return Problem::of_code(Code::TooLarge, detail);
    }
    if allowance.is_exceeded() {
        return Problem::of_code(Code::TooLarge, format!("{error}. Nothing was changed"));
    }
    // A problem document has a line only together with a column.
    ReadError { column: error.line.map(|_| 1), ..error }.into()
}

/// Adds the net changes to the transaction.
async fn add(
    exchange: &Exchange<'_>,
    changes: Changes,
    transaction: &mut BulkTransaction,
) -> Result<(), Problem> {
    let (output, mut batches) = mpsc::channel(WAITING_MAX);
    let selecting = async {
        let selected = exchange.env().blocking(move || send_net(changes, &output)).await;
        selected.map_err(|error| {
            Problem::of_code(Code::Internal, format!("{error}. Nothing was changed"))
        })
    };

    let adding = async {
        while let Some(batch) = batches.recv().await {
            for FactChange { inserted, fact, graph } in batch {
                exchange.record.graph(graph.as_ref());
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
            bytes +=
                size_of::<FactChange>() + Builder::bytes_of(&change.fact, change.graph.as_ref());
            batch.push(change);
        }
        // Without a receiver, the request has ended.
        if batch.is_empty() || output.blocking_send(batch).is_err() {
            return Ok(());
        }
    }
}

fn respond(
    exchange: &Exchange<'_>,
    version: Version,
    Patch { totals, findings, .. }: &Patch<'_>,
) -> Response {
    let report = json!({
        "version": version.to_string(),
        "inserts": totals.inserts,
        "deletes": totals.deletes,
    });
    match exchange.wants_representation() {
        _ if findings.has_changes() => json(&findings.add_to(report)),
        true => json(&report),
        false => empty(StatusCode::NO_CONTENT),
    }
}
