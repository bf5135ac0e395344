//! What a seed draws before its run: the cluster, the settings of each node, the work, and the
//! events.
//!
//! Each seed turns on only some kinds of work and of events (Groce et al.: Swarm Testing, 2012).
//! With all of them in every run, the cluster would be down most of the time, and rare sequences of
//! the same few faults would never happen.
//!
//! A [`Story`] has written events and work instead, and leaves only the details to the seed.

mod events;
mod pairs;
mod programs;
mod settings;
mod story;
mod topology;

pub use events::{Event, Kind};
pub use pairs::Trigger;
pub use programs::Program;
pub use settings::{FRAGILE_LOG_SCANS_EVERY, LARGE_RESERVE_BYTES, LogSetup, Settings};
pub use story::Story;
pub use topology::single_node;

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
    /// The greatest error of the wall clocks, if log nodes are told so.
    pub clock_error: Option<Duration>,
    /// For how long events happen.
    pub length: Duration,
    pub events: Vec<Event>,
    /// The kinds of all events, also of those that were taken out of `events`.
    planned: Vec<Kind>,
    pub programs: Vec<Program>,
    /// The mean pause of the writers that race under shapes. Without it, the database has no
    /// shapes.
    pub claim_pause: Option<Duration>,
    /// Without the text index and the spatial index, searches and windows scan.
    pub has_indexes: bool,
    /// Whether the work is spread over three databases. Otherwise there is only `default`.
    pub has_databases: bool,
    /// Whether all views are too large to cut their files, so that others must copy their rows.
    pub refuses_cuts: bool,
    /// The number of past versions that all views keep. Without it, each node draws its own limit.
    pub history: Option<u64>,
    /// The only log node and the only view whose stored data faults destroy. More would be a
    /// disaster, which is an event of its own.
    pub fragile_log: Name,
    pub fragile_view: Name,
    /// When a datacenter is lost; none if the cluster is not built to survive that.
    pub last_loss: Option<LastLoss>,
}

/// When a datacenter is lost, to see whether HEALTHY is true.
#[derive(Clone, Copy, PartialEq, Eq, serde::Deserialize)]
pub enum LastLoss {
    /// As soon as the status says so, while the clients still work.
    AtOnce,
    /// After all other checks.
    AtRest,
}

impl Scenario {
    pub fn draw(seed: u64) -> Scenario {
        if seed % 5 == 4 {
            let chance = Chance::new(seed, "events");
            let events = events::draw_for_shared_bucket(&chance);
            let length = events.last().map_or(Duration::ZERO, |last| last.at + last.lasts);
            return Scenario::with_shared_bucket(seed, events, length);
        }

        if seed % 5 == 3 {
            return Scenario::of_pairs(seed);
        }

        if seed % 25 == 7 {
            return Scenario::of_wear(seed);
        }

        let topology = topology::draw(&Chance::new(seed, "topology"));
        let chance = Chance::new(seed, "scenario");
        // Some timers of nodes take minutes: leases on images and entries of DNS expire, and views
        // prune their past.
        let length =
            chance.ms(if chance.one_in(20) { 620_000..=960_000 } else { 20_000..=120_000 });
        // A long run does about as much work as a short one.
        let pause = length / chance.scaled(10..=50) as u32;
        let mut events = events::draw(&Chance::new(seed, "events"), length);
        let databases = Chance::new(seed, "databases");
        let has_databases = databases.one_in(3);
        if has_databases {
            events::add_for_databases(&mut events, &databases, length);
        }
        // No status knows of a rotten bit that nothing has read yet.
        let has_rot = events.iter().any(|event| event.kind == Kind::BitRot);
        let is_at_once = Chance::new(seed, "the last loss").one_in(2) && !has_rot;
        let last_loss = if is_at_once { LastLoss::AtOnce } else { LastLoss::AtRest };
        Scenario {
            seed,
            clock_error: draw_clock_error(seed),
            loss: chance.pick(&[0.0, 0.0, 0.0, 0.0, 0.001, 0.01]),
            length,
            planned: events.iter().map(|event| event.kind).collect(),
            events,
            programs: programs::draw(seed, Job::ALL, topology.datacenters.len(), pause),
            claim_pause: (seed % 4 == 2).then_some(Duration::from_secs(2)),
            has_indexes: seed.is_multiple_of(2),
            has_databases,
            refuses_cuts: false,
            history: None,
            fragile_log: draw_fragile(seed, &topology, Role::Log),
            fragile_view: draw_fragile(seed, &topology, Role::View),
            last_loss: (topology.datacenters.len() >= 3).then_some(last_loss),
            topology,
        }
    }

    /// A cluster that gets spares, and then no operator.
    fn of_wear(seed: u64) -> Scenario {
        let chance = Chance::new(seed, "scenario");
        let topology = topology::smallest(
            chance.pick(&[3, 3, 5]),
            chance.pick(&[1, 2]),
            topology::Roles::Separate,
            &chance,
        );
        let length = chance.ms(200_000..=900_000);
        let events = vec![Event::new(Kind::Wear, Duration::ZERO, length)];
        Scenario::without_other_faults(seed, topology, events, length, length / 30)
    }

    /// A cluster that meets a few pairs of faults.
    fn of_pairs(seed: u64) -> Scenario {
        let chance = Chance::new(seed, "scenario");
        let events = pairs::draw(&Chance::new(seed, "events"));
        let voters = chance.pick(&[3, 3, 3, 5]);
        let partitions = chance.pick(&[1, 1, 1, 2]);
        // A view beside a log node does not stall.
        let roles = match events.iter().any(|event| event.kind == Kind::StalledViews) {
            true => topology::Roles::Separate,
            false => chance.pick(&[topology::Roles::Separate, topology::Roles::Combined]),
        };
        let mut topology = topology::smallest(voters, partitions, roles, &chance);
        pairs::keep_old_entries(&mut topology);
        let length = events.iter().map(|event| event.lasts).sum();
        Scenario::without_other_faults(seed, topology, events, length, Duration::from_secs(8))
    }

    /// `pause` is the usual one between two calls of a program.
    fn without_other_faults(
        seed: u64,
        topology: Topology,
        events: Vec<Event>,
        length: Duration,
        pause: Duration,
    ) -> Scenario {
        Scenario {
            seed,
            clock_error: draw_clock_error(seed),
            loss: 0.0,
            length,
            planned: events.iter().map(|event| event.kind).collect(),
            events,
            programs: programs::draw(seed, Job::ALL, topology.datacenters.len(), pause),
            claim_pause: None,
            has_indexes: false,
            has_databases: false,
            refuses_cuts: false,
            history: None,
            fragile_log: draw_fragile(seed, &topology, Role::Log),
            fragile_view: draw_fragile(seed, &topology, Role::View),
            last_loss: Some(LastLoss::AtRest),
            topology,
        }
    }

    /// The topology is that of the first cluster. The clusters bring their own clients.
    fn with_shared_bucket(seed: u64, events: Vec<Event>, length: Duration) -> Scenario {
        let planned = Vec::from_iter(events.iter().map(|event| event.kind));
        let topology = topology::one_node_in_each(if planned.contains(&Kind::RecoverWithBackup) {
            3
        } else {
            1
        });
        Scenario {
            seed,
            clock_error: draw_clock_error(seed),
            loss: 0.0,
            length,
            events,
            planned,
            programs: Vec::new(),
            claim_pause: None,
            has_indexes: false,
            has_databases: false,
            refuses_cuts: false,
            history: None,
            fragile_log: draw_fragile(seed, &topology, Role::Log),
            fragile_view: draw_fragile(seed, &topology, Role::View),
            last_loss: None,
            topology,
        }
    }

    pub fn has_shared_bucket(&self) -> bool {
        Kind::OF_SHARED_BUCKET.iter().any(|kind| self.has_planned(*kind))
    }

    pub fn has_pairs(&self) -> bool {
        Kind::PAIRS.iter().any(|kind| self.has_planned(*kind))
    }

    /// Whether the cluster has local reads at any time.
    pub fn has_local_reads(&self) -> bool {
        self.topology.log.local_reads || self.has(Kind::LocalReadsSwitched)
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.events.iter().any(|event| event.kind == kind)
    }

    /// As [`Scenario::has`], but events that were taken out count, so that taking one out changes
    /// nothing else.
    pub fn has_planned(&self, kind: Kind) -> bool {
        self.planned.contains(&kind)
    }
}

fn draw_clock_error(seed: u64) -> Option<Duration> {
    let chance = Chance::new(seed, "the error of clocks");
    chance.one_in(2).then(|| chance.ms(1..=20))
}

fn draw_fragile(seed: u64, topology: &Topology, role: Role) -> Name {
    let nodes = Vec::from_iter(topology.nodes_with(role));
    Chance::new(seed, &format!("the fragile {role}")).pick(&nodes).name.clone()
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scenario { topology, events, length, .. } = self;
        if self.has_shared_bucket() {
            let nodes = topology.nodes.len();
            return write!(
                f,
                "a shared bucket; nodes of the first cluster: {nodes}; events: {}",
                events.len()
            );
        }
        let count = |role| topology.nodes_with(role).count();
        let farthest = topology.links.iter().map(|link| link.round_trip).max().unwrap_or_default();
        write!(
            f,
            "datacenters: {} (round trips up to {farthest:?}); ",
            topology.datacenters.len()
        )?;
        write!(
            f,
            "nodes: {} (roles: {} log, {} view, {} api); ",
            topology.nodes.len(),
            count(Role::Log),
            count(Role::View),
            count(Role::Api)
        )?;
        if topology.log.local_reads {
            match self.clock_error {
                Some(error) => write!(f, "local reads, with clocks within {error:?}; ")?,
                None => write!(f, "local reads; ")?,
            }
        }
        if self.has_databases {
            write!(f, "three databases; ")?;
        }
        write!(f, "events: {} in {} s", events.len(), length.as_secs())
    }
}
