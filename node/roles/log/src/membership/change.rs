//! Changes of the log's members, of its leader and of the drained datacenters, while the log runs.
//!
//! The leader collects the state of the members, [`members`] plans, and the leader takes one step
//! after the other, with a new plan before each. openraft checks once more, when it writes a step,
//! that the members are still those of the plan: otherwise nothing happens.

use super::members::{
    self, Candidate, FormerVoters, Health, MembershipStep, PlanInput, Precondition, Unanswered,
};
use crate::consensus::group::Group;
use crate::consensus::layout::Layout;
use crate::consensus::network::QUICK;
use crate::consensus::transfer::Transfers;
use crate::forward::Forwarder;
use crate::info::info;
use crate::status::Status;
use crate::types::{LogCommand, LogTypes};
use beam_control::redundancy::{Shortfall, check_member};
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Identity;
use beam_wire::ids::{LogIndex, Name, Version};
use beam_wire::message::log::{Change, LogChange, LogChangeReply, LogInfo, LogStatus, Member};
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{LogIdOptionExt, ServerState};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a member may take to report its state. It is longer than the retransmission of a lost
/// packet takes.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How long a call waits until the next step is possible. After that it returns the progress so
/// far.
const WAIT_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two checks whether the next step is possible.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A change that is half done for this long was abandoned by its leader.
const ABANDONED_AFTER: Duration = Duration::from_secs(2);

/// The dependencies of membership changes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Changes {
    pub forwarder: Forwarder,
    pub transfers: Arc<Transfers>,
    pub status: Status,
}

/// Plans a change, and makes it if the call says so.
pub(crate) async fn change(
    changes: &Changes,
    call: &LogChange,
    deadline: Option<Instant>,
) -> Result<LogChangeReply, CallError> {
    changes.forwarder.readiness.check_epoch(call.epoch)?;
    changes.forwarder.at_leader(call, deadline, || changes.lead(call)).await
}

impl Changes {
    fn group(&self) -> &Group {
        &self.forwarder.group
    }

    /// Plans the change on the leader, and takes its steps until it is done or must wait. Returns
    /// none if this node does not lead any more, or the attempt must be repeated.
    async fn lead(&self, call: &LogChange) -> Result<Option<LogChangeReply>, CallError> {
        let group = self.group();
        let wait_until = group.env.now() + WAIT_WITHIN;
        let mut planned_at = call.apply.as_ref().map(|apply| apply.seen);
        loop {
            let Some(input) = self.collect(Some(&call.change)).await? else { return Ok(None) };
            let members::Decision { plan, step } = members::decide(&input, &call.change);
            let plan: beam_wire::message::log::Plan = plan.into();
            let Some(apply) = &call.apply else {
                return Ok(Some(LogChangeReply { plan, done: None }));
            };
            if let Some(seen) = planned_at.take()
                && seen != plan.at
            {
                let message = format!(
                    "the members have changed at {} since the plan was made: plan again",
                    plan.at
                );
                return Err(CallError::never(Code::Conflict, message));
            }
            let forbidden = if apply.force { None } else { plan.refused.as_ref() };
            if let Some(why) = plan.impossible.as_ref().map(|why| &why.message).or(forbidden) {
                return Err(CallError::never(Code::Invalid, why.clone()));
            }
            let written = match step {
                MembershipStep::Nothing => {
                    let index = LogIndex(group.committed().map_or(plan.at.0, |id| id.index));
                    group.hold.release_of(index.0).await;
                    return Ok(Some(LogChangeReply {
                        plan,
                        done: Some(Version { epoch: input.epoch, index }),
                    }));
                }
                MembershipStep::Wait if group.env.now() >= wait_until => {
                    return Ok(Some(LogChangeReply { plan, done: None }));
                }
                MembershipStep::Wait => {
                    group.env.sleep(CHECK_EVERY).await;
                    continue;
                }
                MembershipStep::Transfer(to) => {
                    self.transfers.transfer(to).await?;
                    return Ok(None);
                }
                MembershipStep::Members(change) => {
                    self.write_members(&input, change, FormerVoters::Leave).await?
                }
                MembershipStep::Drain(datacenters) => {
                    match group.raft.client_write(LogCommand::Drain { datacenters }).await {
                        Ok(_) => true,
                        Err(e) => retryable(e)?,
                    }
                }
            };
            if !written {
                return Ok(None);
            }
        }
    }

    /// Writes a change of members, unless they have changed meanwhile. Returns false if the change
    /// was not written, and another attempt may succeed.
    pub(super) async fn write_members(
        &self,
        input: &PlanInput,
        change: members::ChangeMembers,
        former: FormerVoters,
    ) -> Result<bool, CallError> {
        let raft = &self.group().raft;
        let last_membership_log_id =
            *raft.server_metrics().borrow_watched().membership_config.log_id();
        if last_membership_log_id.index() != Some(input.at) {
            return Ok(false);
        }
        tracing::info!("changing the members of the log: {change}");
        // Let the statements and promises of local reads end first. The new voters have promised
        // nothing, and could elect another leader while a statement is still valid.
        let _pause = self.group().hold.pause().await;
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
        match raft.change_membership_if(change, former == FormerVoters::Learn, unchanged).await {
            Ok(_) => Ok(true),
            Err(e) => retryable(e),
        }
    }

    /// The state of the members, and of the node that a change is about; none if this node does not
    /// lead.
    pub(super) async fn collect(
        &self,
        change: Option<&Change>,
    ) -> Result<Option<PlanInput>, CallError> {
        let Forwarder { group, readiness, .. } = &self.forwarder;
        let epoch = readiness.epoch()?;
        let (membership, at, last, leader) = {
            let metrics = group.raft.metrics();
            let metrics = metrics.borrow_watched();
            if metrics.state != ServerState::Leader {
                return Ok(None);
            }
            let config = &metrics.membership_config;
            let at = config.log_id().index().unwrap_or(0);
            (config.membership().clone(), at, metrics.last_log_index.unwrap_or(0), metrics.id)
        };
        let members = info(group, &readiness.store).members;
        let healths = members.iter().map(|member| async {
            let mut health = self.health(member).await;
            if member.raft_id == leader {
                health.matched = Some(last);
            }
            (member.raft_id, health)
        });
        let subject = match change {
            Some(Change::Add { node, .. } | Change::Replace { node }) => Some(node),
            _ => None,
        };
        let candidate = async {
            match subject {
                Some(node) => Some(self.ask_candidate(node).await),
                None => None,
            }
        };
        let (health, candidate) = futures::future::join(join_all(healths), candidate).await;
        let Layout { preferred, witnesses, read_regions, .. } = group.options.layout();
        Ok(Some(PlanInput {
            epoch,
            membership,
            at,
            last,
            leader,
            health: health.into_iter().collect(),
            drained: readiness.store.machine().course.drained.clone(),
            preferred,
            witnesses,
            read_regions,
            candidate,
        }))
    }

    /// Asks a member for its status, and judges it.
    async fn health(&self, member: &Member) -> Health {
        let status = match member.raft_id == self.group().id() {
            true => Some(self.status.get().await),
            false => self.forwarder.network.ask(&member.node, &LogStatus, ANSWER_WITHIN).await.ok(),
        };
        let shortfall = check_member(member, status.as_ref()).err();
        Health {
            matched: member.matched.map(|index| index.0),
            responds: !matches!(shortfall, Some(Shortfall::Silent | Shortfall::LostLog)),
            shortfall,
        }
    }

    /// Asks the node that a change adds or replaces for its Raft id, datacenter and epoch.
    async fn ask_candidate(&self, node: &Name) -> Result<Candidate, Unanswered> {
        let Forwarder { group, network, readiness } = &self.forwarder;
        if *node != group.options.node && !network.has_address(node) {
            return Err(Unanswered::NoAddress);
        }
        let deadline = group.env.now() + ANSWER_WITHIN;
        let asking = async {
            if *node == group.options.node {
                return Ok(Candidate {
                    raft_id: group.id(),
                    datacenter: group.options.datacenter.clone(),
                    epoch: readiness.store.epoch(),
                });
            }
            let peer = network.peer(node, QUICK).await?;
            let info = peer.ask(&LogInfo, deadline).await?;
            let Identity::Node { datacenter, .. } = peer.info().identity.clone() else {
                return Err(CallError::never(
                    Code::Denied,
                    "its certificate is not that of a node",
                ));
            };
            Ok(Candidate { raft_id: info.raft_id, datacenter, epoch: info.epoch })
        };
        match group.env.timeout_at(deadline, asking).await {
            Ok(answer) => answer.map_err(|e: CallError| Unanswered::Failed(e.to_string())),
            Err(_) => Err(Unanswered::Failed(format!("no answer within {ANSWER_WITHIN:?}"))),
        }
    }
}

/// `Ok(false)` if another attempt may succeed, else the error.
fn retryable(e: RaftError<LogTypes, ClientWriteError<LogTypes>>) -> Result<bool, CallError> {
    use ChangeMembershipError::{InProgress, UncommittedLeaderLog};
    match e {
        RaftError::Fatal(e) => {
            Err(CallError::elsewhere(Code::Unavailable, format!("this log node has stopped: {e}")))
        }
        RaftError::APIError(
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(InProgress(_) | UncommittedLeaderLog(_)),
        ) => Ok(false),
        RaftError::APIError(e) => Err(CallError::never(Code::Internal, e.to_string())),
    }
}

/// Finishes changes of members that are half done because their leader was replaced.
pub(crate) async fn finish(changes: Changes) {
    let group = changes.group();
    let mut half_done: Option<(u64, Instant)> = None;
    loop {
        group.env.sleep(ABANDONED_AFTER / 4).await;
        let joint_at = {
            let metrics = group.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let config = &metrics.membership_config;
            let joint = config.membership().get_joint_config().len() > 1;
            (metrics.state == ServerState::Leader && joint)
                .then(|| config.log_id().index())
                .flatten()
        };
        let now = group.env.now();
        half_done = match (joint_at, half_done) {
            (Some(at), Some((same, since))) if at == same => Some((at, since)),
            (Some(at), _) => Some((at, now)),
            (None, _) => None,
        };
        if half_done.is_none_or(|(_, since)| now < since + ABANDONED_AFTER) || !group.is_leader() {
            continue;
        }
        let finished = async {
            let Some(input) = changes.collect(None).await? else { return Ok(false) };
            match members::finish(&input) {
                Some((change, former)) => changes.write_members(&input, change, former).await,
                None => Ok(false),
            }
        };
        if let Err(e) = finished.await {
            tracing::warn!("cannot finish a half-done change of members: {e}");
        }
    }
}
