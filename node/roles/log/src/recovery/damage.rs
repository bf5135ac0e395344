//! When a node with damaged files may [rebuild](super::rebuild) its log without an operator.
//!
//! Its files may hold the last copy of some entries, which a recovery would need. So it waits until
//! the cluster [can do without it](beam_control::redundancy), and the log of the leader is intact.
//! A node that still votes also waits until it is the only one that would be missing.
//!
//! The leader may have damage that no read has found yet. The copy would then never end, and the
//! vote would be lost. So the leader first reads its whole log.

use beam_control::redundancy::{Goal, LogSurvey, Voters};
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::log::{LogScan, LogStatusReply, Member};
use beam_wire::message::repairs::Action;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Code, LogIndex, Name};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The pause between two calls of [`permit_rebuild`].
pub const TRY_EVERY: Duration = Duration::from_secs(2);
/// The time limit of one [`LogScan`].
const SCAN_WITHIN: Duration = Duration::from_secs(30);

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
    if is_planted(Bug::RebuildWithoutMajority) {
        return Ok(());
    }
    let reason = format!("its log is damaged: {finding}");
    let permit = async || {
        let record = log.permit_repair(me, Action::RebuildLog, &reason).await;
        record.map_err(|withheld| withheld.to_string())
    };
    let announce = |is_leaving| {
        if let Service::InService(flag) = service {
            flag.store(is_leaving, Ordering::SeqCst);
        }
    };

    // Check the cheap conditions first: a scan or an announcement that is bound to fail would only
    // burden the other nodes.
    let source = check_others(env, log, me, service, Goal::Newest).await?;
    permit().await?;
    source.scan(env, log).await?;
    // Repairs may have been paused meanwhile.
    let record = permit().await?;

    announce(true);
    let confirmed = match check_others(env, log, me, service, Goal::NewEntry).await {
        Ok(now) if now.leader == source.leader => Ok(()),
        Ok(_) => Err("the leader has changed".into()),
        Err(why) => Err(why),
    };
    confirmed.inspect_err(|_| announce(false))?;
    log.record_repair(record).await;
    Ok(())
}

/// Succeeds if the other voters can do without the files of a node that has no vote now.
pub(crate) async fn permit_deletion(env: &Env, log: &RemoteLog, me: &Name) -> Result<(), String> {
    let source = check_others(env, log, me, Service::OutOfService, Goal::Newest).await?;
    source.scan(env, log).await
}

/// The log that a rebuilt node would copy.
struct Source {
    leader: Name,
    committed: LogIndex,
}

impl Source {
    /// Succeeds if the leader can read all its entries.
    async fn scan(&self, env: &Env, log: &RemoteLog) -> Result<(), String> {
        let mut call = LogScan { from: LogIndex(0), to: self.committed };
        while call.from <= call.to {
            match log.scan(&self.leader, &call, env.now() + SCAN_WITHIN).await {
                Ok(next) => call.from = next,
                // A leader that runs 0.3.0 cannot scan its log.
                Err(error) if error.code == Code::UnknownKind => break,
                Err(error) => return Err(format!("{} cannot read its log: {error}", self.leader)),
            }
        }
        Ok(())
    }
}

/// Succeeds if the other voters can do without this node, as far as they know.
async fn check_others(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    service: Service<'_>,
    goal: Goal,
) -> Result<Source, String> {
    let goal = goal.take(env, log).await.map_err(|error| error.message)?;
    let survey = LogSurvey::take(env, log, Some(goal)).await;
    let leader = decide(me, service, survey.voters().ok_or("no other log node responds")?)?;
    Ok(Source { leader, committed: goal.index })
}

/// Decides whether the node `me` may give up its log now. Returns the leader, whose log it would
/// copy, or why the node must wait.
fn decide(me: &Name, service: Service<'_>, voters: Voters<'_>) -> Result<Name, String> {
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
    Ok(leader.info.node.clone())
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
    fn a_damaged_node_rebuilds_only_if_a_healthy_majority_remains() {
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
