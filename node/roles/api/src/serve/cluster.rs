//! The handlers of the calls about the whole cluster.

use super::Served;
use crate::status::without_counts;
use crate::write::Sender;
use beam_wire::CallError;
use beam_wire::message::age::ApiAge;
use beam_wire::message::api::{ApiLoad, ApiPlace, ApiStatus};
use beam_wire::message::contain::{
    ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, NodeSuspects,
};
use beam_wire::message::database::{ApiChangeDatabase, ApiDatabases};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::history::ApiVersionAt;
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::open::ApiTransactions;
use beam_wire::message::ownership::ApiBackupDetails;
use beam_wire::message::query::ApiQueries;
use beam_wire::message::repairs::ApiRepairs;
use beam_wire::message::vitals::{ApiReady, ApiVitals, ApiVitalsReply};
use beam_wire::quic::Handle;
use beam_wire::quic::dispatch::Reply;

pub(super) async fn place(served: &Served<'_>, call: &mut Handle<ApiPlace>) -> Reply<ApiPlace> {
    served.api.versions.complete(call.request.place).await
}

pub(super) async fn version_at(
    served: &Served<'_>,
    call: &mut Handle<ApiVersionAt>,
) -> Reply<ApiVersionAt> {
    served.api.databases.default.history.version_at(call.request.time, served.deadline).await
}

pub(super) async fn databases(
    served: &Served<'_>,
    call: Handle<ApiDatabases>,
) -> Result<(), CallError> {
    served.api.databases.list(call, served.deadline).await
}

pub(super) async fn change_database(
    served: &Served<'_>,
    call: &mut Handle<ApiChangeDatabase>,
) -> Reply<ApiChangeDatabase> {
    let databases = &served.api.databases;
    let sender = Sender::of_empty(&call.peer.identity, call.request.user.clone());
    let (version, dropped) =
        databases.default.writes.change_catalog(&call.request, &sender, served.deadline).await?;
    if let Some(dropped) = dropped {
        databases.close_dropped(&dropped);
    }
    Ok(version)
}

pub(super) async fn queries(
    served: &Served<'_>,
    call: Handle<ApiQueries>,
) -> Result<(), CallError> {
    served.api.databases.default.queries.list_queries(call).await
}

pub(super) async fn transactions(
    served: &Served<'_>,
    call: Handle<ApiTransactions>,
) -> Result<(), CallError> {
    served.api.transactions.list(call).await
}

pub(super) async fn retry(served: &Served<'_>, call: &mut Handle<ApiRetry>) -> Reply<ApiRetry> {
    // Only a retry that names other nodes has to ask them, so only that counts as an inquiry.
    let _admitted =
        (!call.request.nodes.is_empty()).then(|| served.api.inquiries.enter()).transpose()?;
    served.api.requests.retry(call.trace.trace, &call.request.nodes).await
}

pub(super) async fn progress(
    served: &Served<'_>,
    call: &mut Handle<ApiProgress>,
) -> Reply<ApiProgress> {
    let api = served.api;
    let is_evaluating =
        api.requests.is_evaluating(&api.status.views, call.trace.trace, served.deadline).await;
    Ok(ApiProgressReply { is_evaluating })
}

pub(super) async fn quarantine(
    served: &Served<'_>,
    call: &mut Handle<ApiQuarantine>,
) -> Reply<ApiQuarantine> {
    let mut suspects = served.api.quarantine.quarantined();
    if !call.grant().sees_cluster() {
        suspects.clear();
    }
    if !call.grant().is_cluster_admin(&call.peer.identity) {
        suspects.iter_mut().for_each(|suspect| suspect.query.beginning.clear());
    }
    Ok(NodeSuspects { suspects })
}

pub(super) async fn load(served: &Served<'_>, call: &mut Handle<ApiLoad>) -> Reply<ApiLoad> {
    let status = &served.api.status;
    Ok(if call.grant().sees_cluster() { status.load().await } else { status.load_without_counts() })
}

pub(super) async fn status(served: &Served<'_>, call: &mut Handle<ApiStatus>) -> Reply<ApiStatus> {
    let status = served.api.status.status().await;
    Ok(if call.grant().sees_cluster() { status } else { without_counts(status) })
}

pub(super) async fn health(served: &Served<'_>, _: &mut Handle<ApiHealth>) -> Reply<ApiHealth> {
    Ok(served.api.status.health().await)
}

pub(super) async fn repairs(served: &Served<'_>, _: &mut Handle<ApiRepairs>) -> Reply<ApiRepairs> {
    served.api.status.repairs().await
}

pub(super) async fn vitals(served: &Served<'_>, _: &mut Handle<ApiVitals>) -> Reply<ApiVitals> {
    Ok(ApiVitalsReply { nodes: served.api.status.vitals().await })
}

pub(super) async fn ready(served: &Served<'_>, call: &mut Handle<ApiReady>) -> Reply<ApiReady> {
    crate::ready::check(&served.api.databases.default, &call.request, served.deadline).await
}

pub(super) async fn age(served: &Served<'_>, _: &mut Handle<ApiAge>) -> Reply<ApiAge> {
    served.api.databases.default.queries.versions.age(served.deadline).await
}

pub(super) async fn backups(
    served: &Served<'_>,
    call: &mut Handle<ApiBackupDetails>,
) -> Reply<ApiBackupDetails> {
    served.api.backups.answer(call.request.archived, served.deadline).await
}

pub(super) async fn metrics(served: &Served<'_>, _: &mut Handle<ApiMetrics>) -> Reply<ApiMetrics> {
    Ok(served.api.status.metrics().await)
}
