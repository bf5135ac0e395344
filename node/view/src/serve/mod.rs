//! Answers the calls of other nodes.
//!
//! [`serve`] takes a call, and picks the view of this node that can answer it best. The view's [`service`] answers it:
//! [`queries`], [`traversals`], [`lookups`] of facts and terms, [`verdicts`] of entries, [`changes`], [`databases`], and [`replication`] by rows, by [`image`] or by [`cut`]. `maintenance` answers with
//! checksums.

mod changes;
mod crowding;
mod cut;
mod databases;
mod image;
mod indexes;
mod inline;
mod lookups;
mod queries;
mod replication;
mod search;
pub mod service;
mod traversals;
mod verdicts;
mod windows;

use super::lifecycle::instance::Instance;
use super::maintenance::erase::erase_all;
use super::refusal::Refusal;
use super::status::{SharedStatus, WATCH_EVERY, WATCH_PAUSE};
use beam_store::{CheckpointPieces, HeldRanges};
use beam_wire::database::Erasure;
use beam_wire::env::Env;
use beam_wire::message::database::{DatabaseKey, ViewDatabases};
use beam_wire::message::fragment::ViewSample;
use beam_wire::message::query::{ViewEstimate, ViewNext, ViewScan};
use beam_wire::message::request::{FragmentRequest, TermsRequest, TraverseRequest, ViewEvaluate};
use beam_wire::message::search::ViewSearch;
use beam_wire::message::spatial::ViewSearchWindows;
use beam_wire::message::view::{
    Served, Span, ViewBlock, ViewCheckpoint, ViewCopy, ViewCount, ViewCut, ViewDifference, ViewEffects, ViewImage,
    ViewLastFactWrite, ViewLastWrite, ViewLoad, ViewLoadReply, ViewLookup, ViewMarks, ViewPackedCheckpoint, ViewPlace,
    ViewPlaces, ViewRules, ViewState, ViewStatus, ViewStatusReply, ViewVerdict, ViewVerdicts, ViewVerify,
};
use beam_wire::message::{Call, Kind};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, DatabaseId, LogIndex, Range, Space, Version};
use service::{ViewService, not_held};
use std::sync::Arc;

/// Answers one call of a kind that belongs to views, from the view that can answer it best.
pub async fn serve(env: Env, instances: Vec<Arc<Instance>>, call: Incoming) -> Result<(), CallError> {
    match call.kind {
        Kind::ViewStatus => {
            let status = instances.first().ok_or(Refusal::NoData)?.shared_status().clone();
            // A watch may last forever, and must not keep the views from being dropped.
            drop(instances);
            Box::pin(report_status(env, status, call.open()?)).await
        }
        Kind::ViewLoad => {
            let mut call: Handle<ViewLoad> = call.open()?;
            let loads = instances.iter().map(|instance| instance.shared_status().load());
            call.reply(&loads.fold(ViewLoadReply::default(), sum)).await
        }
        Kind::ViewRules => {
            let mut call: Handle<ViewRules> = call.open()?;
            // A view without data replies that it has read no entries.
            let rules = instances.iter().map(|instance| instance.shared_status().rules()).max_by_key(|rules| rules.at);
            call.reply(&rules.ok_or(Refusal::NoData)?).await
        }
        Kind::ViewPlaces => Box::pin(report_places(instances, call.open()?)).await,
        Kind::ViewErase => {
            let (database, call) = call.open_in_database()?;
            let erasure = database.as_ref().map(DatabaseKey::id).transpose()?.map_or(Erasure::All, Erasure::Only);
            Box::pin(erase_all(instances, erasure, call)).await
        }
        Kind::ViewDatabases => {
            let call: Handle<ViewDatabases> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().databases(call))).await
        }
        Kind::ViewCopy => {
            let (database, call) = open::<ViewCopy>(call)?;
            let ViewCopy { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?.of(database);
            service.while_open(Box::pin(service.clone().copy(call))).await
        }
        Kind::ViewCheckpoint => {
            let call: Handle<ViewCheckpoint> = call.open()?;
            let epoch = call.request.epoch;
            let service = with_newest_checkpoint(instances)?;
            service.while_open(Box::pin(service.clone().checkpoint(call, epoch, CheckpointPieces::chunk))).await
        }
        Kind::ViewPackedCheckpoint => {
            let call: Handle<ViewPackedCheckpoint> = call.open()?;
            let epoch = call.request.epoch;
            let service = with_newest_checkpoint(instances)?;
            service.while_open(Box::pin(service.clone().checkpoint(call, epoch, CheckpointPieces::packed_chunk))).await
        }
        Kind::ViewCut => {
            let call: Handle<ViewCut> = call.open()?;
            let service = exactly(instances, &call.request.serves)?;
            service.while_open(Box::pin(service.clone().cut(call))).await
        }
        Kind::ViewImage => {
            let call: Handle<ViewImage> = call.open()?;
            let service = exactly(instances, &call.request.serves)?;
            service.while_open(Box::pin(service.clone().image(call))).await
        }
        Kind::ViewBlock => {
            let call: Handle<ViewBlock> = call.open()?;
            let service = exactly(instances, &call.request.serves)?;
            service.while_open(Box::pin(service.clone().block(call))).await
        }
        Kind::ViewVerify => {
            let call: Handle<ViewVerify> = call.open()?;
            let service = exactly(instances, &call.request.serves)?;
            service.while_open(Box::pin(service.clone().verify(call))).await
        }
        Kind::ViewLookup => {
            let (database, call) = open::<ViewLookup>(call)?;
            let ViewLookup { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?.of(database);
            service.counted(Box::pin(service.clone().lookup(call))).await
        }
        Kind::ViewTerms => {
            let (database, call) = open::<TermsRequest>(call)?;
            let service =
                best(instances, call.request.at, |held| not_held(held, &call.request.ids).is_none())?.of(database);
            service.counted(Box::pin(service.clone().terms(call))).await
        }
        Kind::ViewVerdict => {
            let call: Handle<ViewVerdict> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().verdict(call))).await
        }
        Kind::ViewVerdicts => {
            let call: Handle<ViewVerdicts> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().verdicts(call))).await
        }
        Kind::ViewLastWrite => {
            let (database, call) = open::<ViewLastWrite>(call)?;
            let service = best(instances, call.request.at, |_| true)?.of(database);
            service.counted(Box::pin(service.clone().last_write(call))).await
        }
        Kind::ViewLastFactWrite => {
            let (database, call) = open::<ViewLastFactWrite>(call)?;
            let service = best(instances, call.request.0.at, |_| true)?.of(database);
            service.counted(Box::pin(service.clone().last_fact_write(call))).await
        }
        Kind::ViewCount => {
            let (database, call) = open::<ViewCount>(call)?;
            let ViewCount { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?.of(database);
            service.counted(Box::pin(service.clone().count(call))).await
        }
        _ => serve_query(instances, call).await,
    }
}

async fn serve_query(instances: Vec<Arc<Instance>>, call: Incoming) -> Result<(), CallError> {
    let trace = call.trace.trace;
    match call.kind {
        Kind::ViewEvaluate => {
            let (database, call) = open::<ViewEvaluate>(call)?;
            let service = whole(instances, call.request.at)?.of(database);
            service.counted(Box::pin(service.clone().query(call, trace))).await
        }
        Kind::ViewNext => {
            let call: Handle<ViewNext> = call.open()?;
            let parked = services(instances)
                .into_iter()
                .find_map(|service| Some((service.cursors.take(call.request.cursor)?, service)));
            if call.request.close {
                return Ok(());
            }
            let (slices, service) = parked.ok_or(Refusal::NoCursor)?;
            service.counted(Box::pin(service.clone().page(call, slices, false))).await
        }
        Kind::ViewPartial => {
            let (database, call) = open::<FragmentRequest>(call)?;
            let service = best(instances, call.request.at, |held| held.fits(&call.request))?.of(database);
            service.counted(Box::pin(service.clone().fragment(call, trace))).await
        }
        Kind::ViewSearch => {
            let (database, call) = open::<ViewSearch>(call)?;
            let service =
                best(instances, call.request.at, |held| held.covers(Space::Object, &call.request.range))?.of(database);
            service.counted(Box::pin(service.clone().search(call, trace))).await
        }
        Kind::ViewIndexes => {
            let (database, call) = open(call)?;
            Box::pin(indexes::define_texts(services(instances), database, call)).await
        }
        Kind::ViewAllIndexes => {
            let (database, call) = open(call)?;
            Box::pin(indexes::define_all(services(instances), database, call)).await
        }
        Kind::ViewSearchWindows => {
            let (database, call) = open::<ViewSearchWindows>(call)?;
            let service =
                best(instances, call.request.at, |held| held.covers(Space::Object, &call.request.range))?.of(database);
            service.counted(Box::pin(service.clone().search_windows(call))).await
        }
        Kind::ViewSample => {
            let (database, call) = open::<ViewSample>(call)?;
            let service =
                best(instances, call.request.at, |held| held.covers(Space::Subject, &call.request.range))?.of(database);
            service.counted(Box::pin(service.clone().sample(call))).await
        }
        Kind::ViewTraverse => {
            let (database, call) = open::<TraverseRequest>(call)?;
            let service = traversing(instances, &call.request)?.of(database);
            service.counted(Box::pin(service.clone().traverse(call))).await
        }
        Kind::ViewScan => {
            let (database, call) = open::<ViewScan>(call)?;
            let service =
                best(instances, call.request.at, |held| held.covers(call.request.space, &call.request.range))?
                    .of(database);
            service.counted(Box::pin(service.clone().scan_page(call))).await
        }
        Kind::ViewDifference => {
            let (database, call) = open::<ViewDifference>(call)?;
            if call.request.limit == 0 {
                return Ok(());
            }
            let service = spanning(instances, &call.request.span)?.of(database);
            service.counted(Box::pin(service.clone().difference(call))).await
        }
        Kind::ViewEffects => {
            let (database, call) = open::<ViewEffects>(call)?;
            let service = spanning(instances, &call.request.span)?.of(database);
            service.counted(Box::pin(service.clone().effects(call))).await
        }
        Kind::ViewMarks => {
            let call: Handle<ViewMarks> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().marks(call))).await
        }
        Kind::ViewEstimate => {
            let (database, call) = open::<ViewEstimate>(call)?;
            let service =
                best(instances, call.request.at, |held| held.covers(Space::Subject, &call.request.range))?.of(database);
            service.counted(Box::pin(service.clone().estimate(call))).await
        }
        other => Err(Refusal::UnknownKind(other).into()),
    }
}

/// Opens a call that is for one database.
fn open<C: Call>(call: Incoming) -> Result<(DatabaseId, Handle<C>), CallError> {
    let (database, call) = call.open_in_database()?;
    Ok((database.map_or(Ok(DatabaseId::DEFAULT), |database| database.id())?, call))
}

/// The best view for a whole query.
fn whole(instances: Vec<Arc<Instance>>, at: Version) -> Result<ViewService, Refusal> {
    best(instances, at, |held| Space::ALL.iter().all(|space| held.covers(*space, &Range::ALL)))
}

/// The best view for the changes of a span.
fn spanning(instances: Vec<Arc<Instance>>, span: &Span) -> Result<ViewService, Refusal> {
    best(instances, Version { index: span.after, ..span.at }, |held| held.covers(Space::Subject, &span.range))
}

/// The best view for a traversal.
fn traversing(instances: Vec<Arc<Instance>>, request: &TraverseRequest) -> Result<ViewService, Refusal> {
    let TraverseRequest { at, range, .. } = request;
    best(instances, *at, |held| held.covers(Space::Subject, range) && held.covers(Space::Object, range))
}

/// The services of all views that have data. Takes the instances by value, so that a call in progress does not keep
/// other views from being dropped or rebuilt.
fn services(instances: Vec<Arc<Instance>>) -> Vec<ViewService> {
    instances.iter().filter_map(|instance| instance.service()).collect()
}

/// The view that can answer best: it holds the requested data, can still read the version, and is not about to stop.
fn best(
    instances: Vec<Arc<Instance>>,
    at: Version,
    holds: impl Fn(&HeldRanges) -> bool,
) -> Result<ViewService, Refusal> {
    if let [only] = &instances[..] {
        return only.service().ok_or(Refusal::NoData);
    }
    let rank = |service: &ViewService| rank(holds(&service.held), &service.status.reply(), at.index);
    services(instances).into_iter().min_by_key(rank).ok_or(Refusal::NoData)
}

fn rank(holds: bool, status: &ViewStatusReply, at: LogIndex) -> impl Ord + use<> {
    let state = match status.state {
        ViewState::Serving => 0,
        ViewState::Draining => 1,
        ViewState::Booting | ViewState::Damaged => 2,
    };
    (!holds, status.oldest > at, state, status.applied < at)
}

fn with_newest_checkpoint(instances: Vec<Arc<Instance>>) -> Result<ViewService, Refusal> {
    services(instances).into_iter().max_by_key(|service| service.status.reply().checkpoint).ok_or(Refusal::NoData)
}

/// The view that holds exactly these ranges. Takes the instances by value, as [`services`] does.
fn exactly(instances: Vec<Arc<Instance>>, serves: &[Served]) -> Result<ViewService, Refusal> {
    let instance = instances.iter().find(|instance| instance.shared_status().serves() == serves);
    let instance = instance.ok_or(Refusal::RangesChanged)?;
    instance.service().ok_or_else(|| match instance.shared_status().damage() {
        Some(why) if why.is_damage() => Refusal::NotRebuilt(why),
        Some(why) => Refusal::of_stopped_view(why),
        None => Refusal::NoData,
    })
}

fn sum(a: ViewLoadReply, b: ViewLoadReply) -> ViewLoadReply {
    ViewLoadReply {
        calls: a.calls + b.calls,
        answered: a.answered + b.answered,
        cancelled: a.cancelled + b.cancelled,
        refused: a.refused + b.refused,
    }
}

async fn report_places(instances: Vec<Arc<Instance>>, mut call: Handle<ViewPlaces>) -> Result<(), CallError> {
    for instance in instances {
        let shared = instance.shared_status();
        let place = match instance.service() {
            Some(service) => service.store.place(),
            None => shared.resting_place(),
        };
        call.reply(&ViewPlace { status: shared.reply(), place, rollback: shared.rollback() }).await?;
    }
    Ok(())
}

async fn report_status(env: Env, status: Arc<SharedStatus>, mut call: Handle<ViewStatus>) -> Result<(), CallError> {
    loop {
        let version = status.version();
        call.reply(&status.reply()).await?;
        if !call.request.watch {
            return Ok(());
        }
        env.sleep(WATCH_PAUSE).await;
        // Without a change, the next message is a heartbeat.
        let _ = env.timeout(WATCH_EVERY - WATCH_PAUSE, status.changed_since(version)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::view;

    #[test]
    fn views_that_can_answer_come_first_and_those_that_stay_before_those_that_stop() {
        let status = |state, oldest, applied| {
            let mut view = view("v", &[], applied);
            view.set(|status| (status.state, status.oldest) = (state, LogIndex(oldest)));
            view.status
        };
        let ranked = |holds, state, oldest, applied| rank(holds, &status(state, oldest, applied), LogIndex(50));
        use ViewState::*;
        let order = [
            ranked(true, Serving, 0, 60),
            ranked(true, Serving, 0, 49),
            ranked(true, Draining, 0, 60),
            ranked(true, Booting, 0, 60),
            ranked(true, Booting, 0, 49),
            ranked(true, Serving, 51, 60),
            ranked(false, Serving, 0, 60),
        ];
        assert!(order.is_sorted());
    }
}
