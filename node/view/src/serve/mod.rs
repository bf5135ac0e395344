//! Answers the calls of other nodes.
//!
//! [`serve`] takes a call, and picks the view of this node that can answer it best. The view's [`service`] answers it:
//! [`queries`], [`traversals`], [`lookups`] of facts and terms, [`verdicts`] of entries, [`changes`], and [`replication`] by rows, by [`image`] or by [`cut`]. `maintenance` answers with
//! checksums.

mod changes;
mod cut;
mod image;
mod inline;
mod lookups;
mod queries;
mod replication;
mod search;
pub mod service;
mod traversals;
mod verdicts;

use super::lifecycle::instance::Instance;
use super::maintenance::erase::erase_all;
use super::refusal::Refusal;
use super::status::{SharedStatus, WATCH_EVERY, WATCH_PAUSE};
use super::storage::{CheckpointPieces, HeldRanges};
use beam_wire::env::Env;
use beam_wire::message::Kind;
use beam_wire::message::fragment::ViewSample;
use beam_wire::message::query::{ViewEstimate, ViewNext, ViewScan};
use beam_wire::message::request::{FragmentRequest, TermsRequest, TraverseRequest, ViewEvaluate};
use beam_wire::message::search::ViewSearch;
use beam_wire::message::view::{
    Served, Span, ViewBlock, ViewCheckpoint, ViewCopy, ViewCount, ViewCut, ViewDifference, ViewEffects, ViewImage,
    ViewLastFactWrite, ViewLastWrite, ViewLoad, ViewLoadReply, ViewLookup, ViewMarks, ViewPackedCheckpoint, ViewPlace,
    ViewPlaces, ViewRules, ViewState, ViewStatus, ViewStatusReply, ViewVerdict, ViewVerdicts, ViewVerify,
};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, LogIndex, Range, Space, Version};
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
        Kind::ViewErase => Box::pin(erase_all(instances, call.open()?)).await,
        Kind::ViewCopy => {
            let call: Handle<ViewCopy> = call.open()?;
            let ViewCopy { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?;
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
            let call: Handle<ViewLookup> = call.open()?;
            let ViewLookup { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?;
            service.counted(Box::pin(service.clone().lookup(call))).await
        }
        Kind::ViewTerms => {
            let call: Handle<TermsRequest> = call.open()?;
            let service = best(instances, call.request.at, |held| not_held(held, &call.request.ids).is_none())?;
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
            let call: Handle<ViewLastWrite> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().last_write(call))).await
        }
        Kind::ViewLastFactWrite => {
            let call: Handle<ViewLastFactWrite> = call.open()?;
            let service = best(instances, call.request.0.at, |_| true)?;
            service.counted(Box::pin(service.clone().last_fact_write(call))).await
        }
        Kind::ViewCount => {
            let call: Handle<ViewCount> = call.open()?;
            let ViewCount { at, space, range, .. } = call.request;
            let service = best(instances, at, |held| held.covers(space, &range))?;
            service.counted(Box::pin(service.clone().count(call))).await
        }
        _ => serve_query(instances, call).await,
    }
}

async fn serve_query(instances: Vec<Arc<Instance>>, call: Incoming) -> Result<(), CallError> {
    let trace = call.trace.trace;
    match call.kind {
        Kind::ViewEvaluate => {
            let call: Handle<ViewEvaluate> = call.open()?;
            let service = whole(instances, call.request.at)?;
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
            let call: Handle<FragmentRequest> = call.open()?;
            let service = best(instances, call.request.at, |held| held.fits(&call.request))?;
            service.counted(Box::pin(service.clone().fragment(call, trace))).await
        }
        Kind::ViewSearch => {
            let call: Handle<ViewSearch> = call.open()?;
            let service = best(instances, call.request.at, |held| held.covers(Space::Object, &call.request.range))?;
            service.counted(Box::pin(service.clone().search(call, trace))).await
        }
        Kind::ViewIndexes => Box::pin(search::define(services(instances), call.open()?)).await,
        Kind::ViewSample => {
            let call: Handle<ViewSample> = call.open()?;
            let service = best(instances, call.request.at, |held| held.covers(Space::Subject, &call.request.range))?;
            service.counted(Box::pin(service.clone().sample(call))).await
        }
        Kind::ViewTraverse => {
            let call: Handle<TraverseRequest> = call.open()?;
            let service = traversing(instances, &call.request)?;
            service.counted(Box::pin(service.clone().traverse(call))).await
        }
        Kind::ViewScan => {
            let call: Handle<ViewScan> = call.open()?;
            let service =
                best(instances, call.request.at, |held| held.covers(call.request.space, &call.request.range))?;
            service.counted(Box::pin(service.clone().scan_page(call))).await
        }
        Kind::ViewDifference => {
            let call: Handle<ViewDifference> = call.open()?;
            if call.request.limit == 0 {
                return Ok(());
            }
            let service = spanning(instances, &call.request.span)?;
            service.counted(Box::pin(service.clone().difference(call))).await
        }
        Kind::ViewEffects => {
            let call: Handle<ViewEffects> = call.open()?;
            let service = spanning(instances, &call.request.span)?;
            service.counted(Box::pin(service.clone().effects(call))).await
        }
        Kind::ViewMarks => {
            let call: Handle<ViewMarks> = call.open()?;
            let service = best(instances, call.request.at, |_| true)?;
            service.counted(Box::pin(service.clone().marks(call))).await
        }
        Kind::ViewEstimate => {
            let call: Handle<ViewEstimate> = call.open()?;
            let service = best(instances, call.request.at, |held| held.covers(Space::Subject, &call.request.range))?;
            service.counted(Box::pin(service.clone().estimate(call))).await
        }
        other => Err(Refusal::UnknownKind(other).into()),
    }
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
