//! Removes the versions that the history has passed from layers that no merge reaches, and the
//! terms that only they had. It also shortens a history that takes too much disk space.

use super::merge::perform;
use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use beam_store::{PruneStep, Snapshot, StorageError, Store};
use beam_wire::database::Erasure;
use beam_wire::env::Env;
use beam_wire::{DatabaseId, LogIndex};
use std::time::Duration;

/// The shortest time between two passes.
const PRUNE_EVERY: Duration = Duration::from_secs(600);
/// A pass may rewrite the whole view for one fact, so the pause after it is this many times as long
/// as it took.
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
        let pruning = async {
            Ok::<_, Refusal>(caught(async { Ok(prune_to(&service, history_bytes).await?) }).await)
        };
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

/// Runs a pass, and halves the largest history until deleted facts take at most so many bytes.
/// Returns how long the merges took.
pub async fn prune_to(service: &ViewService, history_bytes: u64) -> Result<Duration, StorageError> {
    let mut worked = pass(service, Erasure::All, false).await?;
    loop {
        let snapshot = service.store.snapshot();
        let Some(Shortening { bytes, of, oldest }) =
            service.read(move || Shortening::of(&snapshot)).await
        else {
            return Ok(worked);
        };
        if bytes <= history_bytes {
            return Ok(worked);
        }
        let which = if of == Erasure::All { "" } else { " in the database that has the most" };
        tracing::warn!(
            "deleted facts take {bytes} bytes, more than history_gib: versions before {oldest} \
             are given up{which}"
        );
        give_up_before(service, of, oldest).await;
        worked += pass(service, of, false).await?;
    }
}

/// How the history of a view would be shortened next.
pub(super) struct Shortening {
    /// The size of the deleted facts of all databases.
    pub bytes: u64,
    pub of: Erasure,
    oldest: LogIndex,
}

impl Shortening {
    /// Returns the next shortening, or none if no database has deleted facts that it could give up.
    pub fn of(snapshot: &Snapshot) -> Option<Shortening> {
        let applied = snapshot.progress().applied;
        let all = Vec::from_iter(
            snapshot.of_all().map(|own| (own.past_bytes(), own.database(), own.progress().oldest)),
        );
        let (_, database, oldest) =
            *all.iter().filter(|(bytes, _, oldest)| *bytes > 0 && *oldest < applied).max()?;
        Some(Shortening {
            bytes: all.iter().map(|(bytes, ..)| bytes).sum(),
            of: if snapshot.catalog().has_only_default() {
                Erasure::All
            } else {
                Erasure::Only(database)
            },
            oldest: LogIndex(oldest.0 + (applied.0 - oldest.0).div_ceil(2)),
        })
    }
}

/// The databases of a store that an erasure is for.
pub(super) fn databases_of(store: &Store, erasure: Erasure) -> Vec<DatabaseId> {
    match erasure {
        Erasure::All => store.databases(),
        Erasure::Only(database) => vec![database],
    }
}

/// Makes all versions before an applied one unreadable, and waits until merges may drop them.
pub(super) async fn give_up_before(service: &ViewService, of: Erasure, oldest: LogIndex) {
    service.shared.give_up_before(of, oldest);
    let databases = databases_of(&service.store, of);
    await_expiry(
        service,
        &Vec::from_iter(databases.into_iter().map(|database| (database, oldest))),
    )
    .await;
}

/// Waits until merges may drop the versions of each database before an index that is given up.
pub(super) async fn await_expiry(service: &ViewService, wanted: &[(DatabaseId, LogIndex)]) {
    loop {
        // The applier raises the oldest version with its next batch, and that of a checkpoint needs
        // no entry.
        service.status.ask_for_checkpoint(&service.env, CHECKPOINT_WITHIN).await;
        if wanted.iter().all(|(database, oldest)| {
            service.store.of(*database).snapshot().expired_until() >= *oldest
        }) {
            return;
        }
        service.env.sleep(WAIT).await;
    }
}

/// Runs [one pass](beam_store::Store::begin_pruning) in some databases. Returns how long its merges
/// took.
pub async fn pass(
    service: &ViewService,
    of: Erasure,
    is_thorough: bool,
) -> Result<Duration, StorageError> {
    let mut worked = Duration::ZERO;
    for database in databases_of(&service.store, of) {
        worked += pass_in(&service.env, service.store.of(database), is_thorough).await?;
    }
    let store = service.store.clone();
    service.env.blocking(move || store.remove_expired_databases()).await?;
    Ok(worked)
}

async fn pass_in(env: &Env, of: Store, is_thorough: bool) -> Result<Duration, StorageError> {
    let (store, mut worked) = (of.clone(), Duration::ZERO);
    let mut pruning = env.blocking(move || store.begin_pruning(is_thorough)).await?;
    loop {
        let (store, began) = (of.clone(), env.now());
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
