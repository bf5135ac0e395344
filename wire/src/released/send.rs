//! Turns a request into one that its peer supports.
//!
//! Options are taken apart without `..`, so a new one does not compile until it is translated,
//! dropped or refused here. A request with an option that version 0.1.0 cannot express is refused
//! before it is taken apart.

use super::Translated;
use super::variants::to_variant;
use super::{axioms_text, validation_text};
use crate::message::Kind;
use crate::message::api::{
    ApiQuery, ApiRead, ApiTransact, ApiUpdate, ApiWatch, CountedOutcome, WatchReply, Watched,
};
use crate::message::backup::{ApiBackups, Backups, LogBackupNote, LogBackups};
use crate::message::contain::ViewPieceOf;
use crate::message::database::DATABASE_TAG;
use crate::message::fragment::{ViewFragment, ViewLanguages};
use crate::message::history::ApiTransactFor;
use crate::message::log::{AppendedMarked, Followed, LogAppendMarked, LogFollow, Place};
use crate::message::options::{
    ApiExplainWith, ApiQueryWith, ApiUpdateWith, Purpose, RequestOptions, ViewQueryWith,
    ViewTraverseWith,
};
use crate::message::ownership::{
    ApiBackupDetails, DetailedBackups, LogBackupDetails, LogBackupUpdate,
};
use crate::message::query::{ApiExplain, ViewPiece, ViewQuery, ViewTraverse};
use crate::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, FragmentReply, FragmentRequest, QueryBody, QueryOptions,
    TermsOptions, TermsRequest, TransactOptions, TransactRequest, TraverseOptions, TraverseRequest,
    UpdateOptions, UpdateReply, ViewEvaluate, WatchOptions, WatchRequest,
};
use crate::message::scope::{ApiQueryScoped, ApiUpdateScoped, Scope};
use crate::message::support::Support;
use crate::message::tagged::{Encoded, unknown_option};
use crate::message::view::{
    Rollback, ViewInstances, ViewPlace, ViewState, ViewStatusReply, ViewTerms,
};
use crate::settings::SETTINGS_GRAPH;
use crate::{CallError, Code, LogIndex, Term, Version};

/// The namespace of the names of the union and of the default graph.
const RESERVED_NAMES: &str = "urn:x-arq:";

/// Whether a view can run a [`ViewEvaluate`]. One without settings would give wrong answers.
pub fn runs_whole_queries(view: &Support) -> bool {
    view.has(Kind::ViewEvaluate) || view.has(Kind::ViewQueryWith)
}

/// The request to send to a peer. Fails with `UnknownKind` if the peer would miss a part of its
/// meaning.
pub(crate) fn to_supported(mut request: Encoded, peer: &Support) -> Result<Translated, CallError> {
    let kind = request.kind;
    let is_supported =
        peer.has(kind) && request.options.iter().all(|option| peer.has_option(kind, option.tag));
    if is_supported {
        return Ok(Translated { request, replies: None });
    }

    if let Some(variant) = to_variant(&request, peer)? {
        return Ok(variant);
    }
    let has_options = peer.has(Kind::ApiEvaluate);
    if !has_options
        && request.options.iter().all(|option| has_released_field(kind, option.tag))
        && let Some(translated) = to_released(&request, peer)?
    {
        return Ok(translated);
    }
    for option in request.options.extract_if(.., |option| !peer.has_option(kind, option.tag)) {
        if option.is_required {
            return Err(unknown_option(kind, &option));
        }
    }
    Ok(Translated { request, replies: None })
}

/// Whether the calls of version 0.1.0 can express an option, or do without it, as without notices.
fn has_released_field(kind: Kind, tag: u16) -> bool {
    match kind {
        Kind::ApiEvaluate | Kind::ApiPlan | Kind::ViewEvaluate => {
            tag <= 7 || tag == 10 || tag == 12
        }
        Kind::ApiModify => tag <= 10 || tag == 15 || tag == 17,
        _ => tag != DATABASE_TAG,
    }
}

/// Translates a request into a call of version 0.1.0, or returns none if that version has no other
/// call for it. A peer that lacks the returned call, too, refuses it.
fn to_released(request: &Encoded, peer: &Support) -> Result<Option<Translated>, CallError> {
    Ok(Some(match request.kind {
        Kind::ApiEvaluate => query(request.decode()?, peer)?,
        Kind::ApiPlan => plan(request.decode()?, peer)?,
        Kind::ApiModify => update(request.decode()?, peer),
        Kind::ApiTransact if peer.has(Kind::ApiTransactFor) => {
            let TransactRequest { command, wait, options: TransactOptions { user, .. } } =
                request.decode()?;
            return Ok(user.map(|user| {
                Translated::to(ApiTransactFor { transact: ApiTransact { command, wait }, user })
            }));
        }
        Kind::ApiWatchFrom if !peer.has(Kind::ApiWatchFrom) => return Ok(watch(request.decode()?)),
        Kind::ApiBackupDetails => {
            let ApiBackupDetails { archived } = request.decode()?;
            Translated::with_replies(ApiBackups { archived }, with_details)
        }

        Kind::ViewEvaluate => view_query(request.decode()?)?,
        Kind::ViewPartial => return Ok(fragment(request.decode()?)),
        Kind::ViewTraverse => {
            let TraverseRequest { at, range, traversal, options: TraverseOptions { graphs } } =
                request.decode()?;
            let traverse = ViewTraverse { at, range, traversal };
            return Ok(graphs.map(|graphs| Translated::to(ViewTraverseWith { traverse, graphs })));
        }
        Kind::ViewTerms => {
            let TermsRequest { at, ids, options: TermsOptions { languages_only } } =
                request.decode()?;
            return Ok(languages_only
                .then(|| Translated::to(ViewLanguages { terms: ViewTerms { at, ids } })));
        }
        Kind::ViewPlaces => Translated::with_replies(ViewInstances { watch: false }, |reply| {
            reply.instances.into_iter().map(|instance| place_of(instance.status))
        }),

        // Marks need command format 3, which is put in force only after all log nodes know them.
        Kind::LogAppendMarked => {
            Translated::with_replies(request.decode::<LogAppendMarked>()?.append, |appended| {
                [AppendedMarked { appended, newest_mark: LogIndex(0) }]
            })
        }
        Kind::LogFollow => {
            Translated::with_replies(request.decode::<LogFollow>()?.read, |entries| {
                [Followed { entries, log: None, leader: None }]
            })
        }
        Kind::LogBackupDetails => {
            let LogBackupDetails { archived } = request.decode()?;
            Translated::with_replies(LogBackups { archived }, with_details)
        }
        Kind::LogBackupUpdate => {
            return Ok(backup_note(request.decode()?)
                .map(|note| Translated::with_replies(note, with_details)));
        }
        _ => return Ok(None),
    }))
}

fn query(request: ApiEvaluate, peer: &Support) -> Result<Translated, CallError> {
    let request = query_with(request)?;
    let is_scoped = request.scope != Scope::default();
    let needs_options = needs_settings(&request.query.sparql, &request.scope, &request.options);
    if peer.has(Kind::ApiQueryWith) || needs_options || is_scoped && request.in_transaction {
        return Ok(Translated::to(request));
    }

    let ApiQueryWith { query, scope, in_transaction, .. } = request;
    Ok(if is_scoped {
        Translated::to(ApiQueryScoped { query, scope })
    } else if in_transaction {
        Translated::to(ApiRead {
            sparql: query.sparql,
            base_iri: query.base_iri,
            position: query.position,
        })
    } else {
        Translated::to(query)
    })
}

fn plan(
    ApiPlan { body, position, analyze, options }: ApiPlan,
    peer: &Support,
) -> Result<Translated, CallError> {
    let query = query_with(ApiEvaluate { body, position, options })?;
    let needs_options = query.scope != Scope::default()
        || needs_settings(&query.query.sparql, &query.scope, &query.options);
    if peer.has(Kind::ApiExplainWith) || needs_options {
        return Ok(Translated::to(ApiExplainWith { query, analyze }));
    }
    Ok(Translated::to(ApiExplain { query: query.query, analyze }))
}

fn query_with(
    ApiEvaluate { body, position, options }: ApiEvaluate,
) -> Result<ApiQueryWith, CallError> {
    let QueryOptions {
        base_iri,
        scope,
        union_default_graph,
        infer,
        tenant,
        federates,
        in_transaction,
        bindings: _,
        checks_bindings: _,
        skips_geometries: _,
        open: _,
        notices: _,
        solves_update: _,
        bounded: _,
        split: _,
    } = options;
    let (sparql, purpose) = text_of(body)?;
    let options = RequestOptions {
        union_default_graph,
        protects_settings: false,
        tenant,
        federates,
        infer,
        purpose,
    };
    Ok(ApiQueryWith {
        query: ApiQuery { sparql, base_iri, position },
        scope,
        options,
        in_transaction,
    })
}

fn view_query(
    ViewEvaluate { body, at, wanted, repeatable, options }: ViewEvaluate,
) -> Result<Translated, CallError> {
    let QueryOptions {
        base_iri,
        scope,
        union_default_graph,
        infer,
        tenant: _,
        federates: _,
        in_transaction: _,
        bindings: _,
        checks_bindings: _,
        skips_geometries: _,
        open: _,
        notices: _,
        solves_update: _,
        bounded: _,
        split: _,
    } = options;
    let (sparql, purpose) = text_of(body)?;
    let query = ViewQuery { at, sparql, base_iri, scope, wanted, repeatable };
    Ok(Translated::to(ViewQueryWith { query, union_default_graph, infer, purpose }))
}

fn fragment(request: FragmentRequest) -> Option<Translated> {
    let FragmentRequest { at, range, fragment, query, memory_bytes, wanted, options } = request;
    if !options.are_ignorable() {
        return None;
    }
    let piece =
        ViewPieceOf { piece: ViewPiece { at, range, piece: fragment }, query, memory_bytes };
    Some(Translated::with_replies(ViewFragment { piece, options: wanted }, |rows| {
        [FragmentReply::Rows(rows)]
    }))
}

fn text_of(body: QueryBody) -> Result<(String, Purpose), CallError> {
    Ok(match body {
        QueryBody::Sparql(text) => (text, Purpose::Answer),
        QueryBody::Validate(validation) => {
            let shapes: Vec<_> = validation.triples().collect::<Result<_, _>>()?;
            let graph = validation.graph.clone().map(Term::Iri);
            let checked = shapes.iter().flatten().chain(&graph).try_for_each(Term::check);
            checked.map_err(|error| CallError::never(Code::Invalid, error.to_string()))?;
            (validation_text(&shapes, validation.graph.as_deref()), Purpose::Validate)
        }
        QueryBody::ValidateTemplate(text) => (text, Purpose::Validate),
        QueryBody::CheckAxioms => (axioms_text(), Purpose::CheckAxioms),
    })
}

fn update(ApiModify { sparql, id, options }: ApiModify, peer: &Support) -> Translated {
    let UpdateOptions {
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
        bindings: _,
        checks_bindings: _,
        skips_geometries: _,
        reports_keys: _,
        deletes_from_all_graphs: _,
        template_graphs: _,
        validates: _,
        notices: _,
    } = options;
    let options = RequestOptions {
        union_default_graph,
        protects_settings,
        tenant,
        federates,
        infer,
        purpose: Purpose::Answer,
    };
    // A node without settings would let any writer change their graph.
    let needs_options = condition.is_some()
        || protects_settings
        || needs_settings(&sparql, &scope, &options)
        || sparql.contains(SETTINGS_GRAPH);
    let update = ApiUpdate { sparql, base_iri, id, at_least };

    if peer.has(Kind::ApiUpdateWith) || needs_options {
        Translated::with_replies(
            ApiUpdateWith { update, counted, scope, options, condition },
            without_notice,
        )
    } else if peer.has(Kind::ApiUpdateScoped) || scope != Scope::default() {
        Translated::with_replies(ApiUpdateScoped { update, counted, scope }, without_notice)
    } else {
        Translated::with_replies(update, |outcome| {
            without_notice(CountedOutcome { outcome, effect: None })
        })
    }
}

fn without_notice(counted: CountedOutcome) -> [UpdateReply; 1] {
    [counted.into()]
}

/// Whether a node without settings would give a wrong answer. It takes the reserved names for those
/// of empty graphs, and skips a LOAD SILENT. While it runs, the database has no settings, so the
/// other options change nothing.
fn needs_settings(sparql: &str, scope: &Scope, options: &RequestOptions) -> bool {
    let mut graphs =
        scope.dataset.iter().flat_map(|dataset| dataset.default.iter().chain(&dataset.named));
    options.union_default_graph == Some(true)
        || options.federates
        || options.infer == Some(true)
        || options.purpose != Purpose::Answer
        || sparql.contains(RESERVED_NAMES)
        || graphs.any(|graph| graph.contains(RESERVED_NAMES))
}

/// The peer names only versions, and proves no place. None if the watcher wants other changes than
/// all.
fn watch(WatchRequest { mut place, options }: WatchRequest) -> Option<Translated> {
    let WatchOptions { graphs: None, only_data: false, catch_up: None, reports_at: _ } = options
    else {
        return None;
    };
    Some(Translated::with_replies(ApiWatch { after: place.version }, move |reply| {
        if let WatchReply::Changes { version, last: true, .. } | WatchReply::Reached(version) =
            reply
        {
            place = Place { log: place.log, ..Place::of(version) };
        }
        [Watched { reply, place }]
    }))
}

fn place_of(status: ViewStatusReply) -> ViewPlace {
    let place = match status.state {
        ViewState::Damaged => None,
        _ => status.epoch.map(|epoch| Place::of(Version { epoch, index: status.applied })),
    };
    ViewPlace { status, place, rollback: Rollback::No }
}

fn backup_note(update: LogBackupUpdate) -> Option<LogBackupNote> {
    match update {
        LogBackupUpdate::Report(report, ..) => Some(LogBackupNote::Report(report)),
        LogBackupUpdate::Drill(url, drill) => Some(LogBackupNote::Drill(url, drill)),
        LogBackupUpdate::Forget(url) => Some(LogBackupNote::Forget(url)),
        LogBackupUpdate::Ownership(..) => None,
    }
}

fn with_details(backups: Backups) -> [DetailedBackups; 1] {
    [backups.into()]
}
