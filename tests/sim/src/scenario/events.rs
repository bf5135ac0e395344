//! The kinds of events, and when they happen. An event chooses its victims only then, since it may
//! want the leader.

use super::Trigger;
use crate::chance::Chance;
use std::fmt;
use std::time::Duration;

/// Each of them is followed by up to two more. Longer lists would take hours to shrink.
const FIRST_FAULTS_MAX: usize = 40;

macro_rules! kinds {
    (
        faults: $($fault:ident),+;
        operations: $($operation:ident),+;
        backups: $($backup:ident),+;
        topology: $($change:ident),+;
        datacenters: $($move:ident),+;
        drills: $($drill:ident),+;
        pairs: $($latent:ident),+;
        alone: $($alone:ident),+;
        databases: $($database:ident),+;
        shared_bucket: $($shared:ident),+;
    ) => {
        /// What happens. [`crate::faults`], [`crate::operator::operations`], [`crate::backups`],
        /// [`crate::drills`], [`crate::pairs`] and [`crate::shared_bucket`] say what each kind
        /// does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
        pub enum Kind {
            $($fault,)+
            $($operation,)+
            $($backup,)+
            $($change,)+
            $($move,)+
            $($drill,)+
            $($latent,)+
            $($alone,)+
            $($database,)+
            $($shared,)+
        }

        impl Kind {
            const FAULTS: &[Kind] = &[$(Kind::$fault),+];
            const OPERATIONS: &[Kind] = &[$(Kind::$operation),+];
            const BACKUPS: &[Kind] = &[$(Kind::$backup),+];
            const OF_TOPOLOGY: &[Kind] = &[$(Kind::$change),+];
            const OF_DATACENTERS: &[Kind] = &[$(Kind::$move),+];
            const DRILLS: &[Kind] = &[$(Kind::$drill),+];
            /// The latent faults of pairs.
            pub const PAIRS: &[Kind] = &[$(Kind::$latent),+];
            pub const OF_DATABASES: &[Kind] = &[$(Kind::$database),+];
            /// One of these makes a scenario one of several clusters.
            pub const OF_SHARED_BUCKET: &[Kind] = &[$(Kind::$shared),+];
            pub const ALL: &[Kind] = &[
                $(Kind::$fault,)+
                $(Kind::$operation,)+
                $(Kind::$backup,)+
                $(Kind::$change,)+
                $(Kind::$move,)+
                $(Kind::$drill,)+
                $(Kind::$latent,)+
                $(Kind::$alone,)+
                $(Kind::$database,)+
                $(Kind::$shared,)+
            ];
        }
    };
}

kinds! {
    faults:
        Restart, Kill, PowerCut, PowerCutAfterKill, DatacenterPowerCut, Blackout, Pause, SlowNode,
        ClockJump,
        SlowDisk, HungDisk, FailingDisk, FullDisk, WipedDisk, BitRot, OlderDisk,
        NodeCutOff, DatacenterCutOff, LeaderCutOff, LinkCut, Split, RandomCuts, LossBursts,
        Duplicates, FullQueues,
        DnsFailure, DnsLies, LargePacketsLost, NoDescriptors, ClockOffset, ClockDrifts, ClockStops,
        LocalReadsSwitched, LostFile;
    operations:
        Truncate, Verify, MoveLeader, Drain, AddVoter, RemoveVoter, Repartition, Backup, Upgrade,
        RenewCertificates, LostMajority, LostLogDisks, Restore;
    backups:
        Follow, BucketFault, KillWriter, Prune, Drill, Standby, RestoreFromBucket;
    topology:
        Spare, Witness, ReadRegion;
    datacenters:
        AddDatacenter, ReplaceDatacenter, RetireDatacenter;
    drills:
        GreedyLoad, SickLeaderLinks, PassingFileErrors, FillingViews;
    pairs:
        HiddenDamage, LaggingVoters, FullVoters, DeadVoters, ThinLink, SmallDisk, StalledViews,
        DeadReplicas, FailedSync;
    alone:
        Wear;
    databases:
        RecreateDatabase, UndoDrop, CopyDatabase;
    shared_bucket:
        FailOver, RestoreBeside, RestoreCopy, RestoreInPlace, CloneDisks, PutDisksBack,
        RecoverWithBackup, TakeOver, BackUpOnce, PauseWriter;
}

impl Kind {
    /// These happen to the backup of a single cluster, and also to a shared one.
    pub const OF_ANY_BUCKET: &[Kind] =
        &[Kind::Follow, Kind::BucketFault, Kind::KillWriter, Kind::Prune];

    pub fn is_fault(self) -> bool {
        Kind::FAULTS.contains(&self)
    }

    pub fn is_drill(self) -> bool {
        Kind::DRILLS.contains(&self)
    }

    pub fn is_of_backups(self) -> bool {
        Kind::BACKUPS.contains(&self)
    }

    /// The share of the scenarios that have an operation, as one in so many, and how often it
    /// happens there at most.
    fn frequency(self) -> (usize, usize) {
        match self {
            Kind::Truncate => (1, 6),
            Kind::Verify => (2, 2),
            // It happens only where more than three voters are sound.
            Kind::RemoveVoter => (2, 2),
            Kind::MoveLeader => (3, 4),
            Kind::Repartition => (4, 2),
            Kind::LostMajority => (4, 1),
            Kind::LostLogDisks | Kind::Restore => (12, 1),
            Kind::Follow => (1, 2),
            Kind::BucketFault | Kind::KillWriter | Kind::Prune => (1, 4),
            Kind::Drill | Kind::Standby | Kind::RestoreFromBucket => (2, 1),
            _ => (6, 1),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Event {
    /// The place of the event among all events of the seed.
    pub number: usize,
    pub kind: Kind,
    /// Since the cluster was first healthy.
    pub at: Duration,
    pub lasts: Duration,
    /// The second fault, if the event is a pair.
    pub during: Option<Trigger>,
}

impl Event {
    /// A single event, which has no number yet.
    pub fn new(kind: Kind, at: Duration, lasts: Duration) -> Event {
        Event { number: 0, kind, at, lasts, during: None }
    }
}

pub fn draw(chance: &Chance, length: Duration) -> Vec<Event> {
    let any_time = || length.mul_f64(chance.below(1000) as f64 / 1000.0);
    let mut events = Vec::new();
    let mut add = |kind, at, lasts| events.push(Event::new(kind, at, lasts));

    let rarity = chance.pick(&[2, 4, 8]);
    let mut faults: Vec<Kind> =
        Kind::FAULTS.iter().copied().filter(|_| chance.one_in(rarity)).collect();
    faults.push(chance.pick(Kind::FAULTS));
    let longest_ms = 100_000.max(length.as_millis() as u64 / 2);
    let first_faults = length.div_duration_f64(chance.ms(3000..=12_000)) as usize;
    for _ in 0..first_faults.min(FIRST_FAULTS_MAX) {
        // A fault is often followed by others, while the cluster is still reacting to it.
        let mut at = any_time();
        for _ in 0..chance.pick(&[1, 1, 2, 3]) {
            let lasts = if chance.one_in(12) {
                chance.ms(30_000..=longest_ms)
            } else {
                chance.ms(100..=10_000)
            };
            add(chance.pick(&faults), at, lasts);
            at += chance.ms(1..=3000);
        }
    }
    for kind in Kind::OPERATIONS.iter().copied() {
        let (one_in, times_max) = kind.frequency();
        for _ in 0..if chance.one_in(one_in) { 1 + chance.below(times_max) } else { 0 } {
            let at =
                if kind == Kind::RenewCertificates { chance.ms(1000..=15_000) } else { any_time() };
            add(kind, at, chance.ms(1000..=10_000));
        }
    }
    events.sort_by_key(|event| event.at);
    // A third of the scenarios has a continuous backup. Its events are numbered after the others.
    for kind in if chance.one_in(3) { Kind::BACKUPS } else { &[] }.iter().copied() {
        let (one_in, times_max) = kind.frequency();
        for _ in 0..if chance.one_in(one_in) { 1 + chance.below(times_max) } else { 0 } {
            let at = match kind {
                Kind::Follow => any_time() / 4,
                _ => length / 4 + any_time() * 3 / 4,
            };
            events.push(Event::new(kind, at, chance.ms(1000..=20_000)));
        }
    }
    // A third changes its topology, early enough for the other events to meet the change.
    for kind in if chance.one_in(3) { Kind::OF_TOPOLOGY } else { &[] }.iter().copied() {
        if !chance.one_in(3) {
            events.push(Event::new(kind, any_time() / 2, chance.ms(1000..=20_000)));
        }
    }
    if chance.one_in(6) {
        let kind = chance.pick(Kind::OF_DATACENTERS);
        events.push(Event::new(kind, any_time() / 2, chance.ms(1000..=20_000)));
    }
    // A drill needs a healthy cluster, so it comes early.
    if chance.one_in(3) {
        events.push(Event::new(
            chance.pick(Kind::DRILLS),
            any_time() / 16,
            chance.ms(4000..=20_000),
        ));
    }
    events.into_iter().enumerate().map(|(number, event)| Event { number, ..event }).collect()
}

/// Adds drops and copies of databases. They are numbered after all other events.
pub fn add_for_databases(events: &mut Vec<Event>, chance: &Chance, length: Duration) {
    for &kind in Kind::OF_DATABASES {
        for _ in 0..chance.below(3) {
            let at = length.mul_f64(chance.below(1000) as f64 / 1000.0);
            events
                .push(Event { number: events.len(), ..Event::new(kind, at, chance.ms(1..=5000)) });
        }
    }
}

/// Draws a few events that fork the history of a database, and lesser ones between them.
pub fn draw_for_shared_bucket(chance: &Chance) -> Vec<Event> {
    use Kind::*;
    let forks = [
        FailOver,
        FailOver,
        RestoreBeside,
        RestoreCopy,
        RestoreInPlace,
        CloneDisks,
        CloneDisks,
        PutDisksBack,
    ];
    let lesser =
        [Kind::OF_ANY_BUCKET, &[Prune, TakeOver, TakeOver, BackUpOnce, PauseWriter]].concat();

    let mut kinds = Vec::new();
    for _ in 0..1 + chance.below(4) {
        kinds.push(chance.pick(&forks));
        kinds.extend((0..chance.below(4)).map(|_| chance.pick(&lesser)));
    }
    // Only the first cluster has a majority to lose, so this comes early.
    if chance.one_in(5) {
        kinds.insert(chance.pick(&[0, 0, 1]), RecoverWithBackup);
    }

    let mut at = Duration::ZERO;
    let schedule = |(number, kind)| {
        at += chance.ms(500..=15_000);
        Event { number, ..Event::new(kind, at, chance.ms(2000..=15_000)) }
    };
    kinds.into_iter().enumerate().map(schedule).collect()
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{} {:?}", self.number, self.kind)?;
        match self.during {
            Some(trigger) => write!(f, " during {trigger:?}"),
            None => Ok(()),
        }
    }
}
