//! Reads requests, calls what answers them, and writes the replies.

use crate::ApiRole;
use crate::settings::adding_prefixes;
use crate::transact::transact;
use crate::write::Sender;
use beam_fanout::exposure::Origin;
use beam_wire::env::Control;
use beam_wire::message::Kind;
use beam_wire::message::api::{ApiCommitted, ApiLoad, ApiPlace, ApiStatus};
use beam_wire::message::condition::ApiVersion;
use beam_wire::message::contain::{ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, NodeSuspects};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::history::{ApiHistory, ApiPast, ApiVersionAt};
use beam_wire::message::kind::{Admission, Server, about};
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::log::Place;
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::options::ApiAddPrefixes;
use beam_wire::message::ownership::ApiBackupDetails;
use beam_wire::message::request::{ApiModify, RevertRequest, TransactRequest};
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
                Kind::ApiEvaluate => Box::pin(api.queries.query(call.open()?, origin)).await,
                Kind::ApiPlan => Box::pin(api.queries.explain(call.open()?, origin)).await,
                Kind::ApiQueries => Box::pin(api.queries.list_queries(call.open()?)).await,
                Kind::ApiGraph => Box::pin(api.graphs.graph(call.open()?, deadline)).await,
                Kind::ApiWatchFrom => Box::pin(api.watches.watch(call.open()?)).await,
                Kind::ApiPlace => {
                    let mut call = call.open::<ApiPlace>()?;
                    let place = Box::pin(api.versions.complete(call.request.place)).await?;
                    call.reply(&place).await
                }
                Kind::ApiCommitted => {
                    let mut call = call.open::<ApiCommitted>()?;
                    let reply = Box::pin(api.writes.committed(call.request.id, deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiVersion => {
                    let mut call = call.open::<ApiVersion>()?;
                    Box::pin(api.versions.recent(deadline)).await?;
                    let version = Box::pin(api.versions.resolve(call.request.position, deadline)).await?;
                    call.reply(&Box::pin(api.versions.in_this_log(Place::of(version))).await?).await
                }
                Kind::ApiModify => {
                    let mut call = call.open::<ApiModify>()?;
                    let sender = sender(call.request.options.tenant.clone());
                    let outcome = Box::pin(api.updates.update(&call.request, sender, origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiAddPrefixes => {
                    let mut call = call.open::<ApiAddPrefixes>()?;
                    // The text is this node's own, so it may write the settings for any writer.
                    let request = adding_prefixes(&call.request);
                    let sender = Sender { is_admin: true, ..sender(None) };
                    call.reply(&Box::pin(api.updates.update(&request, sender, origin)).await?).await
                }
                Kind::ApiTransact => {
                    let mut call = call.open::<TransactRequest>()?;
                    let mut sender = sender(call.request.options.user.clone());
                    sender.is_user_admin |= sender.is_admin && call.request.options.is_user_admin;
                    let reply = Box::pin(transact(&api.writes, &call.request, &sender, deadline)).await?;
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
                Kind::ApiHistoryRows => {
                    let mut call = call.open::<ApiHistoryRows>()?;
                    let rows = Box::pin(api.history.rows(&call.request, deadline)).await?;
                    call.reply(&rows).await
                }
                Kind::ApiFindLoad => {
                    let mut call = call.open::<ApiFindLoad>()?;
                    call.reply(&Box::pin(api.history.find_load(call.request.id, deadline)).await?).await
                }
                Kind::ApiDifference => Box::pin(api.history.difference(call.open()?, deadline)).await,
                Kind::ApiRevert => {
                    let call = call.open::<RevertRequest>()?;
                    let sender = sender(call.request.revert.user.clone());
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
