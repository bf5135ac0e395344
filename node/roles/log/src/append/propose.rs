//! The leader hands queued proposals to openraft, as far as its [backlog](super::backlog) has room.

use super::backlog::{DedupKey, FirstCopy, Generation, dedup_key};
use super::queue::Queued;
use super::{Appends, REFUSED_PAUSE};
use crate::error::{LogCallError, stopped};
use crate::types::LogCommand;
use beam_remote::log::pipeline::{Class, InFlight};
use beam_wire::command::Stamp;
use beam_wire::message::log::Proposal;
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::{LogIndex, Timestamp};
use futures::StreamExt;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use std::time::Duration;

/// The size limit of a batch to openraft, unless one proposal alone is larger: about one flush.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// How long bulk entries may delay a small one, beyond the time of one entry on the link.
const QUEUE_TARGET: Duration = Duration::from_millis(100);
/// How long proposals wait for room before the node checks whether it still leads.
const CHECK_LEADER_EVERY: Duration = Duration::from_millis(20);

impl Appends {
    /// Proposes one batch, or waits a moment for room. The answers arrive in a task of their own.
    pub(super) async fn propose(&self) -> Result<(), LogCallError> {
        let Appends { group, backlog, readiness, .. } = self;
        let generation =
            Generation { vote: readiness.store.vote(), newest_mark: readiness.store.newest_mark() };
        let version = backlog.version();
        let room_bytes = backlog.room(self.class, generation);
        if room_bytes == 0
            || self.class == Class::Bulk
                && backlog.pauses_for_straggler(&group.matched(), self.horizon())
        {
            let _timed_out =
                group.env.timeout(CHECK_LEADER_EVERY, backlog.changed_since(version)).await;
            return Ok(());
        }

        let taken = self.class_queue().take(room_bytes.min(BATCH_BYTES_MAX));
        let batch = Vec::from_iter(
            taken.into_iter().filter_map(|queued| self.deduplicate(queued, generation)),
        );
        if batch.is_empty() {
            return Ok(());
        }
        let time = readiness.store.advance_time(self.clocks.now(&group.env));
        let commands: Vec<LogCommand> =
            batch.iter().map(|(queued, _)| command(&queued.proposal, time)).collect();
        let proposed =
            backlog.add(self.class, batch.iter().map(|(queued, _)| queued.bytes()).sum());
        let mut answers = group
            .raft
            .client_write_many(commands, WriteOption::default())
            .await
            .map_err(stopped)?;

        let appends = self.clone();
        let answering = async move {
            let mut held = Vec::new();
            let mut undecided = Vec::new();
            for (queued, key) in batch {
                // openraft has stopped, and so does this node.
                let Some(Ok(answer)) = answers.next().await else { return };
                if let Some(key) = key {
                    appends
                        .backlog
                        .settle(key, answer.as_ref().ok().map(|written| written.response));
                }
                match answer {
                    Ok(written) if appends.group.hold.holds(written.response.0) => {
                        held.push((queued, written.response))
                    }
                    Ok(written) => queued.answer(Ok(written.response)),
                    // This node is not the leader, or not yet, or no longer: the queue finds the
                    // leader.
                    Err(
                        ClientWriteError::ForwardToLeader(_)
                        | ClientWriteError::LogEntryDiscarded(_),
                    ) => {
                        undecided.push(queued);
                    }
                    Err(
                        e @ (ClientWriteError::ChangeMembershipError(_)
                        | ClientWriteError::PreconditionFailed(_)),
                    ) => {
                        unreachable!(
                            "a plain write neither changes members nor has preconditions: {e}"
                        )
                    }
                }
            }
            appends.backlog.remove(proposed, undecided.is_empty().then(|| appends.horizon()));
            if !undecided.is_empty() {
                appends.class_queue().pause(appends.group.env.now() + REFUSED_PAUSE);
                appends.class_queue().put_back(undecided.into_iter());
            }
            for (queued, index) in held {
                appends.clone().answer_at_release(queued, index).await;
            }
        };
        group.env.tasks().serve("log.append.answers", answering).detach();
        Ok(())
    }

    async fn answer_at_release(self, queued: Queued, index: LogIndex) {
        if !is_planted(Bug::AckBeforeRelease) {
            self.group.hold.release_of(index.0).await;
        }
        queued.answer(Ok(index));
    }

    /// Returns the proposal if it must be appended, with its key if it is a bulk entry. Returns
    /// none for a retry of a bulk entry: the retry gets the index of a committed first copy, or
    /// returns to the queue once the first copy is decided.
    fn deduplicate(
        &self,
        queued: Queued,
        generation: Generation,
    ) -> Option<(Queued, Option<DedupKey>)> {
        if self.class == Class::Small {
            return Some((queued, None));
        }
        let key = dedup_key(&queued.proposal.body, generation);
        match self.backlog.claim(key) {
            None => return Some((queued, Some(key))),
            Some(FirstCopy::Committed(index)) => {
                reached(Branch::CopyReused);
                self.group
                    .env
                    .tasks()
                    .serve("log.append.copy", self.clone().answer_at_release(queued, index))
                    .detach();
            }
            Some(FirstCopy::Proposed) => {
                let appends = self.clone();
                let waiting = async move {
                    appends.backlog.settled(key).await;
                    appends.class_queue().put_back([queued].into_iter());
                };
                self.group.env.tasks().serve("log.append.copy", waiting).detach();
            }
        }
        None
    }

    /// The target time of a commit: slower commits shrink the window. It is one heartbeat interval,
    /// which covers a round trip, plus two disk writes and [`QUEUE_TARGET`].
    ///
    /// The interval is the one that idle links would give. The current interval grows with the
    /// queues on the links, and a window that followed it would keep those queues full.
    fn horizon(&self) -> Duration {
        let group = &self.group;
        let heartbeat =
            group.usual_heartbeat.read(|usual| usual.unwrap_or_else(|| group.timers().heartbeat));
        heartbeat + self.readiness.store.usual_write_time() * 2 + QUEUE_TARGET
    }
}

fn command(proposal: &Proposal, time: Timestamp) -> LogCommand {
    let origin = proposal.origin.clone().expect("the queue gives every proposal an origin");
    LogCommand::Data { origin, body: Stamp::with_time(&proposal.body, time) }
}
