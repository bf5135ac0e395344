//! Picks the view of this node that can answer a call best.

use super::service::{ViewService, not_held};
use crate::lifecycle::instance::Instance;
use crate::refusal::Refusal;
use beam_store::HeldRanges;
use beam_wire::message::Call;
use beam_wire::message::database::ViewDatabases;
use beam_wire::message::fragment::ViewSample;
use beam_wire::message::query::{ViewEstimate, ViewScan};
use beam_wire::message::request::{
    CheckpointRequest, FragmentRequest, LastWriteRequest, TermsRequest, TraverseRequest,
    ViewEvaluate,
};
use beam_wire::message::search::ViewSearch;
use beam_wire::message::spatial::ViewSearchWindows;
use beam_wire::message::view::{
    Served, Span, ViewBlock, ViewCopy, ViewCount, ViewCut, ViewDifference, ViewEffects, ViewImage,
    ViewLookup, ViewMarks, ViewState, ViewStatusReply, ViewVerdict, ViewVerdicts, ViewVerify,
};
use beam_wire::{LogIndex, Range, Space, TermId, Version};
use std::sync::Arc;

/// What a view must have to answer a request.
pub(super) enum Need<'a> {
    /// Only the version, such as for a verdict.
    Version(Version),
    Range(Version, Space, &'a Range),
    /// A range of both subjects and objects.
    BothEnds(Version, &'a Range),
    Everything(Version),
    Terms(Version, &'a [TermId]),
    Fragment(&'a FragmentRequest),
    Changes(&'a Span),
    /// These ranges and no others.
    Exactly(&'a [Served]),
    NewestCheckpoint,
}

/// A request that one view answers.
pub(super) trait ViewCall: Call {
    fn need(&self) -> Need<'_>;
}

macro_rules! needs {
    ($request:ident: $($type:ty => $need:expr,)+) => {
        $(impl ViewCall for $type {
            fn need(&self) -> Need<'_> {
                let $request = self;
                $need
            }
        })+
    };
}

needs! { it:
    ViewDatabases => Need::Version(it.at),
    ViewVerdict => Need::Version(it.at),
    ViewVerdicts => Need::Version(it.at),
    ViewMarks => Need::Version(it.at),
    LastWriteRequest => Need::Version(it.read.at),
    ViewLookup => Need::Range(it.at, it.space, &it.range),
    ViewCount => Need::Range(it.at, it.space, &it.range),
    ViewScan => Need::Range(it.at, it.space, &it.range),
    ViewCopy => Need::Range(it.at, it.space, &it.range),
    ViewSample => Need::Range(it.at, Space::Subject, &it.range),
    ViewEstimate => Need::Range(it.at, Space::Subject, &it.range),
    ViewSearch => Need::Range(it.at, Space::Object, &it.range),
    ViewSearchWindows => Need::Range(it.at, Space::Object, &it.range),
    TraverseRequest => Need::BothEnds(it.at, &it.range),
    ViewEvaluate => Need::Everything(it.at),
    TermsRequest => Need::Terms(it.at, &it.ids),
    FragmentRequest => Need::Fragment(it),
    ViewDifference => Need::Changes(&it.span),
    ViewEffects => Need::Changes(&it.span),
    ViewCut => Need::Exactly(&it.serves),
    ViewImage => Need::Exactly(&it.serves),
    ViewBlock => Need::Exactly(&it.serves),
    ViewVerify => Need::Exactly(&it.serves),
}

impl ViewCall for CheckpointRequest {
    fn need(&self) -> Need<'_> {
        Need::NewestCheckpoint
    }
}

/// The view for a need. It takes the instances by value, so that a call in progress does not keep
/// other views from being dropped or rebuilt.
pub(super) fn choose(
    instances: Vec<Arc<Instance>>,
    need: Need<'_>,
) -> Result<ViewService, Refusal> {
    match need {
        Need::Version(at) => best(instances, at, |_| true),
        Need::Range(at, space, range) => best(instances, at, |held| held.covers(space, range)),
        Need::BothEnds(at, range) => best(instances, at, |held| {
            held.covers(Space::Subject, range) && held.covers(Space::Object, range)
        }),
        Need::Everything(at) => best(instances, at, |held| {
            Space::ALL.iter().all(|space| held.covers(*space, &Range::ALL))
        }),
        Need::Terms(at, ids) => best(instances, at, |held| not_held(held, ids).is_none()),
        Need::Fragment(request) => best(instances, request.at, |held| held.fits(request)),
        Need::Changes(span) => best(instances, Version { index: span.after, ..span.at }, |held| {
            held.covers(Space::Subject, &span.range)
        }),
        Need::Exactly(serves) => exactly(instances, serves),
        Need::NewestCheckpoint => services(instances)
            .into_iter()
            .max_by_key(|service| service.status.reply().checkpoint)
            .ok_or(Refusal::NoData),
    }
}

/// The services of all views that have data.
pub(super) fn services(instances: Vec<Arc<Instance>>) -> Vec<ViewService> {
    instances.iter().filter_map(|instance| instance.service()).collect()
}

/// The view that can answer best: it holds the requested data, can still read the version, and is
/// not about to stop.
fn best(
    instances: Vec<Arc<Instance>>,
    at: Version,
    holds: impl Fn(&HeldRanges) -> bool,
) -> Result<ViewService, Refusal> {
    if let [only] = &instances[..] {
        return only.service().ok_or(Refusal::NoData);
    }
    let rank =
        |service: &ViewService| rank(holds(&service.held), &service.status.reply(), at.index);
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

/// The view that holds exactly these ranges.
fn exactly(instances: Vec<Arc<Instance>>, serves: &[Served]) -> Result<ViewService, Refusal> {
    let instance = instances.iter().find(|instance| instance.shared_status().serves() == serves);
    let instance = instance.ok_or(Refusal::RangesChanged)?;
    instance.service().ok_or_else(|| match instance.shared_status().damage() {
        Some(why) if why.is_damage() => Refusal::NotRebuilt(why),
        Some(why) => Refusal::of_stopped_view(why),
        None => Refusal::NoData,
    })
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
        let ranked = |holds, state, oldest, applied| {
            rank(holds, &status(state, oldest, applied), LogIndex(50))
        };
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
