//! Whether the nodes of a cluster do their work, beyond answering.

use super::api::NodeStatus;
use super::log::LogStatusReply;
use super::view::ViewProblem;
use crate::ids::Name;
use crate::previous_release;
use serde::{Deserialize, Serialize, Serializer};

/// Takes the newest version of the log, and reports which nodes do not reach it within two seconds,
/// and what nodes say is wrong with them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiHealth;

/// What an api node has found. Without a leader, no node is reported as out of step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiHealthReply {
    /// The log nodes that respond.
    pub log: Vec<LogStatusReply>,
    /// All api nodes, and why some do not respond.
    pub api: Vec<NodeStatus<()>>,
    /// The members of the log that respond and are out of step.
    pub members: Vec<(Name, Pace)>,
    /// The nodes with a view that answers queries and is out of step.
    #[serde(serialize_with = "known_paces")]
    pub views: Vec<(Name, Pace)>,
    /// Why views apply no entries, each with its node.
    pub problems: Vec<(Name, ViewProblem)>,
}

/// How a node is out of step with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pace {
    /// The node advances, and still lacks entries.
    Behind {
        /// How many.
        entries: u64,
    },
    /// The node has not advanced, or the leader has no connection to it.
    Stalled {
        /// How many entries it lacks.
        entries: u64,
    },
    /// The node has applied entries that the log does not have.
    Ahead,
    /// The view advances, but so slowly that it cannot stand in for another.
    Slow {
        /// How many entries it lacks.
        entries: u64,
    },
}

fn known_paces<S: Serializer>(paces: &[(Name, Pace)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(paces.iter().map(|(node, pace)| match *pace {
        Pace::Slow { entries } if previous_release::is_reader() => (node, Pace::Behind { entries }),
        pace => (node, pace),
    }))
}

call!(ApiHealth -> ApiHealthReply);
