//! Appends.
//!
//! A proposal waits in the [queue] of the node that accepted it until a leader is known. If this node leads, the queue
//! goes to openraft in batches; otherwise it is forwarded to the leader over one long-lived stream ([`forward`]).
//! Proposals left undecided by a leader change are proposed again under the same origin, so appends are at-least-once.
//! Every proposal is answered within its deadline, with its index or with an error.

mod forward;
pub(crate) mod queue;

use super::backups::KnownBackups;
use super::error::{LogCallError, stopped};
use super::readiness::Readiness;
use super::time::Clocks;
use crate::consensus::full_disks::FullDisks;
use crate::consensus::group::{Group, Leader, names};
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::consensus::quorum::Quorum;
use crate::consensus::transfer::Transfers;
use crate::types::{LogCommand, LogTypes};
use beam_wire::Timestamp;
use beam_wire::command::Stamp;
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Role;
use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::log::{Appended, AppendedMarked, LogAppend, LogAppendMarked, Proposal, Proposals};
use beam_wire::quic::Handle;
use futures::StreamExt;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteResult;
use queue::{PendingAnswer, Queue, Queued};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Backpressure: while this many bytes of a call are unanswered, its next item is not read.
const CALL_BYTES_MAX: usize = 8 << 20;
/// The size limit of a batch to openraft, unless one proposal alone is larger: about one flush.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The pause after openraft refuses proposals. A new leader does so until a majority has answered it. Shorter than any
/// round trip between datacenters.
const REFUSED_PAUSE: Duration = Duration::from_millis(10);

/// The dependencies of appends. Cheap to clone.
#[derive(Clone)]
pub(super) struct Appends {
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
    pub backups: Arc<KnownBackups>,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub full_disks: Arc<FullDisks>,
    pub queue: Arc<Queue>,
    pub clocks: Arc<Clocks>,
}

/// Serves one stream of appends.
pub(super) async fn append(appends: &Appends, mut call: Handle<LogAppendMarked>) -> Result<(), CallError> {
    let LogAppend { epoch, forwarded } = call.request.append;
    let Appends { group, readiness, queue, .. } = appends;
    readiness.check_epoch(epoch)?;
    if forwarded && !call.peer.identity.has_role(Role::Log) {
        return Err(CallError::never(Code::Denied, "permission denied: only log nodes forward entries"));
    }
    let mut pending: VecDeque<PendingAnswer> = VecDeque::new();
    let mut pending_bytes = 0;
    let mut more = true;
    let mut outcome = Ok(());
    while more || !pending.is_empty() {
        let reads = more && pending_bytes < CALL_BYTES_MAX;
        tokio::select! { biased;
            first = appends.first_answer(&mut pending), if !pending.is_empty() => {
                let mut indexes = vec![first?];
                pending_bytes -= pending.pop_front().map_or(0, |p| p.bytes);
                // Include all other answers that are available. A channel that is closed without one must stay for `first_answer`.
                while let Some(next) = pending.front_mut().filter(|next| !next.answer.is_empty()) {
                    let Ok(answer) = next.answer.try_recv() else { break };
                    indexes.push(answer?);
                    pending_bytes -= pending.pop_front().map_or(0, |p| p.bytes);
                }
                let epoch = readiness.epoch()?;
                // This node has the entries up to an answer, unless the leader has given that, with a mark of its own.
                let newest_mark = LogIndex(readiness.store.newest_mark().max(queue.mark_of_leaders()));
                call.reply(&AppendedMarked { appended: Appended { epoch, indexes }, newest_mark }).await?;
            }
            item = call.item(), if reads => match item? {
                None => more = false,
                Some(Proposals { proposals }) => {
                    readiness.superseded.check()?;
                    // A refusal says that nothing was written, so the accepted proposals are answered first.
                    if !forwarded && let Err(fenced) = appends.backups.check_fence(readiness) {
                        outcome = Err(fenced);
                        more = false;
                        continue;
                    }
                    let deadline = group.env.now() + group.options.append_timeout;
                    let deadline = call.deadline.map_or(deadline, |d| d.min(deadline));
                    for proposal in proposals {
                        if !forwarded {
                            (group.options.admission.0)(&call.peer.identity, &proposal.body)?;
                            appends.clocks.check(&group.env, &proposal.body)?;
                        }
                        let new = queue.push(&group.options.node, proposal, forwarded, deadline)?;
                        pending_bytes += new.bytes;
                        pending.push_back(new);
                    }
                }
            },
        }
    }
    outcome
}

/// Passes queued proposals to the leader, for as long as the node runs.
pub(super) async fn run(appends: Appends) -> Result<(), LogCallError> {
    let Appends { group, readiness, transfers, full_disks, queue, .. } = &appends;
    let mut changes = transfers.changes();
    loop {
        queue.filled().await;
        if let Some(until) = queue.take_pause() {
            group.env.sleep_until(until).await;
        }
        changes.mark_seen();
        match transfers.proposals_go_to() {
            Leader::ThisNode if appends.has_just_lost_majority() => group.env.sleep(REFUSED_PAUSE).await,
            Leader::ThisNode if readiness.bootstrap.is_initialized() => match full_disks.blocking() {
                None if readiness.store.is_behind() => group.env.sleep(REFUSED_PAUSE).await,
                None => appends.propose(queue.take(BATCH_BYTES_MAX)).await?,
                Some(nodes) => queue.refuse(|_| true, &LogCallError::DiskFull { nodes: names(&nodes) }),
            },
            Leader::ThisNode => {
                tokio::select! { biased;
                    _ = readiness.bootstrap.initialized() => {}
                    runs = changes.changed() => check_runs(runs)?,
                }
            }
            Leader::Other { id, node } => {
                let ended = appends.forward(id, &node.node).await;
                queue.set_connected_to(None);
                match ended {
                    Ok(runs) => check_runs(runs)?,
                    Err(e) => {
                        if e.code == Code::Storage {
                            queue.refuse(|_| true, &LogCallError::RefusedByLeader { why: e.message.clone() });
                        }
                        tracing::debug!("forwarding appends to {node} failed: {e}");
                        // Do not redial at once, but follow a new leader at once.
                        let pause = group.env.sleep(REFUSED_PAUSE * 5);
                        tokio::select! { biased;
                            runs = changes.changed() => check_runs(runs)?,
                            _ = pause => {}
                        }
                    }
                }
            }
            Leader::Unknown => {
                if !transfers.is_to_this_node() {
                    appends.refuse_forwarded(None);
                }
                check_runs(changes.changed().await)?;
            }
        }
    }
}

fn check_runs(runs: bool) -> Result<(), LogCallError> {
    if runs { Ok(()) } else { Err(stopped("Raft has stopped")) }
}

impl Appends {
    /// Waits for the oldest answer, at most until its deadline. Safe to cancel.
    async fn first_answer(&self, pending: &mut VecDeque<PendingAnswer>) -> Result<LogIndex, CallError> {
        let Some(oldest) = pending.front_mut() else { return std::future::pending().await };
        match self.group.env.timeout_at(oldest.deadline, &mut oldest.answer).await {
            Ok(Ok(answer)) => Ok(answer?),
            Ok(Err(_)) => Err(stopped("its append queue has ended").into()),
            Err(_) => Err(self.timed_out().await.into()),
        }
    }

    /// Whether this leader has stopped hearing a majority, and openraft would still accept proposals. Its entries may still reach the
    /// voters, which cannot agree on the newest log, and so on a successor, while their logs grow.
    fn has_just_lost_majority(&self) -> bool {
        let (now, options) = (self.group.env.now(), &self.group.options);
        let answers = self.leadership.answers();
        !answers.has_majority(now, options.unheard_after())
            && answers.has_majority(now, self.group.timers().election_max)
    }

    /// Why a proposal was not answered in time.
    async fn timed_out(&self) -> LogCallError {
        if let Some(blocker) = self.readiness.bootstrap.blocker() {
            return LogCallError::NotInitialized { blocker: blocker.to_string() };
        }
        let quorum = Quorum::now(&self.group, &self.network).await;
        match self.group.leader() {
            // A node still names its last leader when the quorum is lost.
            Leader::Other { node, .. } if !quorum.is_lost() && !self.queue.is_connected_to(&node.node) => {
                LogCallError::LeaderUnreachable { me: self.group.options.node.clone(), leader: node.node }
            }
            leader => {
                let elsewhere = quorum.is_lost() && matches!(leader, Leader::Other { .. });
                LogCallError::NoQuorum { quorum: quorum.to_string(), elsewhere }
            }
        }
    }

    /// Refuses the proposals that other nodes forwarded here. Nothing is forwarded twice: those nodes must find the
    /// leader themselves.
    fn refuse_forwarded(&self, leader: Option<Name>) {
        let me = self.group.options.node.clone();
        self.queue.refuse(|proposal| proposal.forwarded, &LogCallError::NotLeader { me, leader });
    }

    /// Hands a batch to openraft. The answers arrive in a task of their own.
    async fn propose(&self, batch: Vec<Queued>) -> Result<(), LogCallError> {
        if batch.is_empty() {
            return Ok(());
        }
        let time = self.readiness.store.advance_time(self.clocks.now(&self.group.env));
        let commands: Vec<LogCommand> = batch.iter().map(|queued| command(&queued.proposal, time)).collect();
        let mut answers = self.group.raft.client_write_many(commands).await.map_err(stopped)?;
        let (env, queue) = (self.group.env.clone(), self.queue.clone());
        let answering = async move {
            let mut undecided = Vec::new();
            for queued in batch {
                match answers.next().await {
                    Some(Ok(answer)) => undecided.extend(settle(answer, queued)),
                    // openraft has stopped, and so does this node.
                    Some(Err(_)) | None => return,
                }
            }
            if !undecided.is_empty() {
                queue.pause(env.now() + REFUSED_PAUSE);
                queue.put_back(undecided.into_iter());
            }
        };
        self.group.env.tasks().serve("log.append.answers", answering).detach();
        Ok(())
    }
}

fn command(proposal: &Proposal, time: Timestamp) -> LogCommand {
    let origin = proposal.origin.clone().expect("the queue gives every proposal an origin");
    LogCommand::Data { origin, body: Stamp::with_time(&proposal.body, time) }
}

/// Answers a proposal that is decided, and returns one that is not.
fn settle(answer: WriteResult<LogTypes>, queued: Queued) -> Option<Queued> {
    match answer {
        Ok(written) => {
            queued.answer(Ok(written.response));
            None
        }
        // This node is not the leader, or not yet, or no longer: the queue finds the leader.
        Err(ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_)) => Some(queued),
        Err(e @ (ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_))) => {
            unreachable!("a plain write neither changes members nor has preconditions: {e}")
        }
    }
}
