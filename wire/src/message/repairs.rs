//! The record of what the cluster has done by itself, and the operator's switch for that.
//!
//! Every log node keeps a copy of [`Repairs`] beside its log. Copies only grow by
//! [`Repairs::merge`], so they need no leader, and they outlast an upgrade and a recovery of the
//! log.

use super::view::Served;
use crate::ids::Name;
use crate::topology::Topology;
use crate::{Role, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::Duration;

/// So many records are kept of each kind of action.
const RECORDS_MAX: usize = 100;
/// A longer reason is cut.
const REASON_CHARACTERS_MAX: usize = 400;

/// Merges news into the copy of a log node, durably, and returns that copy. Only administrators and
/// log nodes can move its switch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRepairs {
    /// Empty, if the caller only reads.
    pub news: Repairs,
}

/// The answer to [`LogRepairs`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRepairsReply {
    /// The copy of this node.
    pub repairs: Repairs,
    /// The voters that it knows of. The caller waits for a majority of them.
    pub voters: BTreeSet<Name>,
}

/// Returns what the log nodes that respond know of repairs. A pause that has ended is left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRepairs;

/// The automatic actions of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repairs {
    /// The oldest first.
    pub records: BTreeSet<Record>,
    /// Whether further ones may run.
    pub switch: Switch,
}

/// What an operator has ordered last. Of two, the greater one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Switch {
    /// How many orders there were.
    pub orders: u64,
    /// No repair begins before this time.
    pub paused_until: Option<Timestamp>,
    /// Records before this time no longer count toward the limit of repeats.
    pub resumed: Option<Timestamp>,
}

/// One automatic action.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Record {
    /// By the clock of the node that has decided.
    pub time: Timestamp,
    /// The node that is repaired or replaced, or that gives up leadership.
    pub node: Name,
    /// What is done.
    pub action: Action,
    /// Why, as a clause.
    pub reason: String,
    /// Whether it was done.
    pub outcome: Outcome,
}

/// What a cluster does by itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Action {
    /// A log node copies the log anew, and rejoins under a new Raft id.
    RebuildLog,
    /// A view copies its data anew.
    RebuildView,
    /// A voter and a learner of its datacenter exchange their places.
    ReplaceVoter {
        /// The learner.
        spare: Name,
    },
    /// A free view node takes over from a replica.
    ReplaceView {
        /// That node.
        spare: Name,
        /// The ranges of the replica.
        serves: Vec<Served>,
    },
    /// A replica that was replaced has returned, and gives up its view.
    BecomeSpare,
    /// The leader hands over to a better place.
    MoveLeader {
        /// The next leader.
        to: Name,
    },
}

/// What has become of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outcome {
    /// The action has begun.
    Begun,
    /// The action was needed too often, and waits for an operator.
    GivenUp,
}

/// Why an action must not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Withheld {
    /// An operator has paused all of them.
    #[error("automatic repairs are paused until {0}")]
    Paused(Timestamp),
    /// The action has reached its limit of repeats just now.
    #[error("it was needed too often: find the cause, and run `beam repairs resume`")]
    TooOften,
    /// The action had reached its limit of repeats before.
    #[error("it was needed too often, and waits for `beam repairs resume`")]
    GivenUp,
}

impl Action {
    /// How often one node may need it, and within what time.
    pub fn limit(&self) -> (usize, Duration) {
        match self {
            Action::MoveLeader { .. } => (10, Duration::from_secs(3600)),
            _ => (5, Duration::from_secs(24 * 3600)),
        }
    }
}

impl Record {
    /// An action that begins now.
    pub fn new(time: Timestamp, node: Name, action: Action, reason: &str) -> Record {
        let reason = reason.chars().take(REASON_CHARACTERS_MAX).collect();
        Record { time, node, action, reason, outcome: Outcome::Begun }
    }
}

impl From<Record> for Repairs {
    fn from(record: Record) -> Repairs {
        Repairs { records: [record].into(), switch: Switch::default() }
    }
}

impl Repairs {
    /// Adds what another copy knows. The order of merges does not matter.
    pub fn merge(&mut self, other: Repairs) {
        self.switch = self.switch.max(other.switch);
        self.records.extend(other.records);

        // Frequent moves of the leader must not displace the takeovers, which say what each node
        // holds.
        let mut kept: Vec<Record> = Vec::new();
        for record in std::mem::take(&mut self.records).into_iter().rev() {
            let is_same_kind =
                |other: &&Record| discriminant(&other.action) == discriminant(&record.action);
            if kept.iter().filter(is_same_kind).count() < RECORDS_MAX {
                kept.push(record);
            }
        }
        self.records = kept.into_iter().collect();
    }

    /// Whether an action may begin at the time of its record.
    ///
    /// # Errors
    /// If it is paused, or was needed too often.
    pub fn permits(&self, wanted: &Record) -> Result<(), Withheld> {
        if let Some(until) = self.switch.paused_until.filter(|until| wanted.time < *until) {
            return Err(Withheld::Paused(until));
        }
        let is_same = |record: &&Record| {
            record.node == wanted.node
                && discriminant(&record.action) == discriminant(&wanted.action)
        };
        if self.given_up().any(|record| is_same(&record)) {
            return Err(Withheld::GivenUp);
        }
        let (times, within) = wanted.action.limit();
        let recent = self
            .since_resumed()
            .filter(is_same)
            .filter(|record| record.time > wanted.time.before(within));
        if recent.count() >= times { Err(Withheld::TooOften) } else { Ok(()) }
    }

    /// The actions that wait for an operator.
    pub fn given_up(&self) -> impl Iterator<Item = &Record> {
        self.since_resumed().filter(|record| record.outcome == Outcome::GivenUp)
    }

    fn since_resumed(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| Some(record.time) > self.switch.resumed)
    }

    /// The news that pause all repairs until a time.
    pub fn pause(&self, until: Timestamp) -> Repairs {
        let switch =
            Switch { orders: self.switch.orders + 1, paused_until: Some(until), ..self.switch };
        Repairs { records: BTreeSet::new(), switch }
    }

    /// The news that end a pause, and let each repair that was given up run again.
    pub fn resume(&self, now: Timestamp) -> Repairs {
        // The clock of a node may be ahead of the operator's.
        let resumed = self.records.last().map(|newest| newest.time).max(Some(now));
        Repairs {
            records: BTreeSet::new(),
            switch: Switch { orders: self.switch.orders + 1, paused_until: None, resumed },
        }
    }

    /// Whether a spare has taken over this role from a node, and the node has not taken over from
    /// another one since.
    pub fn is_replaced(&self, node: &Name, role: Role) -> bool {
        let mut newest_first =
            self.begun().rev().filter_map(|record| match (&record.action, role) {
                (Action::ReplaceVoter { spare }, Role::Log)
                | (Action::ReplaceView { spare, .. }, Role::View) => Some((&record.node, spare)),
                _ => None,
            });
        newest_first
            .find(|(replaced, spare)| *replaced == node || *spare == node)
            .is_some_and(|(_, spare)| spare != node)
    }

    /// Whether a node has ever taken over from a view.
    pub fn has_taken_over(&self, node: &Name) -> bool {
        self.takeovers().any(|(_, spare, _)| spare == node)
    }

    /// Whether a spare has ever taken over these ranges from a node.
    pub fn has_lost(&self, node: &Name, ranges: &[Served]) -> bool {
        self.takeovers().any(|(from, _, serves)| from == node && serves == ranges)
    }

    /// The topology in which each replaced view node and its spare have exchanged their ranges. A
    /// takeover no longer counts once an operator has changed what the file says of either.
    pub fn applied_to(&self, topology: &Topology) -> Topology {
        let mut topology = topology.clone();
        for (from, spare, serves) in self.takeovers() {
            let has_them = |node: &crate::topology::Node| {
                BTreeSet::from_iter(&node.serves) == BTreeSet::from_iter(serves)
            };
            if !topology.is_spare(spare) || !topology.node(from).is_some_and(has_them) {
                continue;
            }
            for node in &mut topology.nodes {
                if node.name == *from {
                    node.serves.clear();
                } else if node.name == *spare {
                    node.serves = serves.to_vec();
                }
            }
        }
        topology
    }

    fn takeovers(&self) -> impl Iterator<Item = (&Name, &Name, &[Served])> {
        self.begun().filter_map(|record| match &record.action {
            Action::ReplaceView { spare, serves } => Some((&record.node, spare, &serves[..])),
            _ => None,
        })
    }

    fn begun(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter().filter(|record| record.outcome == Outcome::Begun)
    }
}

call!(LogRepairs -> LogRepairsReply);
call!(ApiRepairs -> Repairs);

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    fn hour(hours: u64) -> Timestamp {
        Timestamp::from_unix(Duration::from_secs((1000 + hours) * 3600))
    }

    fn rebuild(node: &str, hours: u64) -> Record {
        Record::new(hour(hours), name(node), Action::RebuildLog, "it is damaged")
    }

    #[test]
    fn a_repair_that_repeats_stays_given_up_until_an_operator_resumes() {
        let mut repairs = Repairs {
            records: (1..=5).map(|hours| rebuild("a", hours)).collect(),
            ..Repairs::default()
        };
        assert_eq!(repairs.permits(&rebuild("a", 6)), Err(Withheld::TooOften));
        assert_eq!(
            [repairs.permits(&rebuild("b", 6)), repairs.permits(&rebuild("a", 25))],
            [Ok(()), Ok(())]
        );

        repairs.merge(Record { outcome: Outcome::GivenUp, ..rebuild("a", 6) }.into());
        assert_eq!(repairs.permits(&rebuild("a", 500)), Err(Withheld::GivenUp));
        repairs.merge(repairs.resume(hour(2)));
        assert_eq!((repairs.permits(&rebuild("a", 7)), repairs.given_up().count()), (Ok(()), 0));
    }

    #[test]
    fn a_pause_ends_at_its_time_or_by_a_later_order() {
        let mut repairs = Repairs::default();
        let pause = repairs.pause(hour(2));
        repairs.merge(pause.clone());
        assert_eq!(
            [1, 2].map(|hours| repairs.permits(&rebuild("a", hours))),
            [Err(Withheld::Paused(hour(2))), Ok(())]
        );
        repairs.merge(repairs.resume(hour(0)));
        repairs.merge(pause);
        assert_eq!(
            repairs.permits(&rebuild("a", 1)),
            Ok(()),
            "an old copy does not bring the pause back"
        );
    }

    #[test]
    fn takeovers_exchange_ranges_and_outlast_other_records() {
        let mut file =
            Topology::parse(include_str!("../../../topology.toml"), "topology.toml").unwrap();
        let (replica, spare) = (name("view-va-1a"), name("spare"));
        let like = file.node(&replica).unwrap().clone();
        file.nodes.push(crate::topology::Node {
            name: spare.clone(),
            serves: Vec::new(),
            ..like.clone()
        });
        let takeover = |hours, from: &Name, by: &Name| {
            let action = Action::ReplaceView { spare: by.clone(), serves: like.serves.clone() };
            Repairs::from(Record::new(hour(hours), from.clone(), action, "it is silent"))
        };
        let spares = |repairs: &Repairs, file| {
            [&replica, &spare].map(|node| repairs.applied_to(file).is_spare(node))
        };

        let mut repairs = takeover(1, &replica, &spare);
        (2..300).for_each(|hours| repairs.merge(rebuild("a", hours).into()));
        assert_eq!(
            (repairs.records.len(), spares(&repairs, &file)),
            (RECORDS_MAX + 1, [true, false])
        );
        assert!(
            repairs.is_replaced(&replica, Role::View) && !repairs.is_replaced(&replica, Role::Log)
        );

        let mut edited = file.clone();
        edited
            .nodes
            .iter_mut()
            .filter(|node| node.name == replica)
            .for_each(|node| node.serves.truncate(1));
        assert_eq!(repairs.applied_to(&edited), edited);

        repairs.merge(takeover(400, &spare, &replica));
        assert_eq!(
            (spares(&repairs, &file), repairs.is_replaced(&replica, Role::View)),
            ([false, true], false)
        );
    }
}
