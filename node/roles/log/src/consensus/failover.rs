//! Fail-over: once a majority of the voters misses the leader, they agree on its successor without
//! waiting for an election timeout.
//!
//! An election timeout must be long, since a single voter that misses the leader would start an
//! election. Here voters tell one another that they miss it, after a few keepalives only. As soon
//! as a majority does, the one with the newest log stands for election, and the others already
//! forward their proposals to it. Raft elects it as it does the target of a leadership transfer:
//! the voters need not wait until the lease of the old leader ends.
//!
//! A voter also misses a leader whose keepalives say that it no longer hears this voter, or no
//! longer hears a majority ([`super::keepalives`]).
//!
//! The agreement only saves time. If the voters don't reach one, or their successor isn't elected,
//! an ordinary election follows ([`super::election`]).

use super::group::Group;
use super::leader_placement::abstains;
use super::leadership::{Hearing, Leadership};
use super::messages::{HeartbeatBody, encode, form};
use super::network::Network;
use super::quorum::is_majority;
use super::transfer::Transfers;
use crate::recovery::superseded::Superseded;
use crate::storage::store::LogStore;
use crate::types::{LogId, Vote};
use beam_wire::message::raft::RaftHeartbeat;
use openraft::raft::TransferLeaderRequest;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// If the timer for a silent leader fires later than this, the machine was busy, and the leader's
/// messages may be unread. The voter then waits for one more keepalive.
const TIMER_DELAY_MAX: Duration = Duration::from_millis(10);
/// The number of keepalive intervals for which a report counts. A voter repeats its report as long
/// as it misses the leader.
const REPORT_LASTS_KEEPALIVES: u32 = 5;
/// Once the leader has been silent for this many leases, a voter stops reporting, and relies on
/// ordinary elections.
const GIVE_UP_AFTER_LEASES: u32 = 4;

/// A voter's report that it misses the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missed {
    /// The vote of the leader that is missed.
    #[serde(with = "form")]
    pub vote: Vote,
    /// The last entry of the voter's log.
    #[serde(with = "form")]
    pub last: Option<LogId>,
    /// Whether the voter may lead.
    pub may_lead: bool,
}

/// Collects the reports of voters that miss the leader, and starts the election of a successor.
pub(crate) struct Failover {
    group: Group,
    network: Network,
    store: LogStore,
    leadership: Arc<Leadership>,
    transfers: Arc<Transfers>,
    superseded: Arc<Superseded>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By Raft id, the newest report of each voter, and until when it counts.
    missed: BTreeMap<u64, (Missed, Instant)>,
    /// The vote of the leader that was replaced last.
    replaced: Option<Vote>,
}

impl Failover {
    pub fn new(
        group: Group,
        network: Network,
        store: LogStore,
        leadership: Arc<Leadership>,
        transfers: Arc<Transfers>,
        superseded: Arc<Superseded>,
    ) -> Self {
        Self { group, network, store, leadership, transfers, superseded, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the report of a voter, which may be this node. If a majority now misses the leader,
    /// this node forwards proposals to the successor, or stands for election if it is the
    /// successor.
    pub fn hear(&self, voter: u64, report: Missed) {
        let now = self.group.env.now();
        let until = now + self.group.options.keepalive * REPORT_LASTS_KEEPALIVES;
        let witnesses = self.group.witnesses();
        let mut state = self.state();
        state.missed.insert(voter, (report, until));
        state.missed.retain(|_, (_, until)| *until >= now);
        let Some((own, _)) = state.missed.get(&self.group.id()).cloned() else { return };
        let still_missed = self.leadership.silence() >= self.silence_limit()
            || self.leadership.hearing() == Hearing::Cut;
        if !still_missed || state.replaced == Some(own.vote) || self.store.vote() != Some(own.vote)
        {
            return;
        }
        let of_same_leader = state.missed.iter().filter(|(_, (report, _))| report.vote == own.vote);
        let reports: BTreeMap<u64, &Missed> =
            of_same_leader.map(|(id, (report, _))| (*id, report)).collect();
        let last = self.store.state().last;
        let choose = |voters: &[BTreeSet<u64>]| successor(&reports, voters, &witnesses);
        let chosen = last.and_then(|last| self.store.with_voters(last, |_, voters| choose(voters)));
        let Some(chosen) = chosen else { return };
        state.replaced = Some(own.vote);
        drop(state);
        self.transfers.replace_leader(chosen);
        if chosen == self.group.id() {
            let limit = self.silence_limit();
            tracing::info!(
                "a majority of the voters misses the leader, this node after {limit:.0?}: it \
                 stands for election"
            );
            let Group { raft, clock, .. } = self.group.clone();
            let store = self.store.clone();
            self.network.set_failover(true);
            let stand = async move {
                // Saving the vote would wait for the promises anyway, but the election's timer
                // would be running meanwhile.
                store.end_promises(own.vote).await;
                let transfer = TransferLeaderRequest::new(own.vote, chosen, own.last);
                if let Err(e) = clock.scope(raft.handle_transfer_leader(transfer)).await {
                    tracing::debug!("no election: {e}");
                }
            };
            self.group.env.tasks().serve("log.stand", stand).detach();
        }
    }

    /// Reports the leader of `vote` as missed if its keepalives show that the way back to it is
    /// cut. Called for each keepalive.
    pub fn report_if_unheard(&self, vote: Vote) {
        if self.leadership.hearing() == Hearing::Cut && self.followed() == Some(vote) {
            self.report(vote);
        }
    }

    /// How long the leader may be silent before it is missed: 4.5 keepalive intervals, or 1.5 times
    /// the longest recent pause if that is longer, but at most a lease.
    fn silence_limit(&self) -> Duration {
        let options = &self.group.options;
        let pause = self.leadership.longest_pause();
        options.missed_after().max(pause * 3 / 2).min(self.group.timers().election_max)
    }

    /// The vote of the leader that this voter follows.
    fn followed(&self) -> Option<Vote> {
        let vote = self
            .store
            .vote()
            .filter(|vote| vote.committed && vote.leader_id.node_id != self.group.id())?;
        self.group.is_voter().then_some(vote)
    }

    /// Reports to the other voters, except the leader, that this node misses the leader.
    fn report(&self, vote: Vote) {
        let may_lead = !abstains(&self.group, &self.store, &self.leadership)
            && self.superseded.check().is_ok()
            && !self.store.is_full();
        let report = Missed { vote, last: self.store.state().last, may_lead };
        let body = encode(&HeartbeatBody::Missed(report.clone()));
        for (id, voter) in
            self.group.other_voters().into_iter().filter(|(id, _)| *id != vote.leader_id.node_id)
        {
            let message = RaftHeartbeat {
                envelope: self.network.envelope(&voter.node, id),
                body: body.clone(),
            };
            let network = self.network.clone();
            let within = self.group.timers().election_max;
            let reporting = async move {
                if let Err(e) = network.ask(&voter.node, &message, within).await {
                    tracing::debug!("{voter} was not told that the leader is missed: {e}");
                }
            };
            self.group.env.tasks().serve("log.missed", reporting).detach();
        }
        self.hear(self.group.id(), report);
    }
}

/// Watches the leader, and reports it as missed in each keepalive interval while it is silent.
pub(crate) async fn run(failover: Arc<Failover>) {
    let Failover { group, leadership, .. } = &*failover;
    let Group { env, options, .. } = group;
    loop {
        let heard = leadership.last_heard();
        let (Some(last), Some(vote)) = (heard, failover.followed()) else {
            env.sleep(group.timers().election_min).await;
            continue;
        };
        let due = last + failover.silence_limit();
        env.sleep_until(due).await;
        if env.now() > due + TIMER_DELAY_MAX {
            env.sleep(options.keepalive).await;
        }
        if leadership.last_heard() != heard || failover.store.vote() != Some(vote) {
            continue;
        }
        if leadership.silence() > group.timers().election_max * GIVE_UP_AFTER_LEASES {
            env.sleep(group.timers().election_max).await;
            continue;
        }
        failover.report(vote);
        env.sleep(options.keepalive).await;
    }
}

/// Chooses the successor: the voter with the newest log among those that miss the leader and may
/// lead. Among equal logs, a witness comes last. Returns `None` unless a majority of each set of
/// voters would vote for that successor.
fn successor(
    missed: &BTreeMap<u64, &Missed>,
    voters: &[BTreeSet<u64>],
    witnesses: &BTreeSet<u64>,
) -> Option<u64> {
    let is_voter = |id: &u64| voters.iter().any(|set| set.contains(id));
    let candidates = missed.iter().filter(|(id, report)| report.may_lead && is_voter(id));
    let (id, best) = candidates
        .max_by_key(|(id, report)| (report.last, !witnesses.contains(id), Reverse(**id)))?;
    is_majority(voters, |voter| missed.get(voter).is_some_and(|report| report.last <= best.last))
        .then_some(*id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::vote::leader_id_adv::LeaderId;

    fn missed(last: u64, may_lead: bool) -> Missed {
        let leader_id = LeaderId { term: 3, node_id: 1 };
        Missed {
            vote: Vote { leader_id, committed: true },
            last: Some(LogId::new(leader_id, last)),
            may_lead,
        }
    }

    #[test]
    fn a_majority_agrees_on_the_voter_with_the_newest_log() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let table = [
            ("the newest log", vec![(2, missed(7, true)), (3, missed(9, true))], three, Some(3)),
            ("equal logs", vec![(2, missed(7, true)), (3, missed(7, true))], three, Some(2)),
            ("one voter alone", vec![(2, missed(7, true))], three, None),
            ("a learner", vec![(2, missed(7, true)), (4, missed(9, true))], three, None),
            (
                "one that may not lead",
                vec![(2, missed(7, false)), (3, missed(7, true))],
                three,
                Some(3),
            ),
            (
                "one that would refuse its vote",
                vec![(2, missed(7, true)), (3, missed(9, false))],
                three,
                None,
            ),
            ("none may lead", vec![(2, missed(7, false)), (3, missed(9, false))], three, None),
            (
                "two of five",
                vec![(2, missed(7, true)), (3, missed(9, true))],
                &[&[1, 2, 3, 4, 5]],
                None,
            ),
            (
                "one set of two",
                vec![(2, missed(7, true)), (3, missed(9, true))],
                &[&[1, 2, 3], &[1, 4, 5]],
                None,
            ),
        ];
        for (what, reports, voters, expected) in table {
            let voters: Vec<BTreeSet<u64>> =
                voters.iter().map(|set| set.iter().copied().collect()).collect();
            let reports = reports.iter().map(|(id, report)| (*id, report)).collect();
            assert_eq!(successor(&reports, &voters, &BTreeSet::new()), expected, "{what}");
        }
        let with_witness = |last| {
            let witness = missed(last, true);
            let other = missed(7, true);
            successor(&[(2, &witness), (3, &other)].into(), &[[1, 2, 3].into()], &[2].into())
        };
        assert_eq!(
            [with_witness(7), with_witness(8)],
            [Some(3), Some(2)],
            "a witness leads only with a newer log"
        );
    }
}
