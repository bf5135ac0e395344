//! Reads requests, calls what answers them, and writes the replies.

use crate::ApiRole;
use crate::query::UNRESTRICTED;
use crate::watch::WatchCall;
use beam_fanout::exposure::Origin;
use beam_wire::env::Control;
use beam_wire::message::Kind;
use beam_wire::message::api::{
    ApiCommitted, ApiLoad, ApiPlace, ApiQuery, ApiRead, ApiStatus, ApiTransact, ApiUpdate, ApiUpdateCounted,
    CountedOutcome,
};
use beam_wire::message::contain::{ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, NodeSuspects};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::scope::{ApiQueryScoped, ApiUpdateScoped};
use beam_wire::quic::Incoming;
use beam_wire::{CallError, ClientRole, Code, Identity};
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;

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
            match call.kind {
                // Overload is checked first, because a refusal must cost next to nothing: the future of the call itself is large, and is
                // boxed after it. The slot is taken once the version is known.
                Kind::ApiQuery => {
                    api.admission.check(deadline)?;
                    Box::pin(api.query(call.open::<ApiQuery>()?, origin)).await
                }
                Kind::ApiRead => {
                    api.admission.check(deadline)?;
                    Box::pin(api.query(call.open::<ApiRead>()?, origin)).await
                }
                Kind::ApiQueryScoped => {
                    api.admission.check(deadline)?;
                    Box::pin(api.query(call.open::<ApiQueryScoped>()?, origin)).await
                }
                Kind::ApiExplain => {
                    api.admission.check(deadline)?;
                    Box::pin(api.explain(call.open()?, origin)).await
                }
                Kind::ApiQueries => Box::pin(api.list_queries(call.open()?)).await,
                Kind::ApiGraph => Box::pin(api.graph(call.open()?, deadline)).await,
                Kind::ApiWatch => Box::pin(api.watch(WatchCall::Plain(call.open()?))).await,
                Kind::ApiWatchFrom => Box::pin(api.watch(WatchCall::Proving(call.open()?))).await,
                Kind::ApiPlace => {
                    let _waiting = api.admission.version()?;
                    let mut call = call.open::<ApiPlace>()?;
                    let place = Box::pin(api.complete(call.request.place)).await?;
                    call.reply(&place).await
                }
                Kind::ApiCommitted => {
                    let _admitted = api.admission.write()?;
                    let mut call = call.open::<ApiCommitted>()?;
                    let reply = Box::pin(api.committed(call.request.id, deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiUpdate => {
                    api.admission.check(deadline)?;
                    let _admitted = api.admission.write()?;
                    let mut call = call.open::<ApiUpdate>()?;
                    let CountedOutcome { outcome, .. } =
                        Box::pin(api.update(&call.request, &UNRESTRICTED, false, origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiUpdateCounted => {
                    api.admission.check(deadline)?;
                    let _admitted = api.admission.write()?;
                    let mut call = call.open::<ApiUpdateCounted>()?;
                    let outcome = Box::pin(api.update(&call.request.update, &UNRESTRICTED, true, origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiUpdateScoped => {
                    api.admission.check(deadline)?;
                    let _admitted = api.admission.write()?;
                    let mut call = call.open::<ApiUpdateScoped>()?;
                    let ApiUpdateScoped { update, counted, scope } = &call.request;
                    let outcome = Box::pin(api.update(update, scope, *counted, origin)).await?;
                    call.reply(&outcome).await
                }
                Kind::ApiTransact => {
                    let _admitted = api.admission.write()?;
                    let mut call = call.open::<ApiTransact>()?;
                    let reply = Box::pin(api.transact(call.request.clone(), deadline)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiRetry => {
                    let mut call = call.open::<ApiRetry>()?;
                    // Only a check of other nodes costs anything.
                    let _admitted = (!call.request.nodes.is_empty()).then(|| api.inquiries.enter()).transpose()?;
                    let reply = Box::pin(api.requests.retry(trace, &call.request.nodes)).await?;
                    call.reply(&reply).await
                }
                Kind::ApiProgress => {
                    let _admitted = api.inquiries.enter()?;
                    let mut call = call.open::<ApiProgress>()?;
                    let is_evaluating = Box::pin(api.requests.is_evaluating(&api.views, trace, deadline)).await;
                    call.reply(&ApiProgressReply { is_evaluating }).await
                }
                Kind::ApiQuarantine => {
                    let mut call = call.open::<ApiQuarantine>()?;
                    let mut suspects = api.guard.quarantine.quarantined();
                    if !matches!(call.peer.identity, Identity::Client { role: ClientRole::Admin, .. }) {
                        suspects.iter_mut().for_each(|suspect| suspect.query.beginning.clear());
                    }
                    call.reply(&NodeSuspects { suspects }).await
                }
                Kind::ApiLoad => {
                    let _admitted = api.status_calls.enter()?;
                    let mut call = call.open::<ApiLoad>()?;
                    call.reply(&Box::pin(api.load()).await).await
                }
                Kind::ApiStatus => {
                    let _admitted = api.status_calls.enter()?;
                    let mut call = call.open::<ApiStatus>()?;
                    call.reply(&Box::pin(api.status()).await).await
                }
                Kind::ApiHealth => {
                    let _admitted = api.status_calls.enter()?;
                    let mut call = call.open::<ApiHealth>()?;
                    call.reply(&Box::pin(api.health()).await).await
                }
                Kind::ApiMetrics => {
                    let _admitted = api.status_calls.enter()?;
                    let mut call = call.open::<ApiMetrics>()?;
                    call.reply(&Box::pin(api.metrics.collect(&api.env, &api.peers, &api.directory)).await).await
                }
                other => Err(CallError::never(Code::UnknownKind, format!("api nodes do not serve {other:?}"))),
            }
        });
        Box::pin(async move { control.supervise(&env, answering).await })
    }
}
