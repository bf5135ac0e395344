//! The handlers of the calls for one database.

use super::Served;
use super::stages::InDatabase;
use crate::database::WantedDatabase;
use crate::settings::adding_prefixes;
use crate::write::Sender;
use beam_wire::message::api::{ApiCommitted, ApiGraph};
use beam_wire::message::history::ApiPast;
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::log::Place;
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, DifferenceRequest, RevertRequest, TransactRequest,
    VersionRequest, WatchRequest,
};
use beam_wire::message::space::ApiSize;
use beam_wire::quic::Handle;
use beam_wire::quic::dispatch::Reply;
use beam_wire::{CallError, Code};

pub(super) async fn evaluate(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiEvaluate>,
) -> Result<(), CallError> {
    let origin = served.origin.clone();
    let Some(opened) = &call.request.options.open else {
        return database.queries.query(call, origin, None).await;
    };

    let reading =
        Box::pin(served.api.transactions.read(opened, &database.sources.database.name, &origin))
            .await?;
    let is_replaced = reading.database().sources.database.id != database.sources.database.id;
    match reading.database().queries.query(call, origin, Some(&reading)).await {
        // After `NoDatabase`, the caller would resolve the name again, find the new database, and
        // fail in the same way.
        Err(error) if error.code == Code::NoDatabase && is_replaced => Err(CallError::never(
            Code::NoTransaction,
            "the database of the transaction was dropped. Begin a new transaction",
        )),
        outcome => outcome,
    }
}

pub(super) async fn plan(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiPlan>,
) -> Result<(), CallError> {
    database.queries.explain(call, served.origin.clone()).await
}

pub(super) async fn graph(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiGraph>,
) -> Result<(), CallError> {
    database.graphs.graph(call, served.deadline).await
}

pub(super) async fn version(
    (served, database): InDatabase<'_>,
    call: &mut Handle<VersionRequest>,
) -> Reply<VersionRequest> {
    let versions = &database.queries.versions;
    let deadline = served.deadline;
    versions.recent(deadline).await?;
    let VersionRequest { position, options } = &call.request;
    let version = match options.trusts_clocks || options.bounded.is_some() {
        true => versions.resolve_bounded(*position, options.bounded, deadline).await?,
        false => versions.resolve_confirmed(*position, deadline).await?,
    };
    database.sources.confirm(version, deadline).await?;
    versions.in_this_log(Place::of(version)).await
}

pub(super) async fn indexes(
    (served, database): InDatabase<'_>,
    _: &mut Handle<ApiAllIndexes>,
) -> Reply<ApiAllIndexes> {
    served.api.indexes.announce_latest(&database.sources, served.deadline).await
}

pub(super) async fn size(
    (served, database): InDatabase<'_>,
    _: &mut Handle<ApiSize>,
) -> Reply<ApiSize> {
    database.writes.quota.size(served.deadline).await
}

pub(super) async fn modify(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiModify>,
) -> Result<(), CallError> {
    let sender = Sender::of_update(&call.peer.identity, &call.request.options);
    let outcome = database.updates.update(&call.request, &sender, served.origin.clone()).await?;
    let (reply, omissions) = outcome;
    call.reply_encoded(&omissions.encode_after(&reply)).await
}

pub(super) async fn transact(
    (served, database): InDatabase<'_>,
    call: &mut Handle<TransactRequest>,
) -> Reply<TransactRequest> {
    let sender = Sender::of_transact(&call.peer.identity, &call.request.options);
    crate::transact::transact(&database.writes, &call.request, &sender, served.deadline).await
}

pub(super) async fn add_prefixes(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiAddPrefixes>,
) -> Reply<ApiAddPrefixes> {
    // The text is this node's own, so it may write the settings for any writer.
    let request = adding_prefixes(&call.request);
    let sender = Sender::of_own_text(&call.peer.identity);
    Ok(database.updates.update(&request, &sender, served.origin.clone()).await?.0.into())
}

pub(super) async fn committed(
    (served, wanted): (&Served<'_>, WantedDatabase),
    mut call: Handle<ApiCommitted>,
) -> Result<(), CallError> {
    let writes = &served.api.databases.default.writes;
    let reply = writes.committed(call.request.id, &wanted.name, served.deadline).await?;
    call.reply(&reply).await
}

pub(super) async fn past(
    (served, database): InDatabase<'_>,
    _: &mut Handle<ApiPast>,
) -> Reply<ApiPast> {
    database.history.past(served.deadline).await
}

pub(super) async fn history(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiHistoryRows>,
) -> Reply<ApiHistoryRows> {
    database.history.rows(&call.request, served.deadline).await
}

pub(super) async fn find_load(
    (served, database): InDatabase<'_>,
    call: &mut Handle<ApiFindLoad>,
) -> Reply<ApiFindLoad> {
    database.history.find_load(call.request.id, served.deadline).await
}

pub(super) async fn difference(
    (served, database): InDatabase<'_>,
    call: Handle<DifferenceRequest>,
) -> Result<(), CallError> {
    database.history.difference(call, served.deadline).await
}

pub(super) async fn revert(
    (served, database): InDatabase<'_>,
    call: Handle<RevertRequest>,
) -> Result<(), CallError> {
    let sender = Sender::of_revert(&call.peer.identity, &call.request);
    database.history.revert(call, &sender, served.deadline).await
}

pub(super) async fn watch(
    (_, database): InDatabase<'_>,
    call: Handle<WatchRequest>,
) -> Result<(), CallError> {
    database.watches.watch(call).await
}
