//! The promises of this node to vote for no other leader for a time, on which [local
//! reads](crate::local_reads) rest.
//!
//! The store keeps the promises, because it saves every vote: it saves a vote for another leader
//! only when all promises have ended. A node that restarts has forgotten its promises, so it first
//! waits for the longest promise, which a [file](promise_file) records.

use super::LogStore;
use crate::storage::error::StoreError;
use crate::storage::promise_file;
use crate::time::outlast;
use crate::types::Vote;
use beam_disk::Disk;
use beam_wire::probe::{Bug, is_planted};
use std::sync::Arc;
use std::time::Duration;

/// The longest promise that a node gives.
const LONGEST: Duration = Duration::from_secs(1);

/// This node's current promises to vote for no other leader.
#[derive(Default)]
pub struct Promises {
    /// The longest promise that this process may give. The file `promise` records at least this
    /// length.
    longest: Duration,
    /// When the last promise ends, by the steady clock.
    until: Duration,
    /// The leader to which nothing is promised any more.
    abandoned: Option<Vote>,
}

/// The start of a process, which must keep the promises of the one before.
pub struct Start {
    /// The steady time of this start. The previous process had ended by then.
    pub at: Duration,
    /// For how long the previous process may have promised if it has left no file.
    pub unrecorded: Duration,
    pub gives_promises: bool,
}

impl LogStore {
    /// Waits until the promises of the previous process have ended, and records how long those of
    /// this one may last.
    pub(crate) async fn outlast_earlier_promises(
        &self,
        disk: &Arc<dyn Disk>,
        start: Start,
    ) -> Result<(), StoreError> {
        let env = &self.shared.env;
        let files = disk.clone();
        let recorded = env.blocking(move || promise_file::read(&*files)).await?;
        if self.vote().is_some() {
            outlast(env, start.at + recorded.unwrap_or(start.unrecorded)).await;
        }

        let mut longest = if start.gives_promises { LONGEST } else { Duration::ZERO };
        if recorded != Some(longest) {
            let files = disk.clone();
            match env.blocking(move || promise_file::write(&*files, longest)).await {
                Ok(()) => disk.settled().await?,
                Err(e) if e.is_disk_full() => longest = longest.min(recorded.unwrap_or_default()),
                Err(e) => return Err(e),
            }
        }
        self.shared.state().promises.longest = longest;
        Ok(())
    }

    /// Promises the leader of a vote to elect no other. Returns for how long, or none if this node
    /// does not follow that leader.
    pub(crate) fn promise(&self, vote: Vote, lasts: Duration) -> Option<Duration> {
        let mut state = self.shared.state();
        let is_same =
            |other: Option<Vote>| other.is_some_and(|other| other.leader_id == vote.leader_id);
        if !is_same(state.vote) || is_same(state.promises.abandoned) {
            return None;
        }

        let promises = &mut state.promises;
        let lasts = lasts.min(promises.longest);
        promises.until = promises.until.max(self.shared.env.steady_time() + lasts);
        Some(lasts)
    }

    /// Promises the leader of a vote nothing more, and waits until all promises have ended.
    pub(crate) async fn end_promises(&self, vote: Vote) {
        let until = {
            let mut state = self.shared.state();
            if state.vote.is_some_and(|own| own.leader_id == vote.leader_id) {
                state.promises.abandoned = Some(vote);
            }
            state.promises.until
        };
        if !is_planted(Bug::ElectedDuringPromise) {
            outlast(&self.shared.env, until).await;
        }
    }
}
