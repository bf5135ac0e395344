//! Removes past versions that are older than the view's history.
//!
//! The new oldest readable index is made durable first, so no new look-up can ask for the removed versions. Look-ups
//! and copies that began earlier fail with their next slice. A pass reads in slices of a few milliseconds and at a
//! limited rate, so that look-ups can run in between.

use crate::serve::service::CurrentService;
use crate::storage::{StorageError, Store};
use beam_wire::LogIndex;
use beam_wire::env::Env;
use beam_wire::env::Size;
use bytes::Bytes;
use std::time::Duration;

/// The time between two passes. Old versions that compaction does not drop take up disk space for that long.
const PRUNE_EVERY: Duration = Duration::from_secs(600);
/// The rate at which a pass reads: a gigabyte takes a minute.
const BYTES_PER_SECOND: u64 = 16 << 20;
/// Removing a version counts as reading this many bytes, which limits removals to 20,000 per second. Without this, they
/// would slow down look-ups.
const REMOVED_BYTES: u64 = 800;

/// Runs passes for as long as the view runs, whenever there may be versions to remove.
pub async fn prune_regularly(env: Env, service: CurrentService) {
    // Random, so that replicas that were started together are not all slower at the same time.
    let mut pause = PRUNE_EVERY.mul_f64(env.random_below(1000) as f64 / 1000.0);
    let mut done = LogIndex(0);
    loop {
        env.sleep(pause).await;
        pause = PRUNE_EVERY;
        let Some(prunable) = service.get().map(|service| service.store.prunable()) else { continue };
        if prunable == done {
            continue;
        }
        match pass(&env, || service.get().map(|service| service.store.clone())).await {
            Ok(removed) => {
                done = prunable;
                tracing::debug!("removed {removed} past versions that were deleted up to entry {prunable}");
            }
            Err(why) => {
                tracing::warn!("cannot remove past versions: {why}");
                if let Some(service) = service.get() {
                    service.refuse(why.into());
                }
            }
        }
    }
}

/// Reads all past versions once. Returns how many it has removed. Calls `store` before each slice, so that the store
/// can be closed during a pause. The pass ends when `store` returns none.
pub async fn pass(env: &Env, store: impl Fn() -> Option<Store>) -> Result<u64, StorageError> {
    let mut removed = 0;
    let orders: Vec<_> = store().map(|store| store.orders().collect()).unwrap_or_default();
    for order in orders {
        let mut next = Some(Bytes::new());
        while let Some(from) = next {
            let Some(store) = store() else { return Ok(removed) };
            let sizes = store.sizes().clone();
            let rows = sizes.get(Size::PruneRows);
            let pruned = env.blocking(move || store.prune(order, from, rows)).await?;
            if pruned.next.is_some() {
                sizes.note_reached(Size::PruneRows);
            }
            removed += pruned.removed;
            next = pruned.next;
            let cost = pruned.bytes + pruned.removed * REMOVED_BYTES;
            env.sleep(Duration::from_secs_f64(cost as f64 / BYTES_PER_SECOND as f64)).await;
        }
    }
    Ok(removed)
}
