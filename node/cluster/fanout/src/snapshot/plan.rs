//! Decides what is copied from where, once views can read the version.

use super::Wanted;
use beam_remote::copy::progress::Unfinished;
use beam_remote::copy::replicas::{parts, usable};
use beam_remote::view::{View, Views};
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, LogIndex, Range, Space, Version};
use std::time::Duration;

/// Every fact is in the subject space once.
pub const ALL_FACTS: Served = Served { space: Space::Subject, range: Range::ALL };

/// Until then, a view that keeps an older version may not be connected yet.
const CONNECTED_WITHIN: Duration = Duration::from_secs(2);
/// The interval for checking whether time is up.
const PAUSE: Duration = Duration::from_millis(250);

/// Waits until views can read the version, as long as they come closer to it. Returns what to copy,
/// and the number of all facts if the views report it.
pub async fn plan(
    env: &Env,
    views: &impl Views,
    wanted: Wanted,
) -> Result<(Unfinished, Option<u64>), CallError> {
    let Wanted { at, idle, .. } = wanted;
    let too_old_at = env.now() + CONNECTED_WITHIN.min(idle);
    let (mut reached, mut give_up) = (0, env.now() + idle);
    loop {
        let changed = views.changed();
        let mut usable = usable(&views.table(), LogIndex(0));
        usable.retain(|view| view.status.epoch == Some(at.epoch));
        let mut keep = usable.clone();
        keep.retain(|view| view.status.oldest <= at.index);
        let mut ready = keep.clone();
        ready.retain(|view| view.status.applied >= at.index);
        if let Some(parts) = parts(ALL_FACTS, &ready) {
            let all = parts.iter().map(|part| facts_of(*part, &ready)).sum();
            return Ok((Unfinished::new(at, parts).of_one_database(), all));
        }
        if parts(ALL_FACTS, &keep).is_some() {
            let applied = keep.iter().map(|view| view.status.applied.0).sum();
            if applied > reached {
                (reached, give_up) = (applied, env.now() + idle);
            }
            if env.now() >= give_up {
                return Err(behind(at, &keep));
            }
        } else if parts(ALL_FACTS, &usable).is_some() && env.now() >= too_old_at {
            return Err(too_old(at, &usable));
        } else if env.now() >= give_up {
            return Err(no_views());
        }
        let _ = env.timeout(PAUSE, changed).await;
    }
}

/// The number of facts of a range, if a view holds exactly this one.
fn facts_of(served: Served, views: &[View]) -> Option<u64> {
    let only =
        |view: &&View| view.status.serves.iter().filter(|s| s.space == served.space).eq([&served]);
    views.iter().find(only).map(|view| view.status.facts)
}

fn behind(at: Version, views: &[View]) -> CallError {
    let applied = views.iter().map(|view| view.status.applied).min().unwrap_or_default();
    let message = format!(
        "the views do not reach version {at}: one has applied entries up to {applied} only. See \
         `beam status`, or export --at recent"
    );
    CallError::later(Code::Unavailable, 500, message)
}

fn too_old(at: Version, views: &[View]) -> CallError {
    let index = views.iter().map(|view| view.status.oldest).max().unwrap_or_default();
    let oldest = Version { index, ..at };
    let message =
        format!("version {at} is no longer kept: the oldest readable version is {oldest}");
    CallError::never(Code::TooOld, message)
}

/// The error if some partition has no view.
pub fn no_views() -> CallError {
    CallError::later(
        Code::Unavailable,
        500,
        "no usable views cover all partitions: run `beam status`",
    )
}
