//! Which views can stand in for a replica.

use beam_wire::message::health::Pace;
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Epoch, LogIndex, Version};
use std::time::Duration;

/// The longest that a view may need for the entries that it lacks. Api nodes hold writes at a lag
/// of four seconds, so a view that keeps up with a load stays below this.
const LAG_MAX: Duration = Duration::from_secs(10);

/// How a view is out of step, given its reports `before` and `after` it was watched for some time.
/// Returns none if it has reached the goal.
pub fn view_pace(
    goal: Version,
    before: &ViewStatusReply,
    after: &ViewStatusReply,
    watched: Duration,
) -> Option<Pace> {
    if view_version(after) >= (Some(goal.epoch), goal.index) {
        return None;
    }
    let entries = goal.index.0.saturating_sub(after.applied.0);
    if view_version(after) == view_version(before) {
        return Some(Pace::Stalled { entries });
    }

    let applied = after.applied.0.saturating_sub(before.applied.0);
    let needs_seconds = watched.as_secs_f64() * entries as f64 / applied as f64;
    Some(match needs_seconds > LAG_MAX.as_secs_f64() {
        true => Pace::Slow { entries },
        false => Pace::Behind { entries },
    })
}

/// Whether a view with this pace counts as a replica now.
pub fn view_counts(view: &ViewStatusReply, pace: Option<Pace>) -> bool {
    let serves = view.state == ViewState::Serving;
    if is_planted(Bug::StalledViewCounts) {
        return serves;
    }
    serves && matches!(pace, None | Some(Pace::Behind { .. }))
}

/// What a view has applied, in the order of versions.
pub fn view_version(view: &ViewStatusReply) -> (Option<Epoch>, LogIndex) {
    (view.epoch, view.applied)
}
