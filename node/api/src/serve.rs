//! Reads requests, calls what answers them, and writes the replies.

use crate::ApiRole;
use crate::settings::adding_prefixes;
use crate::transact::Sender;
use crate::watch::WatchCall;
use beam_fanout::exposure::Origin;
use beam_wire::env::Control;
use beam_wire::message::Kind;
use beam_wire::message::api::{
    ApiCommitted, ApiLoad, ApiPlace, ApiQuery, ApiRead, ApiStatus, ApiTransact, ApiUpdate, ApiUpdateCounted,
    CountedOutcome,
};
use beam_wire::message::backup::ApiBackups;
use beam_wire::message::condition::ApiVersion;
use beam_wire::message::contain::{ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, NodeSuspects};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::history::{ApiHistory, ApiPast, ApiRevert, ApiTransactFor, ApiVersionAt};
use beam_wire::message::log::Place;
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::options::{ApiAddPrefixes, ApiExplainWith, ApiQueryWith, ApiUpdateWith, RequestOptions};
use beam_wire::message::ownership::ApiBackupDetails;
use beam_wire::message::query::ApiExplain;
use beam_wire::message::scope::{ApiQueryScoped, ApiUpdateScoped, Scope};
use beam_wire::message::search::ApiIndexes;
use beam_wire::quic::Incoming;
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
        let peer = call.peer.clone();
        let sender = move |user| Sender::new(&peer.identity, user);
        let answering = Box::pin(async move {
            // A refusal must cost next to nothing. The future of the call itself is large, and is boxed after it.
            let _admitted = api.admit(call.kind, deadline)?;
            match call.kind {
                Kind::ApiQuery => Box::pin(api.queries.query(call.open::<ApiQuery>()?, origin)).await,
                Kind::ApiRead => Box::pin(api.queries.query(call.open::<ApiRead>()?, origin)).await,
                Kind::ApiQueryScoped => Box::pin(api.queries.query(call.open::<ApiQueryScoped>()?, origin)).await,
                Kind::ApiQueryWith => Box::pin(api.queries.query(call.open::<ApiQueryWith>()?, origin)).await,
                Kind::ApiExplain => Box::pin(api.queries.explain(call.open::<ApiExplain>()?, origin)).await,
                Kind::ApiExplainWith => Box::pin(api.queries.explain(call.open::<ApiExplainWith>()?, origin)).await,
                Kind::ApiQueries => Box::pin(api.queries.list_queries(call.open()?)).await,
                Kind::ApiGraph => Box::pin(api.graphs.graph(call.open()?, deadline)).await,
                Kind::ApiWatch => Box::pin(api.watches.watch(WatchCall::Plain(call.open()?))).await,
                Kind::ApiWatchFrom => Box::pin(api.watches.watch(WatchCall::Proving(call.open()?))).await,
                Kind::ApiPlace => {
                    let mut call = call.open::<ApiPlace>()?;
                    let place = Box::pin(api.versions.complete(call.request.place)).await?;
                    call.reply(&place).await
                }
                Kind::ApiCommitted => {
                    let mut call = call.open::<ApiCommitted>()?;
                    let reply = Box::pin(api.transactions.committed(call.request.id, deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiVersion => {
                    let mut call = call.open::<ApiVersion>()?;
                    Box::pin(api.versions.recent(deadline)).await?;
                    let version = Box::pin(api.versions.resolve(call.request.position, deadline)).await?;
                    call.reply(&Box::pin(api.versions.in_this_log(Place::of(version))).await?).await
                }
                Kind::ApiUpdate => {
                    let mut call = call.open::<ApiUpdate>()?;
                    let request = without_options(&call.request, false, &Scope::default());
                    let CountedOutcome { outcome, .. } =
                        Box::pin(api.updates.update(&request, &sender(None), origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiUpdateCounted => {
                    let mut call = call.open::<ApiUpdateCounted>()?;
                    let request = without_options(&call.request.update, true, &Scope::default());
                    call.reply(&Box::pin(api.updates.update(&request, &sender(None), origin)).await?).await
                }
                Kind::ApiUpdateScoped => {
                    let mut call = call.open::<ApiUpdateScoped>()?;
                    let request = without_options(&call.request.update, call.request.counted, &call.request.scope);
                    call.reply(&Box::pin(api.updates.update(&request, &sender(None), origin)).await?).await
                }
                Kind::ApiUpdateWith => {
                    let mut call = call.open::<ApiUpdateWith>()?;
                    let sender = sender(call.request.options.tenant.clone());
                    let outcome = Box::pin(api.updates.update(&call.request, &sender, origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiAddPrefixes => {
                    let mut call = call.open::<ApiAddPrefixes>()?;
                    // The text is this node's own, so it may write the settings for any writer.
                    let request = adding_prefixes(&call.request);
                    let sender = Sender { is_admin: true, ..sender(None) };
                    call.reply(&Box::pin(api.updates.update(&request, &sender, origin)).await?).await
                }
                Kind::ApiTransact => {
                    let mut call = call.open::<ApiTransact>()?;
                    let reply =
                        Box::pin(api.transactions.transact(call.request.clone(), &sender(None), deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiTransactFor => {
                    let mut call = call.open::<ApiTransactFor>()?;
                    let ApiTransactFor { transact, user } = call.request.clone();
                    let reply = Box::pin(api.transactions.transact(transact, &sender(Some(user)), deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiVersionAt => {
                    let mut call = call.open::<ApiVersionAt>()?;
                    call.reply(&Box::pin(api.history.version_at(call.request.time, deadline)).await?).await
                }
                Kind::ApiPast => {
                    let mut call = call.open::<ApiPast>()?;
                    call.reply(&Box::pin(api.history.past(deadline)).await?).await
                }
                Kind::ApiHistory => {
                    let mut call = call.open::<ApiHistory>()?;
                    let history = Box::pin(api.history.list(&call.request, deadline)).await?;
                    call.reply(&history).await
                }
                Kind::ApiDifference => Box::pin(api.history.difference(call.open()?, deadline)).await,
                Kind::ApiRevert => {
                    let call = call.open::<ApiRevert>()?;
                    let sender = sender(call.request.user.clone());
                    Box::pin(api.history.revert(call, &sender, deadline)).await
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
                    if !sender(None).is_admin {
                        suspects.iter_mut().for_each(|suspect| suspect.query.beginning.clear());
                    }
                    call.reply(&NodeSuspects { suspects }).await
                }
                Kind::ApiLoad => {
                    let mut call = call.open::<ApiLoad>()?;
                    call.reply(&Box::pin(api.status.load()).await).await
                }
                Kind::ApiStatus => {
                    let mut call = call.open::<ApiStatus>()?;
                    call.reply(&Box::pin(api.status.status()).await).await
                }
                Kind::ApiHealth => {
                    let mut call = call.open::<ApiHealth>()?;
                    call.reply(&Box::pin(api.status.health()).await).await
                }
                Kind::ApiBackupDetails => {
                    let mut call = call.open::<ApiBackupDetails>()?;
                    call.reply(&Box::pin(api.backups.list(deadline)).await?).await
                }
                Kind::ApiBackups => {
                    let mut call = call.open::<ApiBackups>()?;
                    let backups = Box::pin(api.backups.answer(call.request.archived, deadline)).await?;
                    call.reply(&backups).await
                }
                Kind::ApiIndexes => {
                    let mut call = call.open::<ApiIndexes>()?;
                    call.reply(&Box::pin(api.indexes.announce(Position::Latest, deadline)).await?).await
                }
                Kind::ApiMetrics => {
                    let mut call = call.open::<ApiMetrics>()?;
                    call.reply(&Box::pin(api.status.metrics()).await).await
                }
                other => Err(CallError::never(Code::UnknownKind, format!("api nodes do not serve {other:?}"))),
            }
        });
        Box::pin(async move { control.supervise(&env, answering).await })
    }

    /// Refuses a call at once if the node has too many of its kind. The call holds the permit, if there is one, until it ends.
    fn admit(&self, kind: Kind, deadline: Instant) -> Result<Option<SemaphorePermit<'_>>, CallError> {
        use Kind::*;
        // Queries and updates take their slot later, once their version is known.
        let is_query = matches!(kind, ApiQuery | ApiRead | ApiQueryScoped | ApiQueryWith | ApiExplain | ApiExplainWith);
        let is_update = matches!(kind, ApiUpdate | ApiUpdateCounted | ApiUpdateScoped | ApiUpdateWith | ApiAddPrefixes);
        if is_query || is_update {
            self.admission.check(deadline)?;
        }
        match kind {
            _ if is_update => self.admission.write().map(Some),
            ApiTransact | ApiTransactFor | ApiCommitted => self.admission.write().map(Some),
            ApiPlace | ApiVersionAt => self.admission.version().map(Some),
            ApiProgress => self.inquiries.enter().map(Some),
            ApiQueries | ApiLoad | ApiStatus | ApiHealth | ApiMetrics | ApiPast | ApiIndexes => {
                self.status_calls.enter().map(Some)
            }
            _ => Ok(None),
        }
    }
}

fn without_options(update: &ApiUpdate, counted: bool, scope: &Scope) -> ApiUpdateWith {
    let (update, scope) = (update.clone(), scope.clone());
    ApiUpdateWith { update, counted, scope, options: RequestOptions::default(), condition: None }
}
