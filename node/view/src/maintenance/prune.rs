//! Removes the versions that the history has passed from layers that no merge reaches, and the terms that only they had. It also
//! shortens a history that takes too much disk space.

use super::merge::perform;
use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use crate::storage::{PruneStep, StorageError};
use beam_wire::LogIndex;
use beam_wire::env::Env;
use std::time::Duration;

/// The shortest time between two passes.
const PRUNE_EVERY: Duration = Duration::from_secs(600);
/// A pass may rewrite the whole view for one fact, so the pause after it is this many times as long as it took.
const PAUSE_FACTOR: u32 = 20;
/// How long a pass waits for a merge of the same layers, or for disk space.
const WAIT: Duration = Duration::from_millis(500);
/// How long the applier may take for a checkpoint before it is asked again.
pub(super) const CHECKPOINT_WITHIN: Duration = Duration::from_secs(60);

/// Runs passes for as long as the view runs.
pub async fn prune_regularly(env: Env, current: CurrentService, history_bytes: u64) {
    // Random, so that replicas that were started together are not all slower at the same time.
    let mut pause = PRUNE_EVERY.mul_f64(env.random_below(1000) as f64 / 1000.0);
    loop {
        env.sleep(std::mem::replace(&mut pause, PRUNE_EVERY)).await;
        let Some(service) = current.get() else { continue };
        let pruning = async { Ok::<_, Refusal>(caught(async { Ok(prune_to(&service, history_bytes).await?) }).await) };
        match service.while_open(pruning).await {
            Ok(Ok(worked)) => pause = pause.max(worked * PAUSE_FACTOR),
            Ok(Err(why)) if why.is_disk_full() || matches!(why, ViewError::Panicked(_)) => {
                tracing::warn!("old versions are not removed yet: {why}");
            }
            Ok(Err(why)) => service.status.fail(why),
            // After the service was closed, it goes on with the next one.
            Err(_) => {}
        }
    }
}

/// Runs a pass, and halves the history until deleted facts take at most so many bytes. Returns how long the merges took.
pub async fn prune_to(service: &ViewService, history_bytes: u64) -> Result<Duration, StorageError> {
    let mut worked = pass(service, false).await?;
    loop {
        let snapshot = service.store.snapshot();
        let (bytes, oldest, applied) = (snapshot.past_bytes(), snapshot.progress().oldest, snapshot.progress().applied);
        drop(snapshot);
        if bytes <= history_bytes || oldest >= applied {
            return Ok(worked);
        }
        let middle = LogIndex(oldest.0 + (applied.0 - oldest.0).div_ceil(2));
        tracing::warn!(
            "deleted facts take {bytes} bytes, more than history_gib: versions before {middle} are given up"
        );
        give_up_before(service, middle).await;
        worked += pass(service, false).await?;
    }
}

/// Makes all versions before an applied one unreadable, and waits until merges may drop them.
pub(super) async fn give_up_before(service: &ViewService, oldest: LogIndex) {
    service.shared.give_up_before(oldest);
    loop {
        // The applier raises the oldest version with its next batch, and that of a checkpoint needs no entry.
        service.status.ask_for_checkpoint(&service.env, CHECKPOINT_WITHIN).await;
        if service.store.snapshot().expired_until() >= oldest {
            return;
        }
        service.env.sleep(WAIT).await;
    }
}

/// Runs [one pass](crate::storage::Store::begin_pruning). Returns how long its merges took.
pub async fn pass(service: &ViewService, is_thorough: bool) -> Result<Duration, StorageError> {
    let (env, store, mut worked) = (&service.env, service.store.clone(), Duration::ZERO);
    let mut pruning = env.blocking(move || store.begin_pruning(is_thorough)).await?;
    loop {
        let (store, began) = (service.store.clone(), env.now());
        let step;
        (step, pruning) = env.blocking(move || (store.prune(&mut pruning), pruning)).await;
        match step? {
            PruneStep::Job(job) => {
                perform(env, job).await?;
                worked += env.now() - began;
            }
            PruneStep::Wait => env.sleep(WAIT).await,
            PruneStep::Done => return Ok(worked),
        }
    }
}
