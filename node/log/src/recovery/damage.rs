//! When a node with damaged files may [rebuild](super::rebuild) its log without an operator.
//!
//! Its files may hold the last copy of some entries, which a recovery would need. So it waits until
//! the other voters have confirmed a leader without it, and the log of that leader is sound. A node
//! that still votes, because only a scan has found the damage, also waits until it is the only one
//! that would be missing.

use beam_remote::log::RemoteLog;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::message::log::{Apply, Change, DAMAGED_LOG, LogStatusReply, SCAN_FOUND_DAMAGE};
use beam_wire::message::repairs::{Action, Record};
use beam_wire::probe::{Bug, is_planted};
use futures::future::join_all;
use std::time::Duration;

/// The pause between two attempts.
pub const TRY_EVERY: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
const TRANSFER_WITHIN: Duration = Duration::from_secs(10);
/// So long after its record, a node may still vote although it is about to give up its log.
const LEAVES_WITHIN: Duration = Duration::from_secs(30);

/// Whether a damaged node still takes part in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    InService,
    OutOfService,
}

/// What a damaged node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Next {
    /// Rebuild, if a majority confirms this leader.
    CopyFrom(Name),
    /// Make one of these voters the leader, because the others would copy from the damaged node.
    HandOverTo(Vec<Name>),
    Wait(&'static str),
}

/// Succeeds if the node must rebuild its log now, which is then recorded. Otherwise returns why
/// not.
pub async fn permit_rebuild(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    service: Service,
    damage: &str,
) -> Result<(), String> {
    let finding = finding_in(damage);
    let record = log
        .permit_repair(me, Action::RebuildLog, &finding)
        .await
        .map_err(|withheld| withheld.to_string())?;
    check_others(env, log, me, service, &finding).await?;
    if service == Service::OutOfService {
        log.record_repair(record).await;
        return Ok(());
    }

    // Of two nodes that find damage at the same time, one sees the record or the warning of the
    // other.
    let is_leaving = |other: &Record| {
        other.action == Action::RebuildLog
            && other.node != *me
            && other.time > record.time.before(LEAVES_WITHIN)
    };
    if log.repairs().await.records.iter().any(is_leaving) {
        return Err("another log node is being rebuilt".into());
    }
    log.record_repair(record).await;
    check_others(env, log, me, service, &finding).await
}

/// Succeeds if the other voters can do without this node.
async fn check_others(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    service: Service,
    finding: &str,
) -> Result<(), String> {
    let deadline = env.now() + ANSWER_WITHIN;
    let nodes = log.nodes();
    let statuses = join_all(nodes.iter().map(|node| log.status(&node.node, deadline))).await;
    match decide(me, service, &Vec::from_iter(statuses.into_iter().flatten())) {
        _ if is_planted(Bug::RebuildWithoutMajority) => Ok(()),
        Next::Wait(why) => Err(why.into()),
        Next::HandOverTo(voters) => {
            hand_over(env, log, me, voters, finding).await?;
            Err("it hands leadership over first".into())
        }
        Next::CopyFrom(leader) => log
            .at(leader)
            .tail(true, env.now() + ANSWER_WITHIN)
            .await
            .map(drop)
            .map_err(|error| error.message),
    }
}

/// Hands leadership to the first voter that may take it. A witness and a drained datacenter may
/// not.
async fn hand_over(
    env: &Env,
    log: &RemoteLog,
    me: &Name,
    voters: Vec<Name>,
    finding: &str,
) -> Result<(), String> {
    let mut refusals = Vec::new();
    for to in voters {
        let (change, deadline) = (Change::Lead { node: to.clone() }, env.now() + TRANSFER_WITHIN);
        match log.change(&change, None, deadline).await {
            Ok(planned) => {
                let action = Action::MoveLeader { to };
                log.begin_repair(me, action, finding)
                    .await
                    .map_err(|withheld| withheld.to_string())?;
                let apply = Some(Apply { seen: planned.plan.at, force: false });
                return log
                    .change(&change, apply, deadline)
                    .await
                    .map(drop)
                    .map_err(|error| error.message);
            }
            Err(error) => refusals.push(error.message),
        }
    }
    Err(format!("no sound voter can lead: {}", refusals.join("; ")))
}

/// The file and its fault, without the remedy that follows them in an error.
fn finding_in(damage: &str) -> String {
    let finding = damage.split(". ").next().unwrap_or(damage);
    let finding = ["the log role is out of service: ", "cannot open the log: "]
        .iter()
        .fold(finding, |finding, prefix| finding.trim_start_matches(prefix));
    format!("its log is damaged: {finding}")
}

fn is_damaged(status: &LogStatusReply) -> bool {
    status.warnings.iter().any(|text| {
        text.starts_with(SCAN_FOUND_DAMAGE)
            || (text.contains(DAMAGED_LOG) && !text.starts_with("not initialized"))
    })
}

/// `statuses` are those of all log nodes that respond.
fn decide(me: &Name, service: Service, statuses: &[LogStatusReply]) -> Next {
    let leaders =
        statuses.iter().filter(|status| status.info.leader.as_ref() == Some(&status.info.node));
    let Some(leader) = leaders.max_by_key(|status| (status.info.epoch, status.info.term)) else {
        return Next::Wait("the other log nodes have no leader");
    };
    if leader.info.members.iter().all(|member| member.node != *me) {
        return Next::Wait("it is not a member of their log");
    }

    let voters = Vec::from_iter(leader.info.members.iter().filter(|member| member.voter));
    let votes = |status: &&LogStatusReply| {
        let follows =
            status.info.leader == leader.info.leader && status.info.epoch == leader.info.epoch;
        follows
            && !status.full
            && !status.has_older_disk()
            && voters.iter().any(|voter| voter.raft_id == status.info.raft_id)
    };
    let others =
        Vec::from_iter(statuses.iter().filter(|status| status.info.node != *me).filter(votes));
    if others.len() <= voters.len() / 2 {
        return Next::Wait("the other voters are no sound majority");
    }
    if service == Service::InService && voters.iter().any(|voter| voter.node == *me) {
        let is_before = |other: &&LogStatusReply| {
            is_damaged(other) && other.info.node < *me && leader.info.node != *me
        };
        if others.len() + 1 < voters.len() || others.iter().any(is_before) {
            return Next::Wait("another voter is missing, or is repaired first");
        }
    }

    let sound = Vec::from_iter(
        others.iter().filter(|other| !is_damaged(other)).map(|other| other.info.node.clone()),
    );
    match sound.first() {
        Some(_) if leader.info.node == *me => Next::HandOverTo(sound),
        Some(_) if !is_damaged(leader) => Next::CopyFrom(leader.info.node.clone()),
        _ => Next::Wait("the log of the leader is damaged, too"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;
    use beam_wire::message::log::{LogInfoReply, Member};
    use beam_wire::{Epoch, LogIndex};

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
            warnings: Vec::from_iter(node.ends_with('!').then(|| SCAN_FOUND_DAMAGE.to_owned())),
        };
        nodes.split(' ').map(status).collect()
    }

    #[test]
    fn a_damaged_node_rebuilds_only_beside_a_sound_majority() {
        use Service::{InService, OutOfService};
        let table = [
            ("c", OutOfService, "a", "a b", Some(Next::CopyFrom(name("a")))),
            ("c", OutOfService, "a", "a b!", Some(Next::CopyFrom(name("a")))),
            ("c", OutOfService, "a", "a", None),
            ("c", OutOfService, "a", "a! b", None),
            ("d", OutOfService, "a", "a b c", None),
            ("c", InService, "a", "a b c!", Some(Next::CopyFrom(name("a")))),
            ("c", InService, "a", "a b! c!", None),
            ("b", InService, "a", "a b! c!", Some(Next::CopyFrom(name("a")))),
            ("a", InService, "a", "a! b! c", Some(Next::HandOverTo(vec![name("c")]))),
            ("a", InService, "a", "a! b c", Some(Next::HandOverTo(vec![name("b"), name("c")]))),
            ("a", InService, "a", "a! b", None),
        ];
        for (me, service, leader, nodes, expected) in table {
            let next = Some(decide(&name(me), service, &statuses(leader, nodes)))
                .filter(|next| !matches!(next, Next::Wait(_)));
            assert_eq!(next, expected, "{me} beside {nodes}");
        }
    }
}
