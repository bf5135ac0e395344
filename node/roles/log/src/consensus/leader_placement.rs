//! Leader placement: the leader is in the datacenter that the topology prefers while that is
//! healthy, and never in a drained one, in a witness, or on a full or damaged disk, while another
//! voter can lead. If the topology prefers none, the datacenter where the leader [serves
//! best](super::demand) counts as preferred.
//!
//! The voter of a witness stands for election like any other, and then hands over: it may be the
//! only one that has the last entries of a leader that was lost.
//!
//! Leadership moves by [transfer](super::transfer), not by election: the old leader chooses a voter
//! that has caught up, and accepts no proposals until that voter leads. A voter that was lost as
//! leader again and again must be healthy for longer before leadership returns to it
//! ([`super::penalty`]). The voter must also agree, after a [probe](super::link_probe) of its
//! links.

use super::demand::{BetterDatacenter, Demands};
use super::group::Group;
use super::leadership::Leadership;
use super::link_probe::{FitnessCheck, check_fitness};
use super::network::{Network, QUICK};
use super::penalty::LostLeaders;
use super::transfer::Transfers;
use super::voter_reports::VoterReports;
use crate::info::info;
use crate::recovery::superseded::Superseded;
use crate::storage::store::LogStore;
use beam_control::redundancy::check_member;
use beam_remote::log::RemoteLog;
use beam_wire::Timestamp;
use beam_wire::ids::Name;
use beam_wire::message::repairs::{Action, Record};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// When no leader responds, the voters of a drained datacenter do not stand for election for this
/// many leases. If there is still no leader then, none of the others can lead: they lack entries,
/// or are too few. A leader in a datacenter that is about to be switched off is better than a log
/// that accepts no writes. So then any voter may lead, and hands over as soon as another can.
const ABSTAIN_LEASES: u32 = 10;

/// A voter, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Voter {
    id: u64,
    datacenter: Name,
    /// Whether the voter answers steadily, and passes [`check_member`].
    healthy: bool,
}

/// Since when each voter has been healthy.
#[derive(Debug, Default)]
struct Placement {
    healthy_since: BTreeMap<u64, Instant>,
}

/// The rules for where the leader may be.
struct Rules<'a> {
    /// The datacenter of the leader.
    here: &'a Name,
    preferred: Option<&'a Name>,
    drained: &'a BTreeSet<Name>,
    witnesses: &'a BTreeSet<Name>,
    /// Whether the leader's disk is full, hangs, or has damaged entries.
    has_disk_problem: bool,
    stable_for: Duration,
    lost: &'a LostLeaders,
}

impl Rules<'_> {
    /// Whether the leader must hand over to any suitable voter, even outside the preferred
    /// datacenter.
    fn must_leave(&self) -> bool {
        self.has_disk_problem
            || self.drained.contains(self.here)
            || self.witnesses.contains(self.here)
    }

    /// The reason for a move, for the record of repairs.
    fn reason(&self, better: Option<&BetterDatacenter>) -> String {
        match better {
            _ if self.has_disk_problem => "its disk is full, hangs, or is damaged".into(),
            _ if self.drained.contains(self.here) => "its datacenter is drained".into(),
            _ if self.witnesses.contains(self.here) => "its datacenter is a witness".into(),
            Some(BetterDatacenter { there, here, .. }) => {
                format!(
                    "requests take {} ms with the leader there, and {} ms now",
                    there.as_millis(),
                    here.as_millis()
                )
            }
            None => "the topology prefers that datacenter".into(),
        }
    }
}

impl Placement {
    /// The voter to which the leader should hand over now, if any.
    fn choose(&mut self, now: Instant, rules: &Rules<'_>, others: &[Voter]) -> Option<u64> {
        self.healthy_since
            .retain(|id, _| others.iter().any(|voter| voter.id == *id && voter.healthy));
        for voter in others.iter().filter(|voter| voter.healthy) {
            self.healthy_since.entry(voter.id).or_insert(now);
        }
        let is_preferred = |voter: &Voter| rules.preferred == Some(&voter.datacenter);
        let may_lead = |voter: &&Voter| !rules.drained.contains(&voter.datacenter);
        let healthy = others
            .iter()
            .filter(may_lead)
            .filter_map(|v| Some((v, *self.healthy_since.get(&v.id)?)));
        let is_witness = |voter: &Voter| rules.witnesses.contains(&voter.datacenter);
        let rank = |(voter, since): &(&Voter, Instant)| {
            (
                is_witness(voter),
                rules.lost.was_lost(voter.id, now),
                !is_preferred(voter),
                *since,
                voter.id,
            )
        };
        let chosen = if rules.has_disk_problem || rules.drained.contains(rules.here) {
            healthy.min_by_key(rank)
        } else if rules.witnesses.contains(rules.here) {
            healthy.filter(|(voter, _)| !is_witness(voter)).min_by_key(rank)
        } else if rules.preferred == Some(rules.here) {
            None
        } else {
            // A voter that flaps is never healthy for long enough, so the leader does not follow
            // it.
            let wait = |voter: &Voter| rules.lost.wait(voter.id, now, rules.stable_for);
            healthy
                .filter(|(voter, since)| {
                    is_preferred(voter) && now.duration_since(*since) >= wait(voter)
                })
                .min_by_key(|(v, since)| (*since, v.id))
        };
        chosen.map(|(voter, _)| voter.id)
    }
}

/// The dependencies of leader placement.
pub(crate) struct LeaderPlacement {
    pub group: Group,
    pub network: Network,
    pub store: LogStore,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub voter_reports: Arc<VoterReports>,
    pub superseded: Arc<Superseded>,
    pub demands: Arc<Demands>,
    pub remote: RemoteLog,
}

impl LeaderPlacement {
    pub async fn run(self) {
        let Self { group, store, leadership, .. } = &self;
        let mut placement = Placement::default();
        let mut lost = LostLeaders::default();
        let mut followed = None;
        loop {
            group.env.sleep(group.timers().heartbeat).await;
            if let Some(vote) = store.vote().filter(|vote| vote.committed)
                && let Some(before) = followed.replace(vote)
                && before.leader_id.node_id != vote.leader_id.node_id
                && !self.transfers.has_handed_over(&before)
            {
                lost.lost(before.leader_id.node_id, group.env.now());
            }
            let may_elect = !abstains(group, store, leadership) && self.superseded.check().is_ok();
            group.raft.runtime_config().elect(may_elect);
            let leads = group.is_leader();
            leadership.set_leading(leads);
            if !leads {
                placement = Placement::default();
                self.demands.update(|better| *better = None);
                continue;
            }
            // A leader in a drained datacenter is still better than one whose disk hangs: see
            // `super::hung_disk`.
            let drained = if store.hangs() {
                BTreeSet::new()
            } else {
                store.machine().course.drained.clone()
            };
            let layout = group.options.layout();
            let better =
                if layout.preferred.is_some() { None } else { self.demands.read(Option::clone) };
            let preferred =
                layout.preferred.as_ref().or(better.as_ref().map(|better| &better.datacenter));
            let has_disk_problem = store.is_full() || store.hangs() || store.damage().is_some();
            let now = group.env.now();
            let others = self.others();
            for voter in others.iter().filter(|voter| !voter.healthy) {
                lost.unhealthy(voter.id, now);
            }
            let rules = Rules {
                here: &group.options.datacenter,
                preferred,
                drained: &drained,
                witnesses: &layout.witnesses,
                has_disk_problem,
                stable_for: group.options.stable_for,
                lost: &lost,
            };
            if let Some(to) = placement.choose(now, &rules, &others) {
                let reason = rules.reason(better.as_ref());
                let is_mandatory = rules.must_leave() || layout.preferred.is_some();
                let agrees = rules.must_leave() || self.agrees(to).await;
                if !agrees || !(is_mandatory || self.begin_move(to, &reason).await) {
                    placement.healthy_since.remove(&to);
                    continue;
                }
                if is_mandatory {
                    self.record_move(to, &reason);
                }
                match self.transfers.transfer(to).await {
                    Ok(()) => placement = Placement::default(),
                    Err(e) => tracing::warn!("{e}"),
                }
            }
        }
    }

    /// Records a mandatory move as a repair, without asking for permission. A pause of repairs must
    /// neither keep a leader where it cannot work, nor keep it from the datacenter that the
    /// topology prefers.
    fn record_move(&self, to: u64, reason: &str) {
        let Group { env, options, .. } = &self.group;
        let Some(voter) = self.group.other_voters().remove(&to) else { return };
        let action = Action::MoveLeader { to: voter.node };
        let remote = self.remote.clone();
        let now = Timestamp::from_unix(env.unix_time());
        let record = Record::new(now, options.node.clone(), action, reason);
        env.tasks().serve("log.record", async move { remote.record_repair(record).await }).detach();
    }

    /// Whether a voter finds itself fit to take over, and this node still leads.
    async fn agrees(&self, id: u64) -> bool {
        let Some(voter) = self.group.other_voters().remove(&id) else { return false };
        let answer = check_fitness(
            &self.group,
            &self.network,
            (id, &voter),
            FitnessCheck::BeforeTransfer,
            QUICK,
        )
        .await;
        matches!(answer, Ok(true)) && self.group.is_leader()
    }

    /// Asks for permission to make an optional move, which counts as a repair. Returns whether it
    /// is granted and this node still leads.
    async fn begin_move(&self, id: u64, reason: &str) -> bool {
        let Some(voter) = self.group.other_voters().remove(&id) else { return false };
        let me = &self.group.options.node;
        let action = Action::MoveLeader { to: voter.node };
        self.remote.begin_repair(me, action, reason).await.is_ok() && self.group.is_leader()
    }

    /// All voters except this leader.
    fn others(&self) -> Vec<Voter> {
        let members = info(&self.group, &self.store).members;
        let metrics = self.group.raft.metrics();
        let metrics = metrics.borrow_watched();
        let now = self.group.env.now();
        let lease = self.group.timers().election_max;
        // Members copy the log from the leader, so a damaged voter leads only in an emergency.
        let takes_damaged = self.store.is_full() || self.store.hangs();
        let others =
            members.into_iter().filter(|member| member.voter && member.raft_id != metrics.id);
        let voters = others.map(|member| {
            let id = member.raft_id;
            let status = self.voter_reports.of(id);
            let answered = metrics.heartbeat.as_ref().and_then(|answers| *answers.get(&id)?);
            let healthy = member.matched.is_some()
                && check_member(&member, status.as_deref()).is_ok()
                && (takes_damaged || !status.is_some_and(|status| status.is_damaged()))
                && answered.is_some_and(|at| at.elapsed() < lease * 2)
                && self.leadership.acks().is_steady(id, now, lease);
            Voter { id, datacenter: member.datacenter, healthy }
        });
        voters.collect()
    }
}

/// Whether this node does not stand for election, because its datacenter is drained, its links are
/// slow, or its disk hangs.
pub(crate) fn abstains(group: &Group, store: &LogStore, leadership: &Leadership) -> bool {
    let is_drained = store.machine().course.drained.contains(&group.options.datacenter);
    let is_unwanted = is_drained || leadership.fitness().has_bad_links(group.env.now());
    store.hangs()
        || is_unwanted && leadership.silence() < group.timers().election_max * ABSTAIN_LEASES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;
    use beam_remote::testing::stories;
    use std::error::Error;

    /// `va1+ or2-`: voters with their datacenters and ids, healthy or not.
    fn voters(text: &str) -> Vec<Voter> {
        let voter = |word: &str| Voter {
            id: word[2..3].parse().unwrap(),
            datacenter: name(&word[..2]),
            healthy: word.ends_with('+'),
        };
        text.split_whitespace().map(voter).collect()
    }

    #[derive(goldenscript::Command)]
    enum Command {
        /// A new leader in this datacenter. A voter must have been healthy for 5 s before
        /// leadership returns to it.
        Leader {
            datacenter: String,
            #[arg(key)]
            preferred: Option<String>,
            #[arg(key, optional)]
            drained: String,
            #[arg(key, optional)]
            witnesses: String,
            #[arg(key, optional)]
            full: bool,
        },
        /// After `ms` milliseconds, the other voters are in this state.
        At { ms: u64, others: String },
    }

    struct Story {
        began: Instant,
        here: Name,
        preferred: Option<Name>,
        drained: BTreeSet<Name>,
        witnesses: BTreeSet<Name>,
        full: bool,
        placement: Placement,
    }

    impl goldenscript::Runner for Story {
        type Command = Command;

        fn run(
            &mut self,
            command: &Command,
            _: &goldenscript::Context,
        ) -> Result<String, Box<dyn Error>> {
            match command {
                Command::Leader { datacenter, preferred, drained, witnesses, full } => {
                    self.witnesses = witnesses.split_whitespace().map(name).collect();
                    self.here = name(datacenter);
                    self.preferred = preferred.as_deref().map(name);
                    self.drained = drained.split_whitespace().map(name).collect();
                    self.full = *full;
                    self.placement = Placement::default();
                    Ok(String::new())
                }
                Command::At { ms, others } => {
                    let rules = Rules {
                        here: &self.here,
                        preferred: self.preferred.as_ref(),
                        drained: &self.drained,
                        witnesses: &self.witnesses,
                        has_disk_problem: self.full,
                        stable_for: Duration::from_secs(5),
                        lost: &LostLeaders::default(),
                    };
                    let now = self.began + Duration::from_millis(*ms);
                    Ok(match self.placement.choose(now, &rules, &voters(others)) {
                        Some(to) => format!("{ms} ms: transfer to {to}"),
                        None => format!("{ms} ms: stay"),
                    })
                }
            }
        }
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn stories() {
        stories::run("src/consensus/leader_placement/stories", 4, || Story {
            began: Instant::now(),
            here: name("va"),
            preferred: None,
            drained: BTreeSet::new(),
            witnesses: BTreeSet::new(),
            full: false,
            placement: Placement::default(),
        });
    }
}
