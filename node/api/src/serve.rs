//! Reads requests, calls what answers them, and writes the replies.

use crate::ApiRole;
use crate::database::{Database, Wanted};
use crate::open::Transactions;
use crate::ready;
use crate::settings::adding_prefixes;
use crate::status::without_counts;
use crate::transact::transact;
use crate::write::Sender;
use beam_fanout::exposure::Origin;
use beam_wire::env::Control;
use beam_wire::message::Kind;
use beam_wire::message::api::{ApiCommitted, ApiGraph, ApiLoad, ApiPlace, ApiStatus};
use beam_wire::message::contain::{ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, NodeSuspects};
use beam_wire::message::database::{ApiChangeDatabase, takes_database};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::history::{ApiHistory, ApiPast, ApiVersionAt};
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::kind::{Admission, Server, about};
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::log::Place;
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::options::ApiAddPrefixes;
use beam_wire::message::ownership::ApiBackupDetails;
use beam_wire::message::repairs::ApiRepairs;
use beam_wire::message::request::VersionRequest;
use beam_wire::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, DifferenceRequest, RevertRequest, TransactRequest, WatchRequest,
};
use beam_wire::message::search::ApiIndexes;
use beam_wire::message::space::ApiSize;
use beam_wire::message::vitals::{ApiReady, ApiVitals, ApiVitalsReply};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, Position};
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

/// The deadline of calls that set none: longer than interactive users wait, and short enough to free resources.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

impl ApiRole {
    /// Answers a call. Dropping the future cancels everything that it has started.
    pub fn serve(self: &Arc<Self>, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let api = self.clone();
        let deadline = call.deadline.unwrap_or_else(|| api.env.now() + DEFAULT_TIMEOUT);
        let control = Control::default();
        let origin = Origin::of(&call, deadline, control.clone());
        let trace = call.trace.trace;
        let env = api.env.clone();
        let answering = Box::pin(async move {
            // A refusal must cost next to nothing. The future of the call itself is large, and is boxed after it.
            let _admitted = api.admit(call.kind, deadline)?;
            match call.kind {
                kind if takes_database(kind) => api.serve_in_database(call, origin).await,
                Kind::ApiQueries => Box::pin(api.databases.default.queries.list_queries(call.open()?)).await,
                Kind::ApiTransactions => Box::pin(api.transactions.list(call.open()?)).await,
                Kind::ApiPlace => {
                    let mut call = call.open::<ApiPlace>()?;
                    let place = Box::pin(api.versions.complete(call.request.place)).await?;
                    call.reply(&place).await
                }
                Kind::ApiVersionAt => {
                    let mut call = call.open::<ApiVersionAt>()?;
                    let history = &api.databases.default.history;
                    call.reply(&Box::pin(history.version_at(call.request.time, deadline)).await?).await
                }
                Kind::ApiDatabases => Box::pin(api.databases.list(call.open()?, deadline)).await,
                Kind::ApiChangeDatabase => {
                    let mut call = call.open::<ApiChangeDatabase>()?;
                    let sender = Sender::of_empty(&call.peer.identity, call.request.user.clone());
                    let writes = &api.databases.default.writes;
                    let (version, dropped) = Box::pin(writes.change_catalog(&call.request, &sender, deadline)).await?;
                    if let Some(dropped) = dropped {
                        api.databases.close_dropped(&dropped);
                    }
                    call.reply(&version).await
                }
                Kind::ApiRetry => {
                    let mut call = call.open::<ApiRetry>()?;
                    // Only a check of other nodes costs anything.
                    let _admitted = (!call.request.nodes.is_empty()).then(|| api.inquiries.enter()).transpose()?;
                    let reply = Box::pin(api.requests.retry(trace, &call.request.nodes)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiProgress => {
                    let mut call = call.open::<ApiProgress>()?;
                    let is_evaluating = Box::pin(api.requests.is_evaluating(&api.status.views, trace, deadline)).await;
                    call.reply(&ApiProgressReply { is_evaluating }).await
                }
                Kind::ApiQuarantine => {
                    let mut call = call.open::<ApiQuarantine>()?;
                    let mut suspects = api.quarantine.quarantined();
                    if !call.grant().sees_cluster() {
                        suspects.clear();
                    }
                    if !call.grant().is_cluster_admin(&call.peer.identity) {
                        suspects.iter_mut().for_each(|suspect| suspect.query.beginning.clear());
                    }
                    call.reply(&NodeSuspects { suspects }).await
                }
                Kind::ApiLoad => {
                    let mut call = call.open::<ApiLoad>()?;
                    let load = match call.grant().sees_cluster() {
                        true => Box::pin(api.status.load()).await,
                        false => api.status.load_without_counts(),
                    };
                    call.reply(&load).await
                }
                Kind::ApiStatus => {
                    let mut call = call.open::<ApiStatus>()?;
                    let status = Box::pin(api.status.status()).await;
                    let status = if call.grant().sees_cluster() { status } else { without_counts(status) };
                    call.reply(&status).await
                }
                Kind::ApiHealth => {
                    let mut call = call.open::<ApiHealth>()?;
                    call.reply(&Box::pin(api.status.health()).await).await
                }
                Kind::ApiRepairs => {
                    let mut call = call.open::<ApiRepairs>()?;
                    call.reply(&Box::pin(api.status.repairs()).await?).await
                }
                Kind::ApiVitals => {
                    let mut call = call.open::<ApiVitals>()?;
                    call.reply(&ApiVitalsReply { nodes: Box::pin(api.status.vitals()).await }).await
                }
                Kind::ApiReady => {
                    let mut call = call.open::<ApiReady>()?;
                    Box::pin(ready::check(&api.databases.default, &call.request, deadline)).await?;
                    call.reply(&()).await
                }
                Kind::ApiBackupDetails => {
                    let mut call = call.open::<ApiBackupDetails>()?;
                    let backups = Box::pin(api.backups.answer(call.request.archived, deadline)).await?;
                    call.reply(&backups).await
                }
                Kind::ApiMetrics => {
                    let mut call = call.open::<ApiMetrics>()?;
                    call.reply(&Box::pin(api.status.metrics()).await).await
                }
                other => Err(not_served(other)),
            }
        });
        Box::pin(async move { control.supervise(&env, answering).await })
    }

    /// Answers a call that is for one database.
    fn serve_in_database(&self, call: Incoming, origin: Origin) -> BoxFuture<'_, Result<(), CallError>> {
        let databases = &self.databases;
        let deadline = origin.deadline;
        match call.kind {
            Kind::ApiEvaluate => {
                let transactions = &self.transactions;
                let position = |request: &ApiEvaluate| request.position;
                Box::pin(databases.serve(call, deadline, position, move |database, call| {
                    match call.request.options.open.is_some() {
                        true => Box::pin(query_in_transaction(transactions.clone(), database, call, origin.clone())),
                        false => Box::pin(database.queries.query(call, origin.clone(), None)),
                    }
                }))
            }
            Kind::ApiBegin | Kind::ApiStep | Kind::ApiKeepAlive | Kind::ApiCommit | Kind::ApiRollback => {
                Box::pin(self.transactions.serve(databases, call, origin))
            }
            Kind::ApiPlan => Box::pin(databases.serve::<ApiPlan>(
                call,
                deadline,
                |request| request.position,
                move |database, call| Box::pin(database.queries.explain(call, origin.clone())),
            )),
            Kind::ApiGraph => Box::pin(databases.serve::<ApiGraph>(
                call,
                deadline,
                |request| request.position,
                move |database, call| Box::pin(database.graphs.graph(call, deadline)),
            )),
            Kind::ApiVersion => Box::pin(databases.serve::<VersionRequest>(
                call,
                deadline,
                |request| request.position,
                move |database, call| {
                    Box::pin(async move {
                        let versions = &database.queries.versions;
                        versions.recent(deadline).await?;
                        let VersionRequest { position, options } = &call.request;
                        let version = match options.trusts_clocks || options.bounded.is_some() {
                            true => versions.resolve_bounded(*position, options.bounded, deadline).await?,
                            false => versions.resolve_confirmed(*position, deadline).await?,
                        };
                        database.sources.confirm(version, deadline).await?;
                        call.reply(&versions.in_this_log(Place::of(version)).await?).await
                    })
                },
            )),
            Kind::ApiModify => Box::pin(databases.serve::<ApiModify>(call, deadline, latest, move |database, call| {
                let origin = origin.clone();
                Box::pin(async move {
                    let sender = Sender::of_update(&call.peer.identity, &call.request.options);
                    let outcome = database.updates.update(&call.request, &sender, origin).await?;
                    call.reply_encoded(&outcome.encode()).await
                })
            })),
            Kind::ApiAddPrefixes => {
                Box::pin(databases.serve::<ApiAddPrefixes>(call, deadline, latest, move |database, call| {
                    let origin = origin.clone();
                    Box::pin(async move {
                        // The text is this node's own, so it may write the settings for any writer.
                        let request = adding_prefixes(&call.request);
                        let sender = Sender::of_own_text(&call.peer.identity);
                        call.reply(&database.updates.update(&request, &sender, origin).await?.reply.into()).await
                    })
                }))
            }
            Kind::ApiTransact => {
                Box::pin(databases.serve::<TransactRequest>(call, deadline, latest, move |database, call| {
                    Box::pin(async move {
                        let sender = Sender::of_transact(&call.peer.identity, &call.request.options);
                        let reply = transact(&database.writes, &call.request, &sender, deadline).await?;
                        call.reply(&reply).await
                    })
                }))
            }
            Kind::ApiCommitted => Box::pin(async move {
                let (wanted, mut call) = Wanted::of::<ApiCommitted>(call, latest)?;
                let reply = databases.default.writes.committed(call.request.id, &wanted.name, deadline).await?;
                call.reply(&reply).await
            }),
            Kind::ApiIndexes => {
                let indexes = &self.indexes;
                Box::pin(databases.serve::<ApiIndexes>(call, deadline, latest, move |database, call| {
                    let indexes = indexes.clone();
                    Box::pin(async move {
                        call.reply(&indexes.announce_latest(&database.sources, deadline).await?.of_text_indexes()).await
                    })
                }))
            }
            Kind::ApiAllIndexes => {
                let indexes = &self.indexes;
                Box::pin(databases.serve::<ApiAllIndexes>(call, deadline, latest, move |database, call| {
                    let indexes = indexes.clone();
                    Box::pin(
                        async move { call.reply(&indexes.announce_latest(&database.sources, deadline).await?).await },
                    )
                }))
            }
            Kind::ApiSize => Box::pin(databases.serve::<ApiSize>(call, deadline, latest, move |database, call| {
                Box::pin(async move { call.reply(&database.writes.quota.size(deadline).await?).await })
            })),
            _ => self.serve_history(call, deadline),
        }
    }

    /// Answers a call about the changes of one database.
    fn serve_history(&self, call: Incoming, deadline: Instant) -> BoxFuture<'_, Result<(), CallError>> {
        let databases = &self.databases;
        match call.kind {
            Kind::ApiPast => Box::pin(databases.serve::<ApiPast>(call, deadline, latest, move |database, call| {
                Box::pin(async move { call.reply(&database.history.past(deadline).await?).await })
            })),
            Kind::ApiHistory => Box::pin(databases.serve::<ApiHistory>(
                call,
                deadline,
                |request| request.until,
                move |database, call| {
                    Box::pin(async move {
                        let history = database.history.list(&call.request, deadline).await?;
                        call.reply(&history).await
                    })
                },
            )),
            Kind::ApiHistoryRows => Box::pin(databases.serve::<ApiHistoryRows>(
                call,
                deadline,
                |request| request.history.until,
                move |database, call| {
                    Box::pin(async move {
                        let rows = database.history.rows(&call.request, deadline).await?;
                        call.reply(&rows).await
                    })
                },
            )),
            Kind::ApiFindLoad => {
                Box::pin(databases.serve::<ApiFindLoad>(call, deadline, latest, move |database, call| {
                    Box::pin(async move {
                        let span = database.history.find_load(call.request.id, deadline).await?;
                        call.reply(&span).await
                    })
                }))
            }
            Kind::ApiDifference => Box::pin(async move {
                let until = |request: &DifferenceRequest| Position::Exact(request.difference.until);
                let (database, call) = databases.confirmed(call, deadline, until).await?;
                database.history.difference(call, deadline).await.map_err(|error| database.with_name(error))
            }),
            Kind::ApiRevert => Box::pin(async move {
                let (database, call) = databases.confirmed::<RevertRequest>(call, deadline, latest).await?;
                let sender = Sender::of_revert(&call.peer.identity, &call.request);
                database.history.revert(call, &sender, deadline).await.map_err(|error| database.with_name(error))
            }),
            Kind::ApiWatchFrom => Box::pin(async move {
                let from = |request: &WatchRequest| Position::Exact(request.place.version);
                let (database, call) = databases.confirmed(call, deadline, from).await?;
                database.watches.watch(call).await.map_err(|error| database.with_name(error))
            }),
            other => Box::pin(std::future::ready(Err(not_served(other)))),
        }
    }

    /// Refuses a call at once if the node has too many of its kind. The call holds the permit, if there is one, until it ends.
    fn admit(&self, kind: Kind, deadline: Instant) -> Result<Option<SemaphorePermit<'_>>, CallError> {
        let Server::Api(admission) = about(kind).server else { return Ok(None) };
        // Queries and updates take their slot later, once their version is known.
        if matches!(admission, Admission::Query | Admission::Update) {
            self.admission.check(deadline)?;
        }
        match admission {
            Admission::Update | Admission::Write => self.admission.write().map(Some),
            Admission::Version => self.admission.version().map(Some),
            Admission::Inquiry => self.inquiries.enter().map(Some),
            Admission::Status => self.status_calls.enter().map(Some),
            Admission::Query | Admission::Own => Ok(None),
        }
    }
}

/// Answers a query that reads an open transaction. `named` is the database that has the name now.
async fn query_in_transaction(
    transactions: Arc<Transactions>,
    named: &Database,
    call: &mut Handle<ApiEvaluate>,
    origin: Origin,
) -> Result<(), CallError> {
    let opened = call.request.options.open.as_ref().expect("the caller has checked the option");
    let reading = transactions.read(opened, &named.sources.database.name, &origin).await?;
    let is_replaced = reading.database().sources.database.id != named.sources.database.id;
    match reading.database().queries.query(call, origin, Some(&reading)).await {
        // The caller would look for the database that has the name now, and find this one again.
        Err(error) if error.code == Code::NoDatabase && is_replaced => Err(CallError::never(
            Code::NoTransaction,
            "the database of the transaction was dropped. Begin a new transaction",
        )),
        outcome => outcome,
    }
}

/// The position of a request that names none: it is for the live database.
fn latest<C>(_: &C) -> Position {
    Position::Latest
}

fn not_served(kind: Kind) -> CallError {
    CallError::never(Code::UnknownKind, format!("api nodes do not serve {kind:?}"))
}
