//! Which pairs of faults there are: a latent fault, which is the kind of an event, and a trigger.

use super::{Event, Kind};
use crate::chance::Chance;
use beam_wire::Role;
use beam_wire::topology::Topology;
use std::time::Duration;

/// A node may be rebuilt five times a day, and each pair damages it at most once.
const PAIRS: usize = 3;

/// The second fault of a pair, named after what the cluster does about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
pub enum Trigger {
    /// A voter starts with damaged metadata, and is out of service.
    LogRebuild,
    /// An old entry of a voter decays, and its scan is due.
    LogScan,
    /// A voter starts with an empty disk.
    Rejoin,
    /// A voter dies beside a spare.
    VoterTakeover,
    /// A voter is told to stop in its turn.
    VoterStop,
    /// A voter starts again and again, each time without another of its small files.
    LogStart,
    /// A client inserts until the small disk of a voter is full.
    Inserts,
    /// A view starts with a damaged manifest.
    ViewRebuild,
    /// A segment of a view decays, and the operator runs a scan.
    ViewScan,
    /// A view dies beside a spare.
    ViewTakeover,
    /// A view is told to stop in its turn.
    ViewStop,
    /// A view starts again and again, each time without another of its small files.
    ViewStart,
}

impl Trigger {
    /// The role that it strikes.
    pub fn role(self) -> Role {
        use Trigger::*;
        match self {
            LogRebuild | LogScan | Rejoin | VoterTakeover | VoterStop | LogStart | Inserts => {
                Role::Log
            }
            ViewRebuild | ViewScan | ViewTakeover | ViewStop | ViewStart => Role::View,
        }
    }

    pub fn is_takeover(self) -> bool {
        matches!(self, Trigger::VoterTakeover | Trigger::ViewTakeover)
    }
}

impl Kind {
    /// The triggers that this latent fault can meet. Other kinds of events have none.
    pub fn triggers(self) -> &'static [Trigger] {
        use Trigger::*;
        match self {
            Kind::HiddenDamage => &[LogRebuild, LogScan, Rejoin, VoterStop],
            Kind::LaggingVoters => &[LogRebuild, LogScan, VoterTakeover, VoterStop],
            Kind::FullVoters => &[LogRebuild, LogScan, VoterTakeover, VoterStop, Inserts],
            Kind::DeadVoters => &[LogRebuild, LogScan, VoterStop, LogStart, Inserts],
            Kind::ThinLink => &[LogRebuild, Rejoin, VoterTakeover],
            Kind::SmallDisk => &[LogRebuild, LogScan],
            Kind::StalledViews => &[ViewRebuild, ViewTakeover, ViewStop],
            Kind::DeadReplicas => &[ViewRebuild, ViewScan, ViewStop, ViewStart],
            Kind::FailedSync => &[LogRebuild, LogScan, Rejoin, ViewRebuild, ViewScan, ViewTakeover],
            _ => &[],
        }
    }
}

/// Lets the log keep its entries until a pair truncates it, or a disk runs short.
pub fn keep_old_entries(topology: &mut Topology) {
    topology.log.keep_entries = None;
}

/// Draws a few pairs, which happen one after the other.
pub fn draw(chance: &Chance) -> Vec<Event> {
    let mut events = Vec::new();
    // Views that an operator has changed have further files.
    if chance.one_in(4) {
        events.push(Event::new(Kind::Repartition, Duration::ZERO, Duration::ZERO));
    }
    for _ in 0..PAIRS {
        let kind = chance.pick(Kind::PAIRS);
        let during = Some(chance.pick(kind.triggers()));
        events.push(Event { during, ..Event::new(kind, Duration::ZERO, chance.ms(8000..=25_000)) });
    }
    events.into_iter().enumerate().map(|(number, event)| Event { number, ..event }).collect()
}
