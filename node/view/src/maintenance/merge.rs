//! Merges in the background, one segment at a time.

use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use crate::storage::{Job, StorageError};
use beam_wire::env::Env;
use std::sync::Arc;
use std::time::Duration;

/// How often it looks for work. A load adds two or three segments in that time.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A view rests after this many checks between which little was written.
const QUIET_CHECKS: u32 = 6;

/// How long it waits after the disk was full, or after a panic.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);

/// Runs for as long as the view does.
pub async fn merge_regularly(env: Env, current: CurrentService) {
    let (mut pause, mut quiet) = (CHECK_EVERY, 0u32);
    loop {
        env.sleep(std::mem::replace(&mut pause, CHECK_EVERY)).await;
        let Some(service) = current.get() else { continue };
        quiet = quiet.saturating_add(1);
        let merging = async { Ok::<_, Refusal>(caught(async { Ok(merge_due(&service, &mut quiet).await?) }).await) };
        match service.while_open(merging).await {
            // After the service was closed, it goes on with the next one.
            Ok(Ok(())) | Err(_) => {}
            Ok(Err(why)) if why.is_disk_full() => {
                tracing::warn!("segments are not merged until the disk has more free space: {why}");
                pause = FAILURE_PAUSE;
            }
            Ok(Err(ViewError::Panicked(why))) => {
                tracing::error!("merging segments panicked, and is tried again later: {why}");
                pause = FAILURE_PAUSE;
            }
            Ok(Err(why)) => service.status.fail(why),
        }
    }
}

/// Does all that is due.
async fn merge_due(service: &ViewService, quiet: &mut u32) -> Result<(), StorageError> {
    let env = &service.env;
    loop {
        service.leases.expire(env.now());
        service.cursors.expire(env.now());
        if !service.store.has_rested() {
            *quiet = 0;
        }
        let (store, resting) = (service.store.clone(), *quiet >= QUIET_CHECKS);
        let next = env.blocking(move || match store.is_broken() {
            // A segment could be written, but not be added: it would only take space.
            true => Ok(None),
            false => store.remove_unused().and_then(|()| store.next_job(resting)),
        });
        let Some(job) = next.await? else { return Ok(()) };
        perform(env, job).await?;
    }
}

/// Does a job. Only writing has low priority: switching takes a lock that applying needs.
pub(super) async fn perform(env: &Env, job: Job) -> Result<(), StorageError> {
    // If this future is dropped, the thread must not keep the store open for the rest of a long merge.
    let awaited = Arc::new(());
    let waiting = Arc::downgrade(&awaited);
    let written = env.blocking_aside(move || job.write(&|| waiting.strong_count() == 0)).await?;
    env.blocking(move || written.switch()).await
}
