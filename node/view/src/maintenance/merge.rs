//! Merges in the background, one segment at a time.

use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use crate::storage::{Activity, Job, StorageError};
use beam_wire::env::Env;
use std::sync::Arc;
use std::time::Duration;

/// How often it looks for work. A load adds two or three segments in that time.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A view rests after this many checks between which little was written, and a load has ended after as many without a large batch.
const QUIET_CHECKS: u32 = 6;

/// How long it waits after the disk was full, or after a panic.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);

/// How many checks have passed since something was last written.
#[derive(Default)]
struct Quiet {
    since_writes: u32,
    since_load: u32,
}

impl Quiet {
    fn count_check(&mut self) {
        self.since_writes = self.since_writes.saturating_add(1);
        self.since_load = self.since_load.saturating_add(1);
    }

    /// Takes the activity since the last call, and returns that of the last checks together.
    fn after(&mut self, latest: Activity) -> Activity {
        match latest {
            Activity::Loading => *self = Quiet::default(),
            Activity::Writing => self.since_writes = 0,
            Activity::Resting => {}
        }
        match (self.since_load < QUIET_CHECKS, self.since_writes < QUIET_CHECKS) {
            (true, _) => Activity::Loading,
            (false, true) => Activity::Writing,
            (false, false) => Activity::Resting,
        }
    }
}

/// Runs for as long as the view does.
pub async fn merge_regularly(env: Env, current: CurrentService) {
    let (mut pause, mut quiet) = (CHECK_EVERY, Quiet::default());
    loop {
        env.sleep(std::mem::replace(&mut pause, CHECK_EVERY)).await;
        let Some(service) = current.get() else { continue };
        quiet.count_check();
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
async fn merge_due(service: &ViewService, quiet: &mut Quiet) -> Result<(), StorageError> {
    let env = &service.env;
    loop {
        service.leases.expire(env.now());
        service.cursors.expire(env.now());
        let (store, activity) = (service.store.clone(), quiet.after(service.store.take_activity()));
        let next = env.blocking(move || match store.is_broken() {
            // A segment could be written, but not be added: it would only take space.
            true => Ok(None),
            false => store.remove_unused().and_then(|()| store.next_job(activity)),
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
