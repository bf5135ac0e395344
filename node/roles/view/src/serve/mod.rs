//! The table of the calls that a view node answers.
//!
//! Most are for one view. [`choose`] picks it, and its [`service`] answers: [`queries`],
//! [`traversals`], [`lookups`] of facts and terms, [`verdicts`] of entries, [`changes`],
//! [`databases`], and [`replication`] by rows, by [`image`] or by [`cut`]. `maintenance` answers
//! with checksums.

mod changes;
mod choose;
mod crowding;
mod cut;
mod databases;
mod image;
mod indexes;
mod inline;
mod lookups;
mod queries;
mod replication;
mod report;
mod search;
pub mod service;
mod traversals;
mod verdicts;
mod windows;

use crate::lifecycle::role::ViewRole;
use crate::maintenance::erase::erase_all;
use crate::refusal::Refusal;
use beam_wire::database::Erasure;
use beam_wire::message::Call;
use beam_wire::message::database::{DatabaseKey, ViewDatabases};
use beam_wire::message::fragment::ViewSample;
use beam_wire::message::indexes::ViewAllIndexes;
use beam_wire::message::query::{ViewEstimate, ViewNext, ViewScan};
use beam_wire::message::request::{
    CheckpointRequest, FragmentRequest, LastWriteRequest, TermsRequest, TraverseRequest,
    ViewEvaluate,
};
use beam_wire::message::search::ViewSearch;
use beam_wire::message::spatial::ViewSearchWindows;
use beam_wire::message::view::{
    ViewBlock, ViewCopy, ViewCount, ViewCut, ViewDifference, ViewDrop, ViewEffects, ViewErase,
    ViewHold, ViewImage, ViewInstances, ViewLoad, ViewLookup, ViewMarks, ViewPlaces, ViewProblems,
    ViewRules, ViewSave, ViewStatus, ViewVerdict, ViewVerdicts, ViewVerify,
};
use beam_wire::quic::dispatch::{Answer, Unopened, replies, streams};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, DatabaseId, dispatch};
use choose::{ViewCall, choose, services};
use service::ViewService;
use std::sync::Arc;

/// Answers one call of a kind that belongs to views.
pub fn serve(role: &Arc<ViewRole>, call: Incoming) -> Answer<'_> {
    dispatch!(role, call, {
        ViewStatus => streams(report::status),
        ViewPlaces => streams(report::places),
        ViewProblems => replies(report::problems),
        ViewRules => replies(report::rules),
        ViewLoad => replies(report::load),
        ViewInstances => streams(ViewRole::report),
        ViewSave => replies(ViewRole::serve_save),
        ViewHold => replies(ViewRole::serve_hold),
        ViewDrop => replies(ViewRole::serve_drop),
        ViewErase => on_all_views(erase),
        ViewAllIndexes => on_all_views(define_indexes),

        ViewEvaluate => reads(ViewService::query),
        ViewNext => streams(next_page),
        FragmentRequest => reads(ViewService::fragment),
        ViewLookup => reads(ViewService::lookup),
        TermsRequest => reads(ViewService::terms),
        ViewCount => reads(ViewService::count),
        ViewEstimate => reads(ViewService::estimate),
        ViewSample => reads(ViewService::sample),
        ViewScan => reads(ViewService::scan_page),
        TraverseRequest => reads(ViewService::traverse),
        ViewSearch => reads(ViewService::search),
        ViewSearchWindows => reads(ViewService::search_windows),
        ViewDatabases => reads(ViewService::databases),

        ViewVerdict => reads(ViewService::verdict),
        ViewVerdicts => reads(ViewService::verdicts),
        LastWriteRequest => reads(ViewService::last_write),
        ViewDifference => reads(ViewService::difference),
        ViewEffects => reads(ViewService::effects),
        ViewMarks => reads(ViewService::marks),

        ViewCopy => replicates(ViewService::copy),
        CheckpointRequest => replicates(ViewService::checkpoint),
        ViewCut => replicates(ViewService::cut),
        ViewImage => replicates(ViewService::image),
        ViewBlock => replicates(ViewService::block),
        ViewVerify => replicates(ViewService::verify),
        _ => Box::pin(std::future::ready(Err(Refusal::UnknownKind(call.kind).into()))),
    })
}

/// The stage of a read, which counts towards the limit of calls.
async fn reads<C: ViewCall>(
    role: &ViewRole,
    call: Unopened<C>,
    handler: impl FnOnce(ViewService, Handle<C>) -> Answer<'static>,
) -> Result<(), CallError> {
    let (service, call) = open(role, call)?;
    service.counted(handler(service.clone(), call)).await
}

/// The stage of a call that copies or checks a replica. A busy view does not refuse it.
async fn replicates<C: ViewCall>(
    role: &ViewRole,
    call: Unopened<C>,
    handler: impl FnOnce(ViewService, Handle<C>) -> Answer<'static>,
) -> Result<(), CallError> {
    let (service, call) = open(role, call)?;
    service.while_open(handler(service.clone(), call)).await
}

/// Opens a call, and picks its view and its database.
fn open<C: ViewCall>(
    role: &ViewRole,
    call: Unopened<C>,
) -> Result<(ViewService, Handle<C>), CallError> {
    let (database, call) = open_in_database(call)?;
    let service = choose(role.views(), call.request.need())?;
    Ok((service.of(database.unwrap_or(DatabaseId::DEFAULT)), call))
}

fn open_in_database<C: Call>(
    call: Unopened<C>,
) -> Result<(Option<DatabaseId>, Handle<C>), CallError> {
    let (database, call) = call.call.open_in_database()?;
    Ok((database.as_ref().map(DatabaseKey::id).transpose()?, call))
}

/// The stage of a call for all views of the node. The handler gets the database that the call
/// names.
async fn on_all_views<'a, C: Call>(
    role: &'a ViewRole,
    call: Unopened<C>,
    handler: impl FnOnce(&'a ViewRole, (Option<DatabaseId>, Handle<C>)) -> Answer<'a>,
) -> Result<(), CallError> {
    handler(role, open_in_database(call)?).await
}

async fn erase(
    role: &ViewRole,
    (database, call): (Option<DatabaseId>, Handle<ViewErase>),
) -> Result<(), CallError> {
    erase_all(role.views(), database.map_or(Erasure::All, Erasure::Only), call).await
}

async fn define_indexes(
    role: &ViewRole,
    (database, call): (Option<DatabaseId>, Handle<ViewAllIndexes>),
) -> Result<(), CallError> {
    indexes::define(services(role.views()), database.unwrap_or(DatabaseId::DEFAULT), call).await
}

/// Goes on with a query in the view that has parked it.
async fn next_page(role: &Arc<ViewRole>, call: Handle<ViewNext>) -> Result<(), CallError> {
    let parked = services(role.views())
        .into_iter()
        .find_map(|service| Some((service.cursors.take(call.request.cursor)?, service)));
    if call.request.close {
        return Ok(());
    }
    let (slices, service) = parked.ok_or(Refusal::NoCursor)?;
    service.counted(Box::pin(service.clone().page(call, slices, false))).await
}
