//! The handlers of the calls about open transactions.

use super::step::Input;
use crate::database::WantedDatabase;
use crate::serve::Served;
use crate::write::Sender;
use beam_wire::message::open::{ApiBegin, ApiCommit, ApiKeepAlive, ApiRollback, ApiStep, not_open};
use beam_wire::quic::Handle;
use beam_wire::quic::dispatch::Unopened;
use beam_wire::{CallError, Position};

/// The node, and the database that the call names.
type Named<'a> = (&'a Served<'a>, WantedDatabase);

pub(crate) async fn begin(served: &Served<'_>, call: Unopened<ApiBegin>) -> Result<(), CallError> {
    let Served { api, deadline, .. } = *served;
    let began =
        api.databases.default.writes.versions.resolve_snapshot(Position::Recent, deadline).await?;
    // Views may not have applied a drop that this node has just acknowledged.
    let position = |_: &ApiBegin| Position::AtLeast(began);
    let (database, mut call) = api.databases.confirmed(call.call, deadline, position).await?;
    let key =
        api.transactions.begin(database, began, call.peer.identity.name(), call.request.clone())?;
    call.reply(&key).await
}

pub(crate) async fn step(
    (served, wanted): Named<'_>,
    mut call: Handle<ApiStep>,
) -> Result<(), CallError> {
    let ApiStep { transaction: opened, sparql, options } = call.request.clone();
    let sender = Sender::of_update(&call.peer.identity, &options);
    let transaction = served.api.transactions.find(&opened, &wanted.name)?;

    let input = match sparql {
        Some(sparql) => Input::Update(sparql),
        None => Input::Edits(&mut call),
    };
    let stepping = transaction.step(input, options, sender, &served.origin);
    let reply = stepping.await.map_err(|error| transaction.database.with_name(error))?;
    drop(transaction);
    let (reply, omissions) = reply;
    call.reply_encoded(&omissions.encode_after(&reply)).await
}

pub(crate) async fn keep_alive(
    (served, wanted): Named<'_>,
    mut call: Handle<ApiKeepAlive>,
) -> Result<(), CallError> {
    served.api.transactions.find(&call.request.transaction, &wanted.name)?;
    call.reply(&()).await
}

pub(crate) async fn commit(
    (served, wanted): Named<'_>,
    mut call: Handle<ApiCommit>,
) -> Result<(), CallError> {
    let Served { api, origin, .. } = served;
    let version = api
        .transactions
        .commit(&api.databases, &wanted, &call.request, &call.peer.identity, origin.clone())
        .await?;
    call.reply(&version).await
}

pub(crate) async fn roll_back(
    (served, wanted): Named<'_>,
    mut call: Handle<ApiRollback>,
) -> Result<(), CallError> {
    let transaction = served.api.transactions.find(&call.request.transaction, &wanted.name)?;
    transaction.progress.lock().await.take().ok_or_else(not_open)?;
    drop(transaction);
    call.reply(&()).await
}
