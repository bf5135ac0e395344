//! Removes the versions that the history has passed from layers that no merge reaches, and the terms that only they had.

use super::merge::perform;
use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use crate::storage::{PruneStep, StorageError};
use beam_wire::env::Env;
use std::time::Duration;

/// The shortest time between two passes.
const PRUNE_EVERY: Duration = Duration::from_secs(600);
/// A pass may rewrite the whole view for one fact, so the pause after it is this many times as long as it took.
const PAUSE_FACTOR: u32 = 20;
/// How long a pass waits for a merge of the same layers, or for disk space.
const WAIT: Duration = Duration::from_millis(500);

/// Runs passes for as long as the view runs.
pub async fn prune_regularly(env: Env, current: CurrentService) {
    // Random, so that replicas that were started together are not all slower at the same time.
    let mut pause = PRUNE_EVERY.mul_f64(env.random_below(1000) as f64 / 1000.0);
    loop {
        env.sleep(std::mem::replace(&mut pause, PRUNE_EVERY)).await;
        let Some(service) = current.get() else { continue };
        let pruning = async { Ok::<_, Refusal>(caught(async { Ok(pass(&service, false).await?) }).await) };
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
