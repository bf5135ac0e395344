//! What a seed draws before its run: the cluster, the settings of each node, the work, and the events.
//!
//! Each seed turns on only some kinds of work and of events (Groce et al.: Swarm Testing, 2012). With all of them in every run, the
//! cluster would be down most of the time, and rare sequences of the same few faults would never happen.

mod events;
mod settings;
mod topology;

pub use events::{Event, Kind};
pub use settings::{FRAGILE_LOG_SCANS_EVERY, Settings};

use crate::chance::Chance;
use crate::work::Job;
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::fmt;
use std::time::Duration;

pub struct Scenario {
    pub seed: u64,
    pub topology: Topology,
    /// The fraction of packets that are always lost between datacenters.
    pub loss: f64,
    /// For how long events happen.
    pub length: Duration,
    pub events: Vec<Event>,
    /// What each program does, the number of its datacenter, and its mean pause between two calls.
    pub jobs: Vec<(Job, usize, Duration)>,
    /// The only log node and the only view whose stored data faults destroy. More would be a disaster, which is an event of its own.
    pub fragile_log: Name,
    pub fragile_view: Name,
    /// None if the cluster is not built to survive that.
    pub last_loss: Option<LastLoss>,
}

/// When a datacenter is lost, to see whether HEALTHY is true.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LastLoss {
    /// As soon as the status says so, while the clients still work.
    AtOnce,
    /// After all other checks.
    AtRest,
}

impl Scenario {
    pub fn draw(seed: u64) -> Scenario {
        let topology = topology::draw(&Chance::new(seed, "topology"));
        let chance = Chance::new(seed, "scenario");
        // Some timers of nodes take minutes: leases on images and entries of DNS expire, and views prune their past.
        let length = chance.ms(if chance.one_in(20) { 620_000..=960_000 } else { 20_000..=120_000 });
        let any = |role| chance.pick(&topology.nodes_with(role).map(|node| node.name.clone()).collect::<Vec<_>>());
        // A long run does about as much work as a short one.
        let pause = length / chance.scaled(10..=50) as u32;
        // Some applications write in one datacenter only. The others then have idle nodes, which may serve old data for longer.
        let busy = Chance::new(seed, "the busy datacenter");
        let busy = busy.one_in(4).then(|| busy.below(topology.datacenters.len()));
        let mut jobs = Vec::new();
        for job in Job::ALL {
            let datacenters = topology.datacenters.len();
            let homes = match job {
                Job::Query => Vec::from_iter(0..datacenters),
                Job::Write => vec![0, chance.below(datacenters)],
                _ => (0..chance.pick(&[0, 1, 1, 2])).map(|_| chance.below(datacenters)).collect(),
            };
            let only_home = busy.filter(|_| !matches!(job, Job::Query | Job::Watch));
            jobs.extend(homes.into_iter().map(|home| (*job, only_home.unwrap_or(home), pause.mul_f64(job.rarity()))));
        }
        let events = events::draw(&Chance::new(seed, "events"), length);
        // No status knows of a rotten bit that nothing has read yet.
        let has_rot = events.iter().any(|event| event.kind == Kind::BitRot);
        let is_at_once = Chance::new(seed, "the last loss").one_in(2) && !has_rot;
        let last_loss = if is_at_once { LastLoss::AtOnce } else { LastLoss::AtRest };
        Scenario {
            seed,
            loss: chance.pick(&[0.0, 0.0, 0.0, 0.0, 0.001, 0.01]),
            length,
            events,
            jobs,
            fragile_log: any(Role::Log),
            fragile_view: any(Role::View),
            last_loss: Some(last_loss).filter(|_| topology.datacenters.len() >= 3),
            topology,
        }
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.events.iter().any(|event| event.kind == kind)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scenario { topology, events, length, .. } = self;
        let count = |role| topology.nodes_with(role).count();
        let farthest = topology.links.iter().map(|link| link.round_trip).max().unwrap_or_default();
        write!(f, "datacenters: {} (round trips up to {farthest:?}); ", topology.datacenters.len())?;
        write!(
            f,
            "nodes: {} (roles: {} log, {} view, {} api); ",
            topology.nodes.len(),
            count(Role::Log),
            count(Role::View),
            count(Role::Api)
        )?;
        if topology.log.read_lease {
            write!(f, "read leases; ")?;
        }
        write!(f, "events: {} in {} s", events.len(), length.as_secs())
    }
}
