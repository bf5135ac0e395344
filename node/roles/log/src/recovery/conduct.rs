//! What an operator does when the log has lost its majority: ask the views and the log nodes,
//! confirm a plan, carry it out, and make the other log nodes voters again.
//!
//! [`crate::recovery::plan`] makes the plan; this module communicates with the nodes. An
//! interrupted recovery can be run again: the new plan contains what is left to do.

use crate::recovery::logs::LEADER_SILENT_MS;
use crate::recovery::plan::Plan;
use crate::recovery::survey::{LogNodeState, Survey, ViewData};
use crate::types::LogNode;
use beam_remote::log::RemoteLog;
use beam_remote::view;
use beam_wire::env::Env;
use beam_wire::message::log::Member;
use beam_wire::message::log::{
    Apply, Change, LogRecover, LogStatusReply, Place, RecoverOrder, RecoverPart,
};
use beam_wire::message::view::{Rollback, ViewPlace, ViewState};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::topology::LiveTopology;
use beam_wire::{CallError, Code, Epoch, LogIndex, Name, Version};
use futures::future::join_all;
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// The timeout of a log node's reply.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between two questions to a node that restarts, and before a retry.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// A completed step of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// The node has saved its order, and restarts.
    Accepted { node: Name },
    /// The node leads the log in a new epoch: writes work again.
    EpochBegan { node: Name, epoch: Epoch },
    /// The node has archived its old log, and is empty.
    Archived { node: Name },
    /// The node is a learner, and copies the log.
    Added { node: Name },
    /// What the promotion of the learners waits for.
    Waiting { why: String },
    /// The nodes are voters.
    Promoted { nodes: Vec<Name> },
    /// The nodes stay learners, because the log would be less available with them as voters.
    NotPromoted { nodes: Vec<Name>, why: String },
}

impl fmt::Display for RecoveryStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accepted { node } => write!(f, "{node} restarts to carry out its part"),
            Self::EpochBegan { node, epoch } => {
                write!(f, "{node} leads the log in epoch {epoch}: writes are accepted again")
            }
            Self::Archived { node } => write!(f, "{node} has archived its old log, and is empty"),
            Self::Added { node } => write!(f, "{node} copies the log"),
            Self::Waiting { why } => write!(f, "waiting: {why}"),
            Self::Promoted { nodes } => write!(f, "new voters: {}", names(nodes)),
            Self::NotPromoted { nodes, why } => write!(
                f,
                "not promoted yet: {} ({why}). Start a log node in a further datacenter, and run \
                 `beam log recover` again",
                names(nodes)
            ),
        }
    }
}

fn names(nodes: &[Name]) -> String {
    nodes.iter().map(Name::as_str).collect::<Vec<_>>().join(", ")
}

/// Asks all views that DNS names for their state, and then the log nodes in `nodes`.
///
/// The log nodes of read regions are omitted, if the directory of `log` follows a topology: the
/// plan would make them voters. Their views count, and they [join the new
/// epoch](crate::membership::rejoin) by themselves.
pub async fn survey(env: &Env, log: &RemoteLog, nodes: &[Name]) -> Survey {
    let (peers, directory) = log.network();
    let mut survey = Survey::default();
    for (node, views) in view::places(env, peers, directory, env.now() + REPLY_TIMEOUT).await {
        survey.has_views = true;
        match views {
            Ok(views) => {
                survey.has_starting_views |= views.iter().any(is_starting);
                survey.views.extend(views.into_iter().filter_map(|view| view_data(&node, view)));
            }
            Err(_) => survey.silent_views.push(node),
        }
    }
    if is_planted(Bug::RecoveryIgnoresViews) || is_planted(Bug::RecoveryKeepsOtherReaders) {
        survey = Survey::default();
    }
    let places: Vec<Place> = survey.views.iter().map(|view| view.place).collect();
    let deadline = env.now() + REPLY_TIMEOUT;
    let ask = async |node: &Name| {
        let reply = log.recover(node, &LogRecover { order: None }, deadline).await?;
        let proof = log.prove(node, places.clone(), deadline).await?;
        let left_dns = || CallError::never(Code::Unavailable, "DNS no longer names it");
        let datacenter = directory.find(node).ok_or_else(left_dns)?.datacenter;
        Ok::<_, CallError>(LogNodeState { datacenter, reply, proof })
    };
    let states = join_all(nodes.iter().map(ask)).await;
    let states =
        nodes.iter().cloned().zip(states.into_iter().map(|state| state.map_err(|e| e.to_string())));
    let topology = directory.topology().map(|topology| topology.get());
    let has_no_vote =
        |node: &Name| topology.as_ref().is_some_and(|topology| topology.is_in_read_region(node));
    let (in_read_regions, others): (Vec<_>, Vec<_>) =
        states.partition(|(node, _)| has_no_vote(node));
    survey.nodes = others;
    for (node, state) in &in_read_regions {
        if let Some(version) = state.as_ref().ok().and_then(|state| version_only_in(state, &survey))
        {
            tracing::warn!(
                "{node} is in a read region, so no recovery continues from its log, but only that \
                 log has version {version}. To keep that version, start the views of its \
                 datacenter, or remove `read_region` from topology.toml, and plan again"
            );
        }
    }
    survey
}

/// Returns the last committed version of `log`, if no log node and no view of the survey has
/// reached it.
fn version_only_in(log: &LogNodeState, survey: &Survey) -> Option<Version> {
    let info = &log.reply.status.info;
    let version = Version { epoch: info.epoch?, index: info.committed? };
    let infos =
        survey.nodes.iter().flat_map(|(_, state)| state).map(|state| &state.reply.status.info);
    let in_logs = infos.filter_map(|info| Some(Version { epoch: info.epoch?, index: info.last? }));
    let mut others = in_logs.chain(survey.views.iter().map(|view| view.place.version));
    others.all(|other| other < version).then_some(version)
}

fn is_starting(view: &ViewPlace) -> bool {
    let has_data = view.rollback != Rollback::No || view.status.checkpoint > LogIndex(0);
    view.place.is_none() && view.status.state != ViewState::Damaged && has_data
}

fn view_data(node: &Name, ViewPlace { status, place, .. }: ViewPlace) -> Option<ViewData> {
    Some(ViewData {
        node: node.clone(),
        serves: status.serves,
        place: place?,
        oldest: status.oldest,
        checkpoint: status.checkpoint,
    })
}

/// Carries out the orders of a plan: first the new epoch begins, then the other logs are archived.
/// `report` gets each step when it is complete.
pub async fn carry_out(
    env: &Env,
    log: &RemoteLog,
    plan: &Plan,
    deadline: Instant,
    mut report: impl FnMut(RecoveryStep),
) -> Result<(), CallError> {
    for order in &plan.orders {
        let node = order.node.clone();
        if let RecoverPart::SetAside { .. } = order.part {
            archive(env, log, order, deadline).await?;
            report(RecoveryStep::Archived { node });
            continue;
        }
        send(env, log, order, deadline).await?;
        report(RecoveryStep::Accepted { node: node.clone() });
        let leads = |status: &LogStatusReply| {
            status.info.epoch == Some(plan.epoch)
                && status.info.leader.as_ref() == Some(&node)
                && status
                    .epochs
                    .last()
                    .is_some_and(|start| status.info.committed > Some(start.kept))
        };
        wait_until(env, log, &node, deadline, leads).await?;
        report(RecoveryStep::EpochBegan { node, epoch: plan.epoch });
    }
    Ok(())
}

/// Adds the joining nodes of a plan, and promotes them together. Fails if a step makes no progress
/// for the time `patience`.
pub async fn add_voters(
    env: &Env,
    log: &RemoteLog,
    plan: &Plan,
    patience: Duration,
    mut report: impl FnMut(RecoveryStep),
) -> Result<(), CallError> {
    if plan.joining.is_empty() {
        return Ok(());
    }
    // Other nodes may still have an old log, or none.
    let log = log.at(plan.founder.clone());
    for joining in &plan.joining {
        let add =
            Change::Add { node: joining.node.clone(), datacenter: joining.datacenter.clone() };
        if let Some(why) = change(env, &log, &add, patience, &mut report).await? {
            return Err(CallError::never(Code::Rejected, why));
        }
        report(RecoveryStep::Added { node: joining.node.clone() });
    }
    let members = log.info(&plan.founder, env.now() + patience).await?.members;
    let nodes = without_spares(&plan.joining, &members, log.network().1.topology());
    if nodes.is_empty() {
        return Ok(());
    }
    let refused =
        change(env, &log, &Change::Promote { nodes: nodes.clone() }, patience, &mut report).await?;
    report(match refused {
        None => RecoveryStep::Promoted { nodes },
        Some(why) => RecoveryStep::NotPromoted { nodes, why },
    });
    Ok(())
}

/// The joining nodes that get a vote. A datacenter with spares gets at most as many voters as the
/// topology has log nodes there that are not spares.
fn without_spares(
    joining: &[LogNode],
    members: &[Member],
    topology: Option<LiveTopology>,
) -> Vec<Name> {
    let mut voters = Vec::from_iter(
        members.iter().filter(|member| member.voter).map(|member| &member.datacenter),
    );
    let voters_max = |datacenter: &Name| {
        let topology = topology.as_ref()?.get();
        let log_nodes = topology.voters().filter(|node| node.datacenter == *datacenter).count();
        let spares = topology.log_spares_in(datacenter);
        (spares > 0).then(|| log_nodes.saturating_sub(spares))
    };
    let mut promoted = Vec::new();
    for LogNode { node, datacenter } in joining {
        if voters_max(datacenter)
            .is_none_or(|max| voters.iter().filter(|at| **at == datacenter).count() < max)
        {
            voters.push(datacenter);
            promoted.push(node.clone());
        }
    }
    promoted
}

/// Changes the members. Returns why the change is unsafe, if it is: then nothing was changed.
async fn change(
    env: &Env,
    log: &RemoteLog,
    change: &Change,
    patience: Duration,
    report: &mut impl FnMut(RecoveryStep),
) -> Result<Option<String>, CallError> {
    let mut deadline = env.now() + patience;
    let mut waits = None;
    loop {
        let attempt = async {
            let planned = log.change(change, None, deadline).await?;
            if planned.plan.refused.is_some() || planned.plan.impossible.is_some() {
                return Ok(planned);
            }
            log.change(change, Some(Apply { seen: planned.plan.at, force: false }), deadline).await
        };
        // A node that has just restarted may not be reachable for the leader yet, which makes the
        // change impossible for a moment.
        let why = match attempt.await {
            Ok(reply) if reply.done.is_some() => return Ok(None),
            Ok(reply) if reply.plan.impossible.is_none() && reply.plan.refused.is_some() => {
                return Ok(reply.plan.refused);
            }
            Ok(reply) => {
                if let Some(why) =
                    reply.plan.waits.clone().filter(|why| Some(why) != waits.as_ref())
                {
                    deadline = env.now() + patience;
                    waits = Some(why.clone());
                    report(RecoveryStep::Waiting { why });
                }
                reply
                    .plan
                    .impossible
                    .map(|why| why.message)
                    .or(reply.plan.waits)
                    .unwrap_or_else(|| "the change is not complete".into())
            }
            Err(e) => e.to_string(),
        };
        if env.now() + ASK_EVERY >= deadline {
            let message = format!(
                "the log works, but not all its nodes vote yet: {why}. Run `beam log recover` \
                 again"
            );
            return Err(CallError::later(Code::Unavailable, LEADER_SILENT_MS as u32, message));
        }
        env.sleep(ASK_EVERY).await;
    }
}

/// Archives a superseded log. If its nodes still have a majority, they may elect a leader until
/// they notice the new epoch. That changes the log and voids the order, which is then given again.
async fn archive(
    env: &Env,
    log: &RemoteLog,
    order: &RecoverOrder,
    deadline: Instant,
) -> Result<(), CallError> {
    let mut last = "it does not respond".to_owned();
    while env.now() + ASK_EVERY < deadline {
        let within = deadline.min(env.now() + REPLY_TIMEOUT);
        match log.recover(&order.node, &LogRecover { order: None }, within).await {
            Ok(reply) if reply.end().raft_id != order.seen.raft_id => return Ok(()),
            Ok(reply) if reply.pending.is_some() => last = "it has not restarted".into(),
            Ok(reply) => {
                let order = Some(RecoverOrder { seen: reply.end(), ..order.clone() });
                if let Err(e) =
                    log.recover(&reply.status.info.node, &LogRecover { order }, within).await
                {
                    last = e.to_string();
                }
            }
            Err(e) => last = e.to_string(),
        }
        env.sleep(ASK_EVERY).await;
    }
    let message = format!(
        "{} has not archived its log in time ({last}). Run `beam log recover` again",
        order.node
    );
    Err(CallError::later(Code::Unavailable, LEADER_SILENT_MS as u32, message))
}

/// Sends an order, and retries while that may help: a node accepts the same order twice.
async fn send(
    env: &Env,
    log: &RemoteLog,
    order: &RecoverOrder,
    deadline: Instant,
) -> Result<(), CallError> {
    loop {
        match log.recover(&order.node, &LogRecover { order: Some(order.clone()) }, deadline).await {
            Ok(_) => return Ok(()),
            Err(e) if !e.is_retryable() || env.now() + ASK_EVERY >= deadline => return Err(e),
            Err(e) => tracing::debug!("{} did not accept its order: {e}", order.node),
        }
        env.sleep(ASK_EVERY).await;
    }
}

async fn wait_until(
    env: &Env,
    log: &RemoteLog,
    node: &Name,
    deadline: Instant,
    is_done: impl Fn(&LogStatusReply) -> bool,
) -> Result<(), CallError> {
    let mut last = "it does not respond".to_owned();
    while env.now() + ASK_EVERY < deadline {
        match log.status(node, deadline.min(env.now() + REPLY_TIMEOUT)).await {
            Ok(status) if is_done(&status) => return Ok(()),
            Ok(status) => last = format!("its state is {:?}", status.info),
            Err(e) => last = e.to_string(),
        }
        env.sleep(ASK_EVERY).await;
    }
    let message = format!(
        "{node} accepted its order, but has not completed it in time ({last}). Check the log of \
         that node. If it is down, it completes the order when it starts, and supersedes the old \
         log. If a majority of the old log nodes returns before that, and you want their writes, \
         run `beam log rebuild` on {node} before you start it"
    );
    Err(CallError::later(Code::Unavailable, LEADER_SILENT_MS as u32, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::status;
    use beam_wire::message::view::ViewStatusReply;

    #[test]
    fn a_view_starts_if_it_has_data_but_no_place_yet() {
        let view = |state, checkpoint, rollback| {
            let status = ViewStatusReply {
                state,
                checkpoint: LogIndex(checkpoint),
                ..status(Vec::new(), 0)
            };
            ViewPlace { status, place: None, rollback }
        };
        let opening = view(ViewState::Booting, 40, Rollback::No);
        assert!(is_starting(&opening));
        assert!(is_starting(&view(ViewState::Booting, 0, Rollback::Able)), "it may go back");
        assert!(is_starting(&view(ViewState::Booting, 0, Rollback::Begun)), "it goes back");
        assert!(
            !is_starting(&view(ViewState::Booting, 0, Rollback::No)),
            "it is empty, and may wait for ever"
        );
        assert!(!is_starting(&view(ViewState::Damaged, 40, Rollback::No)), "its data is of no use");
        let place = Some(Place::of(Version { epoch: Epoch(1), index: LogIndex(50) }));
        assert!(!is_starting(&ViewPlace { place, ..opening }), "the survey has its place");
    }
}
