//! Merges in the background, one segment at a time. The databases that have changed take turns, and
//! idle ones cost next to nothing.

use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use beam_cores::Stage;
use beam_store::{Activity, Job, StorageError, Store};
use beam_wire::DatabaseId;
use beam_wire::env::Env;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often it looks for work. A load adds two or three segments in that time.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A view rests after this many checks between which little was written, and a load has ended after
/// as many without a large batch.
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
    const RESTED: Quiet = Quiet { since_writes: QUIET_CHECKS, since_load: QUIET_CHECKS };

    fn count_check(&mut self) {
        self.since_writes = self.since_writes.saturating_add(1);
        self.since_load = self.since_load.saturating_add(1);
    }

    fn note(&mut self, latest: Activity) {
        match latest {
            Activity::Loading => *self = Quiet::default(),
            Activity::Writing => self.since_writes = 0,
            Activity::Resting => {}
        }
    }

    /// The activity of the last checks together.
    fn activity(&self) -> Activity {
        match (self.since_load < QUIET_CHECKS, self.since_writes < QUIET_CHECKS) {
            (true, _) => Activity::Loading,
            (false, true) => Activity::Writing,
            (false, false) => Activity::Resting,
        }
    }
}

/// The databases that may have merges to do. One leaves when it rests and has none.
struct Candidates {
    databases: BTreeMap<DatabaseId, Quiet>,
    checks: usize,
}

impl Candidates {
    /// Begins a check. It includes one of the other databases in turn, whose merge may have waited
    /// for disk space or for another job.
    fn count_check(&mut self, store: &Store) {
        self.databases.values_mut().for_each(Quiet::count_check);
        self.checks += 1;
        let all = store.databases();
        for database in [DatabaseId::DEFAULT, all[self.checks % all.len()]] {
            self.databases.entry(database).or_insert(Quiet::RESTED);
        }
    }

    /// Returns each database with its activity.
    fn next_round(&mut self, store: &Store) -> Vec<(DatabaseId, Activity)> {
        for (database, latest) in store.take_activity() {
            self.databases.entry(database).or_insert(Quiet::RESTED).note(latest);
        }
        self.databases.iter().map(|(database, quiet)| (*database, quiet.activity())).collect()
    }
}

/// Runs for as long as the view does.
pub async fn merge_regularly(env: Env, current: CurrentService) {
    let mut pause = CHECK_EVERY;
    let mut candidates =
        Candidates { databases: [(DatabaseId::DEFAULT, Quiet::default())].into(), checks: 0 };
    loop {
        env.sleep(std::mem::replace(&mut pause, CHECK_EVERY)).await;
        let Some(service) = current.get() else { continue };
        candidates.count_check(&service.store);
        let merging = async {
            Ok::<_, Refusal>(
                caught(async { Ok(merge_due(&service, &mut candidates).await?) }).await,
            )
        };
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
async fn merge_due(service: &ViewService, candidates: &mut Candidates) -> Result<(), StorageError> {
    let env = &service.env;
    loop {
        let mut has_merged = false;
        for (database, activity) in candidates.next_round(&service.store) {
            service.leases.expire(env.now());
            service.cursors.expire(env.now());
            let store = service.store.of(database);
            let next = env.blocking(move || match store.is_broken() {
                // A segment could be written, but not be added: it would only take space.
                true => Ok(None),
                false => store.remove_unused().and_then(|()| store.next_job(activity)),
            });
            match next.await? {
                Some(job) => {
                    perform(env, job).await?;
                    has_merged = true;
                }
                None if activity == Activity::Resting => {
                    candidates.databases.remove(&database);
                }
                None => {}
            }
        }
        if !has_merged {
            return Ok(());
        }
    }
}

/// Does a job. Only writing has low priority: switching takes a lock that applying needs.
pub(super) async fn perform(env: &Env, job: Job) -> Result<(), StorageError> {
    // If this future is dropped, the thread must not keep the store open for the rest of a long
    // merge.
    let awaited = Arc::new(());
    let waiting = Arc::downgrade(&awaited);
    let write = move || job.write(&|| waiting.strong_count() == 0);
    let written = env.blocking_aside(|| Stage::Merge.run(write)).await?;
    env.blocking(move || written.switch()).await
}
