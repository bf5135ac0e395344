//! When a node with damaged files may [rebuild](super::rebuild) its log without an operator.
//!
//! Its files may hold the last copy of some entries, which a recovery would need. So it waits until
//! the cluster [can do without it](beam_control::redundancy), and the log of the leader is sound. A
//! node that still votes also waits until it is the only one that would be missing.

use beam_control::redundancy::{Goal, LogSurvey, Voters};
use beam_remote::log::RemoteLog;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::message::log::{LogStatusReply, Member};
use beam_wire::message::repairs::Action;
use beam_wire::probe::{Bug, is_planted};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The pause between two attempts.
pub const TRY_EVERY: Duration = Duration::from_secs(2);

/// Whether a damaged node still takes part in the log.
#[derive(Clone, Copy, Debug)]
pub enum Service<'a> {
    /// The node votes. Its status says that it is about to leave while this flag is set.
    InService(&'a AtomicBool),
    OutOfService,
}

/// Succeeds if the node must rebuild its log now, which is then recorded. Otherwise returns why
/// not. `finding` names the file and its fault.
pub async fn permit_rebuild(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    service: Service<'_>,
    finding: &str,
) -> Result<(), String> {
    // An announcement that is bound to fail would only keep others from leaving.
    check_others(env, log, me, service, Goal::Newest).await?;
    // That check may have waited for a quorum, so a pause is looked for only now.
    let reason = format!("its log is damaged: {finding}");
    let record = log.permit_repair(me, Action::RebuildLog, &reason).await;
    let record = record.map_err(|withheld| withheld.to_string())?;

    let announce = |is_leaving| {
        if let Service::InService(flag) = service {
            flag.store(is_leaving, Ordering::SeqCst);
        }
    };
    announce(true);
    check_others(env, log, me, service, Goal::NewEntry).await.inspect_err(|_| announce(false))?;
    log.record_repair(record).await;
    Ok(())
}

/// Succeeds if the other voters can do without this node, and without its files.
pub(crate) async fn check_others(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    service: Service<'_>,
    goal: Goal,
) -> Result<(), String> {
    if is_planted(Bug::RebuildWithoutMajority) {
        return Ok(());
    }
    let goal = goal.take(env, log).await.map_err(|error| error.message)?;
    let survey = LogSurvey::take(env, log, Some(goal)).await;
    decide(me, service, survey.voters().ok_or("no other log node responds")?)
}

fn decide(me: &Name, service: Service<'_>, voters: Voters<'_>) -> Result<(), String> {
    let leader = voters.leader().ok_or("the other log nodes have no leader")?;
    if leader.info.members.iter().all(|member| member.node != *me) {
        return Err("it is not a member of their log".into());
    }
    voters.can_do_without(me).map_err(|why| why.to_string())?;
    if leader.info.node == *me {
        return Err("it hands leadership over first".into());
    }
    if leader.is_damaged() {
        return Err("the log of the leader is damaged, too".into());
    }

    let votes = matches!(service, Service::InService(_)) && voters.all().any(|v| v.node == *me);
    let comes_first = |voter: &Member| {
        voter.node < *me && voters.status(&voter.node).is_some_and(LogStatusReply::is_damaged)
    };
    let mut others = voters.all().filter(|voter| voter.node != *me);
    if votes && others.any(|voter| voters.check(voter).is_err() || comes_first(voter)) {
        return Err("another voter is missing, or is repaired first".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;
    use beam_wire::message::log::LogInfoReply;
    use beam_wire::{Complaint, Epoch, LogIndex, Problem};

    /// The nodes of the voters `a`, `b` and `c` that respond. A scan has found damage on those with
    /// `!`.
    fn statuses(leader: &str, nodes: &str) -> Vec<LogStatusReply> {
        let id = |node: &str| u64::from(node.as_bytes()[0]);
        let member = |node| Member {
            node: name(node),
            datacenter: name(node),
            raft_id: id(node),
            voter: true,
            matched: None,
            lag: None,
        };
        let status = |node: &str| LogStatusReply {
            info: LogInfoReply {
                node: name(&node[..1]),
                raft_id: id(node),
                epoch: Some(Epoch(1)),
                first: LogIndex(0),
                last: None,
                committed: None,
                bytes: 0,
                term: 1,
                leader: Some(name(leader)),
                members: ["a", "b", "c"].map(member).into(),
            },
            last_term: None,
            epochs: Vec::new(),
            drained: Vec::new(),
            free_bytes: None,
            full: false,
            heartbeat_ms: 0,
            lease_ms: 0,
            round_trips: Vec::new(),
            warnings: Vec::from_iter(
                node.ends_with('!').then(|| Complaint::new(Problem::DamagedSegment, "")),
            ),
        };
        nodes.split(' ').map(status).collect()
    }

    #[test]
    fn a_damaged_node_rebuilds_only_beside_a_sound_majority() {
        let flag = AtomicBool::default();
        let (voting, closed) = (Service::InService(&flag), Service::OutOfService);
        let table = [
            ("c", closed, "a b", true),
            ("c", closed, "a b!", true),
            ("c", closed, "a", false),
            ("c", closed, "a! b", false),
            ("d", closed, "a b c", false),
            ("c", voting, "a b c!", true),
            ("c", voting, "a b! c!", false),
            ("b", voting, "a b! c!", true),
            ("a", voting, "a! b c", false),
        ];
        for (me, service, nodes, rebuilds) in table {
            let statuses = statuses("a", nodes);
            let decided = decide(&name(me), service, Voters::of(&statuses, &[]).unwrap());
            assert_eq!(decided.is_ok(), rebuilds, "{me} beside {nodes}: {decided:?}");
        }
    }
}
