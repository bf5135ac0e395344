//! Appends.
//!
//! A proposal waits in the [queue] of the node that accepted it until a leader is known. If this
//! node leads, the queue goes to openraft in batches; otherwise it is forwarded to the leader over
//! one long-lived stream ([`forward`]). Proposals left undecided by a leader change are proposed
//! again under the same origin, so appends are at-least-once. Every proposal is answered within its
//! deadline, with its index or with an error.
//!
//! Small entries and bulk entries travel separately: each [`Class`] has its own queue and streams.
//! The leader's [`backlog`] admits bulk entries only as fast as a majority stores them, so a small
//! entry waits behind few bytes.

pub(crate) mod backlog;
mod forward;
mod propose;
pub(crate) mod queue;
mod stragglers;

use super::backups::KnownBackups;
use super::error::{LogCallError, stopped};
use super::readiness::Readiness;
use super::time::Clocks;
use crate::consensus::demand::Requests;
use crate::consensus::group::{Group, Leader, names};
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::consensus::quorum::Quorum;
use crate::consensus::transfer::Transfers;
use crate::consensus::voter_reports::VoterReports;
use backlog::Backlog;
use beam_remote::log::pipeline::Class;
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Role;
use beam_wire::ids::{LogIndex, Name};
use beam_wire::message::log::{Appended, AppendedMarked, LogAppend, LogAppendMarked, Proposals};
use beam_wire::probe;
use beam_wire::quic::Handle;
use queue::{ClassQueue, PendingAnswer, Queue};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Backpressure: while this many bytes of a call are unanswered, its next item is not read.
const CALL_BYTES_MAX: usize = 8 << 20;
/// While the log has a leader and a quorum, a stream of bulk entries may be without an answer for
/// this long. The largest entry takes that time at 250 kbit/s.
const BULK_SILENCE_MAX: Duration = Duration::from_secs(30);
/// The pause after openraft refuses proposals, as a new leader does until a majority has answered.
/// The pause is shorter than any round trip between datacenters.
const REFUSED_PAUSE: Duration = Duration::from_millis(10);

/// The dependencies of the appends of one class. Cheap to clone.
#[derive(Clone)]
pub(super) struct Appends {
    pub class: Class,
    pub backlog: Arc<Backlog>,
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
    pub backups: Arc<KnownBackups>,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub voter_reports: Arc<VoterReports>,
    pub queue: Arc<Queue>,
    pub clocks: Arc<Clocks>,
    pub requests: Arc<Requests>,
}

/// Serves one stream of appends.
pub(super) async fn append(
    appends: &Appends,
    mut call: Handle<LogAppendMarked>,
) -> Result<(), CallError> {
    let LogAppend { epoch, forwarded } = call.request.append;
    let Appends { group, readiness, queue, .. } = appends;
    readiness.check_epoch(epoch)?;
    if forwarded && !call.peer.identity.has_role(Role::Log) {
        return Err(CallError::never(
            Code::Denied,
            "permission denied: only log nodes forward entries",
        ));
    }
    let mut pending: VecDeque<PendingAnswer> = VecDeque::new();
    let mut pending_bytes = 0;
    let mut more = true;
    let mut outcome = Ok(());
    // Since when the stream has owed an answer.
    let mut silent_since = group.env.now();
    while more || !pending.is_empty() {
        let reads = more && pending_bytes < CALL_BYTES_MAX;
        tokio::select! { biased;
            first = appends.first_answer(&mut pending, silent_since), if !pending.is_empty() => {
                silent_since = group.env.now();
                let mut indexes = vec![first?];
                pending_bytes -= pending.pop_front().map_or(0, |p| p.bytes);
                // Include all other answers that are available. A channel that was closed without
                // an answer stays in `pending`, so that `first_answer` reports it.
                while let Some(next) = pending.front_mut().filter(|next| !next.answer.is_empty()) {
                    let Ok(answer) = next.answer.try_recv() else { break };
                    indexes.push(answer?);
                    pending_bytes -= pending.pop_front().map_or(0, |p| p.bytes);
                }
                let epoch = readiness.epoch()?;
                indexes.iter().for_each(|index| probe::released(epoch, *index));
                // Usually this node's store has the entries up to an answered index, and so knows
                // their marks. If the leader answered first, its answer carried the newest mark.
                let newest_mark =
                    LogIndex(readiness.store.newest_mark().max(queue.newest_leader_mark()));
                call.reply(&AppendedMarked { appended: Appended { epoch, indexes }, newest_mark })
                    .await?;
            }
            item = call.item(), if reads => match item? {
                None => more = false,
                Some(Proposals { proposals }) => {
                    readiness.superseded.check()?;
                    // A refusal says that nothing was written, so the accepted proposals are
                    // answered first.
                    if !forwarded && let Err(fenced) = appends.backups.check_fence(readiness) {
                        outcome = Err(fenced);
                        more = false;
                        continue;
                    }
                    if pending.is_empty() {
                        silent_since = group.env.now();
                    }
                    let deadline = group.env.now() + group.options.append_timeout;
                    let deadline = call.deadline.map_or(deadline, |d| d.min(deadline));
                    for proposal in proposals {
                        if !forwarded {
                            (group.options.admission.0)(&call.peer.identity, &proposal.body)?;
                            appends.clocks.check(&group.env, &proposal.body)?;
                            appends.requests.count();
                        }
                        let new = queue.push(
                            &group.options.node,
                            appends.class,
                            proposal,
                            forwarded,
                            deadline,
                        )?;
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
    let Appends { group, readiness, transfers, voter_reports, .. } = &appends;
    let queue = appends.class_queue();
    let mut changes = transfers.changes();
    loop {
        queue.filled().await;
        if let Some(until) = queue.take_pause() {
            group.env.sleep_until(until).await;
        }
        changes.mark_seen();
        match transfers.proposals_go_to() {
            Leader::ThisNode if appends.has_just_lost_majority() => {
                group.env.sleep(REFUSED_PAUSE).await
            }
            Leader::ThisNode if readiness.bootstrap.is_initialized() => {
                match voter_reports.blocking() {
                    None if readiness.store.is_behind() => group.env.sleep(REFUSED_PAUSE).await,
                    None => appends.propose().await?,
                    Some(nodes) => {
                        queue.refuse(|_| true, &LogCallError::DiskFull { nodes: names(&nodes) })
                    }
                }
            }
            Leader::ThisNode => {
                tokio::select! { biased;
                    _ = readiness.bootstrap.initialized() => {}
                    raft_runs = changes.changed() => check_raft_runs(raft_runs)?,
                }
            }
            Leader::Other { id, node } => {
                let ended = appends.forward(id, &node.node).await;
                queue.set_connected_to(None);
                match ended {
                    Ok(raft_runs) => check_raft_runs(raft_runs)?,
                    Err(e) => {
                        if e.code == Code::Storage {
                            queue.refuse(
                                |_| true,
                                &LogCallError::RefusedByLeader { why: e.message.clone() },
                            );
                        }
                        tracing::debug!("forwarding appends to {node} failed: {e}");
                        // Do not redial at once, but follow a new leader at once.
                        let pause = group.env.sleep(REFUSED_PAUSE * 5);
                        tokio::select! { biased;
                            raft_runs = changes.changed() => check_raft_runs(raft_runs)?,
                            _ = pause => {}
                        }
                    }
                }
            }
            Leader::Unknown => {
                if !transfers.is_to_this_node() {
                    appends.refuse_forwarded(None);
                }
                check_raft_runs(changes.changed().await)?;
            }
        }
    }
}

fn check_raft_runs(raft_runs: bool) -> Result<(), LogCallError> {
    if raft_runs { Ok(()) } else { Err(stopped("Raft has stopped")) }
}

impl Appends {
    fn class_queue(&self) -> &ClassQueue {
        self.queue.of_class(self.class)
    }

    /// Waits for the answer to the oldest proposal, at most until its deadline. The deadline of a
    /// bulk entry is extended while the log has a working leader, up to [`BULK_SILENCE_MAX`] after
    /// `silent_since`. Safe to cancel.
    async fn first_answer(
        &self,
        pending: &mut VecDeque<PendingAnswer>,
        silent_since: Instant,
    ) -> Result<LogIndex, CallError> {
        let Some(oldest) = pending.front_mut() else { return std::future::pending().await };
        let env = &self.group.env;
        loop {
            match env.timeout_at(oldest.deadline, &mut oldest.answer).await {
                Ok(Ok(answer)) => return Ok(answer?),
                Ok(Err(_)) => return Err(stopped("its append queue has ended").into()),
                Err(_) => {}
            }
            let may_wait = self.class == Class::Bulk && env.now() < silent_since + BULK_SILENCE_MAX;
            match self.timed_out().await {
                LogCallError::Slow { .. } if may_wait => {
                    oldest.deadline = env.now() + Duration::from_secs(1)
                }
                error => return Err(error.into()),
            }
        }
    }

    /// Whether this leader no longer hears a majority, although openraft would still accept
    /// proposals. The leader must then propose nothing: its entries may still reach the voters, and
    /// while their logs grow, they cannot agree on the newest log, and so on a successor.
    fn has_just_lost_majority(&self) -> bool {
        let now = self.group.env.now();
        let options = &self.group.options;
        let answers = self.leadership.acks();
        !answers.has_majority(now, options.unheard_after())
            && answers.has_majority(now, self.group.timers().election_max)
    }

    /// Whether the leader has been in contact with this node and with a majority within two
    /// election timeouts.
    fn has_working_leader(&self) -> bool {
        let within = self.group.timers().election_max * 2;
        match self.group.is_leader() {
            true => self.leadership.acks().has_majority(self.group.env.now(), within),
            false => self.leadership.silence() < within,
        }
    }

    /// Why a proposal was not answered in time.
    async fn timed_out(&self) -> LogCallError {
        if let Some(blocker) = self.readiness.bootstrap.blocker() {
            return LogCallError::NotInitialized { blocker: blocker.to_string() };
        }
        let quorum = Quorum::now(&self.group, &self.network).await;
        let is_led = !quorum.is_lost() && self.has_working_leader();
        match self.group.leader() {
            // A node still names its last leader when the quorum is lost.
            Leader::Other { node, .. }
                if !quorum.is_lost() && !self.class_queue().is_connected_to(&node.node) =>
            {
                LogCallError::LeaderUnreachable {
                    me: self.group.options.node.clone(),
                    leader: node.node,
                }
            }
            Leader::Other { node, .. } if is_led => LogCallError::Slow { leader: node.node },
            Leader::ThisNode if is_led => {
                LogCallError::Slow { leader: self.group.options.node.clone() }
            }
            leader => {
                let elsewhere = quorum.is_lost() && matches!(leader, Leader::Other { .. });
                LogCallError::NoQuorum { quorum: quorum.to_string(), elsewhere }
            }
        }
    }

    /// Refuses the proposals that other nodes forwarded here. Nothing is forwarded twice: those
    /// nodes must find the leader themselves.
    fn refuse_forwarded(&self, leader: Option<Name>) {
        let me = self.group.options.node.clone();
        self.class_queue()
            .refuse(|proposal| proposal.forwarded, &LogCallError::NotLeader { me, leader });
    }
}
