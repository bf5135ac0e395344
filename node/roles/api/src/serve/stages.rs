//! Finds the database of a call, before its handler runs.

use super::Served;
use crate::database::{ATTEMPTS_MAX, Database, WantedDatabase};
use beam_wire::message::Call;
use beam_wire::message::api::ApiGraph;
use beam_wire::message::history::ApiPast;
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, DifferenceRequest, RevertRequest, TransactRequest,
    VersionRequest, WatchRequest,
};
use beam_wire::message::space::ApiSize;
use beam_wire::quic::Handle;
use beam_wire::quic::dispatch::{Answer, Unopened};
use beam_wire::{CallError, Code, Position};

/// A request for one database.
pub(super) trait DatabaseCall: Call {
    /// The position that the request reads. The name of its database is resolved there.
    fn position(&self) -> Position {
        Position::Latest
    }
}

macro_rules! positions {
    ($request:ident: $($type:ty $(=> $position:expr)?,)+) => {
        $(impl DatabaseCall for $type {
            $(fn position(&self) -> Position {
                let $request = self;
                $position
            })?
        })+
    };
}

positions! { it:
    ApiEvaluate => it.position,
    ApiPlan => it.position,
    ApiGraph => it.position,
    VersionRequest => it.position,
    ApiHistoryRows => it.history.until,
    DifferenceRequest => Position::Exact(it.difference.until),
    WatchRequest => Position::Exact(it.place.version),
    ApiModify,
    TransactRequest,
    ApiAddPrefixes,
    RevertRequest,
    ApiAllIndexes,
    ApiSize,
    ApiPast,
    ApiFindLoad,
}

/// What the handler of a call for one database gets.
pub(super) type InDatabase<'a> = (&'a Served<'a>, &'a Database);

/// Runs a handler, and runs it again if it fails with `NoDatabase` and the name now means another
/// database. So the handler may return that error only while it has changed nothing and sent no
/// reply.
pub(super) async fn in_database<C: DatabaseCall>(
    served: &Served<'_>,
    call: Unopened<C>,
    handler: impl for<'a> Fn(InDatabase<'a>, &'a mut Handle<C>) -> Answer<'a>,
) -> Result<(), CallError> {
    attempt(served, call, handler).await.map(drop)
}

/// Runs a handler that returns a single reply, and sends that reply. After `NoDatabase`, the
/// handler runs again, under the rules of [`in_database`].
pub(super) async fn replies_in_database<C: DatabaseCall<Reply: Sync>>(
    served: &Served<'_>,
    call: Unopened<C>,
    handler: impl for<'a> Fn(InDatabase<'a>, &'a mut Handle<C>) -> Answer<'a, C::Reply>,
) -> Result<(), CallError> {
    let (reply, mut call) = attempt(served, call, handler).await?;
    call.reply(&reply).await
}

async fn attempt<C: DatabaseCall, T>(
    served: &Served<'_>,
    call: Unopened<C>,
    handler: impl for<'a> Fn(InDatabase<'a>, &'a mut Handle<C>) -> Answer<'a, T>,
) -> Result<(T, Handle<C>), CallError> {
    let databases = &served.api.databases;
    let deadline = served.deadline;
    let (wanted, mut call) = WantedDatabase::of(call.call, C::position)?;
    let mut database = databases.find(&wanted, deadline).await?;
    for _ in 0..ATTEMPTS_MAX {
        match handler((served, &database), &mut call).await {
            Err(error) if error.code == Code::NoDatabase => {}
            outcome => return Ok((outcome?, call)),
        }
        database = Box::pin(databases.find_again(&wanted, &database, deadline)).await?;
    }
    Err(wanted.unsettled())
}

/// The stage of a handler that cannot run again. Its database is first confirmed at the position of
/// the call.
pub(super) async fn confirmed<C: DatabaseCall>(
    served: &Served<'_>,
    call: Unopened<C>,
    handler: impl for<'a> FnOnce(InDatabase<'a>, Handle<C>) -> Answer<'a>,
) -> Result<(), CallError> {
    let (database, call) =
        served.api.databases.confirmed(call.call, served.deadline, C::position).await?;
    handler((served, &database), call).await.map_err(|error| database.with_name(error))
}

/// The stage of a handler that needs only the name of its database, which may have been dropped.
pub(super) async fn by_name<'a, C: Call>(
    served: &'a Served<'a>,
    call: Unopened<C>,
    handler: impl FnOnce((&'a Served<'a>, WantedDatabase), Handle<C>) -> Answer<'a>,
) -> Result<(), CallError> {
    let (wanted, call) = WantedDatabase::of(call.call, |_| Position::Latest)?;
    handler((served, wanted), call).await
}

/// The stage of a handler that must learn the position of its call before it can open it.
pub(super) async fn unopened<'a, C: Call>(
    served: &'a Served<'a>,
    call: Unopened<C>,
    handler: impl FnOnce(&'a Served<'a>, Unopened<C>) -> Answer<'a>,
) -> Result<(), CallError> {
    handler(served, call).await
}
