//! Turns the request of a peer of version 0.1.0 into today's.

use super::{Translated, variants};
use crate::CallError;
use crate::message::Kind;
use crate::message::api::{
    ApiQuery, ApiRead, ApiTransact, ApiUpdate, ApiUpdateCounted, ApiWatch, CountedOutcome,
};
use crate::message::backup::{ApiBackups, Backups, LogBackupNote, LogBackups};
use crate::message::contain::{QueryText, ViewPieceOf};
use crate::message::fragment::{FragmentOptions, FragmentRows, ViewFragment, ViewLanguages};
use crate::message::history::ApiTransactFor;
use crate::message::log::{LogAppendMarked, LogFollow, Place};
use crate::message::options::{
    ApiExplainWith, ApiQueryWith, ApiUpdateWith, Purpose, RequestOptions, ViewQueryWith,
    ViewTraverseWith,
};
use crate::message::ownership::{
    ApiBackupDetails, DetailedBackups, LogBackupDetails, LogBackupUpdate, WriterActivity,
};
use crate::message::query::{ApiExplain, ViewPiece, ViewQuery, ViewTraverse};
use crate::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, FragmentReply, FragmentRequest, QueryBody, QueryOptions,
    TermsOptions, TermsRequest, TransactOptions, TransactRequest, TraverseOptions, TraverseRequest,
    UpdateOptions, ViewEvaluate, WatchRequest,
};
use crate::message::scope::{ApiQueryScoped, ApiUpdateScoped, Scope};
use crate::message::tagged::decode_request;
use crate::message::view::ViewTerms;
use xxhash_rust::xxh3::xxh3_64;

/// The memory limit of a fragment that names none.
const FRAGMENT_MEMORY_BYTES: u64 = 512 << 20;
/// So much of a fragment is shown in place of its query.
const BEGINNING_CHARS: usize = 200;

/// The call that has replaced one of this kind; none if the kind is still in use.
pub(crate) fn to_current(kind: Kind, bytes: &[u8]) -> Result<Option<Translated>, CallError> {
    Ok(Some(match kind {
        Kind::ApiQuery => Translated::to(query(scoped(decode_request(bytes)?, Scope::default()))),
        Kind::ApiRead => {
            let ApiRead { sparql, base_iri, position } = decode_request(bytes)?;
            let request = scoped(ApiQuery { sparql, base_iri, position }, Scope::default());
            Translated::to(query(ApiQueryWith { in_transaction: true, ..request }))
        }
        Kind::ApiQueryScoped => {
            let request: ApiQueryScoped = decode_request(bytes)?;
            Translated::to(query(scoped(request.query, request.scope)))
        }
        Kind::ApiQueryWith => Translated::to(query(decode_request(bytes)?)),
        Kind::ApiExplain => {
            let ApiExplain { query, analyze } = decode_request(bytes)?;
            plan(ApiExplainWith { query: scoped(query, Scope::default()), analyze })
        }
        Kind::ApiExplainWith => plan(decode_request(bytes)?),

        Kind::ApiUpdate => {
            let request = ApiUpdateScoped {
                update: decode_request(bytes)?,
                counted: false,
                scope: Scope::default(),
            };
            Translated::with_replies(scoped_update(request), |counted| [counted.outcome])
        }
        Kind::ApiUpdateCounted => {
            let ApiUpdateCounted { update } = decode_request(bytes)?;
            counted_update(scoped_update(ApiUpdateScoped {
                update,
                counted: true,
                scope: Scope::default(),
            }))
        }
        Kind::ApiUpdateScoped => counted_update(scoped_update(decode_request(bytes)?)),
        Kind::ApiUpdateWith => counted_update(update_with(decode_request(bytes)?)),
        Kind::ApiTransactFor => {
            let ApiTransactFor { transact: ApiTransact { command, wait }, user } =
                decode_request(bytes)?;
            let options = TransactOptions { user: Some(user), ..TransactOptions::default() };
            Translated::to(TransactRequest { command, wait, options })
        }
        Kind::ApiWatch => {
            let ApiWatch { after } = decode_request(bytes)?;
            let request = WatchRequest { place: Place::of(after), options: Default::default() };
            Translated::with_replies(request, |watched| [watched.reply])
        }
        Kind::ApiBackups => {
            let ApiBackups { archived } = decode_request(bytes)?;
            Translated::with_replies(ApiBackupDetails { archived }, without_details)
        }

        Kind::ViewQuery => {
            let query = decode_request(bytes)?;
            view_query(ViewQueryWith {
                query,
                union_default_graph: None,
                infer: None,
                purpose: Purpose::Answer,
            })
        }
        Kind::ViewQueryWith => view_query(decode_request(bytes)?),
        Kind::ViewFragment => Translated::with_replies(fragment(decode_request(bytes)?), rows_of),
        Kind::ViewPiece => piece(as_its_own_query(decode_request(bytes)?)),
        Kind::ViewPieceOf => piece(decode_request(bytes)?),
        Kind::ViewTraverseWith => {
            let ViewTraverseWith { traverse: ViewTraverse { at, range, traversal }, graphs } =
                decode_request(bytes)?;
            Translated::to(TraverseRequest {
                at,
                range,
                traversal,
                options: TraverseOptions { graphs: Some(graphs) },
            })
        }
        Kind::ViewLanguages => {
            let ViewLanguages { terms: ViewTerms { at, ids } } = decode_request(bytes)?;
            Translated::to(TermsRequest { at, ids, options: TermsOptions { languages_only: true } })
        }

        Kind::LogAppend => {
            Translated::with_replies(LogAppendMarked { append: decode_request(bytes)? }, |marked| {
                [marked.appended]
            })
        }
        Kind::LogRead => Translated::with_replies(
            LogFollow { read: decode_request(bytes)?, place: None },
            |frame| [frame.entries],
        ),
        Kind::LogBackups => {
            let LogBackups { archived } = decode_request(bytes)?;
            Translated::with_replies(LogBackupDetails { archived }, without_details)
        }
        Kind::LogBackupNote => {
            Translated::with_replies(backup_update(decode_request(bytes)?), without_details)
        }
        _ => return variants::to_current(kind, bytes),
    }))
}

fn scoped(query: ApiQuery, scope: Scope) -> ApiQueryWith {
    ApiQueryWith { query, scope, options: RequestOptions::default(), in_transaction: false }
}

fn query(request: ApiQueryWith) -> ApiEvaluate {
    let ApiQueryWith {
        query: ApiQuery { sparql, base_iri, position },
        scope,
        options,
        in_transaction,
    } = request;
    let RequestOptions {
        union_default_graph,
        tenant,
        federates,
        infer,
        purpose,
        protects_settings: _,
    } = options;
    let options = QueryOptions {
        base_iri,
        scope,
        union_default_graph,
        infer,
        tenant,
        federates,
        in_transaction,
        ..QueryOptions::default()
    };
    ApiEvaluate { body: body(sparql, purpose), position, options }
}

fn body(sparql: String, purpose: Purpose) -> QueryBody {
    match purpose {
        Purpose::Answer => QueryBody::Sparql(sparql),
        Purpose::Validate => QueryBody::ValidateTemplate(sparql),
        Purpose::CheckAxioms => QueryBody::CheckAxioms,
    }
}

fn plan(request: ApiExplainWith) -> Translated {
    let ApiEvaluate { body, position, options } = query(request.query);
    Translated::to(ApiPlan { body, position, analyze: request.analyze, options })
}

fn counted_update(request: ApiModify) -> Translated {
    Translated::with_replies(request, |reply| [CountedOutcome::from(reply)])
}

fn scoped_update(ApiUpdateScoped { update, counted, scope }: ApiUpdateScoped) -> ApiModify {
    update_with(ApiUpdateWith {
        update,
        counted,
        scope,
        options: RequestOptions::default(),
        condition: None,
    })
}

fn update_with(
    ApiUpdateWith { update, counted, scope, options, condition }: ApiUpdateWith,
) -> ApiModify {
    let ApiUpdate { sparql, base_iri, id, at_least } = update;
    let RequestOptions {
        union_default_graph,
        protects_settings,
        tenant,
        federates,
        infer,
        purpose: _,
    } = options;
    let options = UpdateOptions {
        base_iri,
        scope,
        union_default_graph,
        infer,
        tenant,
        federates,
        at_least,
        counted,
        protects_settings,
        condition,
        ..UpdateOptions::default()
    };
    ApiModify { sparql, id, options }
}

fn view_query(
    ViewQueryWith { query, union_default_graph, infer, purpose }: ViewQueryWith,
) -> Translated {
    let ViewQuery { at, sparql, base_iri, scope, wanted, repeatable } = query;
    let options =
        QueryOptions { base_iri, scope, union_default_graph, infer, ..QueryOptions::default() };
    Translated::to(ViewEvaluate { body: body(sparql, purpose), at, wanted, repeatable, options })
}

/// The api node has not named the query, so the fragment stands for it.
fn as_its_own_query(piece: ViewPiece) -> ViewPieceOf {
    let text = &piece.piece.sparql;
    let query = QueryText {
        fingerprint: xxh3_64(text.as_bytes()),
        beginning: text.chars().take(BEGINNING_CHARS).collect(),
    };
    ViewPieceOf { piece, query, memory_bytes: FRAGMENT_MEMORY_BYTES }
}

/// The caller takes all rows for undecided.
fn piece(piece: ViewPieceOf) -> Translated {
    let request = fragment(ViewFragment { piece, options: FragmentOptions::default() });
    Translated::with_replies(request, |reply| rows_of(reply).map(|reply| reply.rows))
}

fn fragment(ViewFragment { piece, options: wanted }: ViewFragment) -> FragmentRequest {
    let ViewPieceOf { piece: ViewPiece { at, range, piece }, query, memory_bytes } = piece;
    FragmentRequest {
        at,
        range,
        fragment: piece,
        query,
        memory_bytes,
        wanted,
        options: Default::default(),
    }
}

/// A fragment without options has no other replies than rows.
fn rows_of(reply: FragmentReply) -> Option<FragmentRows> {
    if let FragmentReply::Rows(rows) = reply { Some(rows) } else { None }
}

fn backup_update(note: LogBackupNote) -> LogBackupUpdate {
    match note {
        LogBackupNote::Report(report) => {
            LogBackupUpdate::Report(report, None, WriterActivity::default())
        }
        LogBackupNote::Drill(url, drill) => LogBackupUpdate::Drill(url, drill),
        LogBackupNote::Forget(url) => LogBackupUpdate::Forget(url),
    }
}

fn without_details(backups: DetailedBackups) -> [Backups; 1] {
    [backups.into()]
}
