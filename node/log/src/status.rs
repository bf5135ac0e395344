//! The status of a log node: what it knows of the log, its disk and timers, and what is wrong with
//! it.

use super::info::info;
use super::outage::Outage;
use super::readiness::Readiness;
use super::time::{ClockSkew, Clocks};
use crate::consensus::bootstrap::Blocker;
use crate::consensus::group::Group;
use crate::consensus::hung_disk;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::consensus::round_trips;
use crate::consensus::timers::TimerWarning;
use crate::consensus::tuning::TimerWarnings;
use crate::local_reads::member::{ClockWarning, Member};
use crate::membership::witness::Loss;
use beam_wire::ids::Name;
use beam_wire::message::log::LogStatusReply;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// What a status is made from.
#[derive(Clone)]
pub(super) struct Status {
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
    pub timer_warnings: Arc<TimerWarnings>,
    pub clocks: Arc<Clocks>,
    pub outage: Arc<Outage>,
    pub member: Arc<Member>,
    pub leadership: Arc<Leadership>,
}

/// What is wrong with a log node, as it knows itself.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Warning {
    NotInitialized(Blocker),
    OlderDisk(Loss),
    Removed { me: Name },
    Timer(TimerWarning),
    Clock(ClockSkew),
    LocalReads(ClockWarning),
    Disk(String),
    Links(String),
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInitialized(blocker) => write!(f, "not initialized: {blocker}"),
            Self::OlderDisk(loss) => loss.fmt(f),
            Self::Removed { me } => {
                write!(
                    f,
                    "no longer a member: run beam log add {me}, or stop the node and remove it \
                     from DNS"
                )
            }
            Self::Timer(warning) => warning.fmt(f),
            Self::Clock(skew) => skew.fmt(f),
            Self::LocalReads(warning) => warning.fmt(f),
            Self::Disk(warning) | Self::Links(warning) => warning.fmt(f),
        }
    }
}

impl Status {
    pub async fn get(&self) -> LogStatusReply {
        let (group, store) = (&self.group, &self.readiness.store);
        let machine = store.machine();
        let ms = |d: Duration| u32::try_from(d.as_millis()).unwrap_or(u32::MAX);
        let mut info = info(group, store);
        // openraft still names the leader that it knew last, which may be this node.
        info.leader.take_if(|_| self.outage.is_so());
        LogStatusReply {
            info,
            last_term: store.state().last.map(|id| id.leader_id.term),
            epochs: machine.course.epochs.clone(),
            drained: machine.course.drained.iter().cloned().collect(),
            free_bytes: Some(store.space().free_bytes),
            full: store.is_full(),
            heartbeat_ms: ms(group.timers().heartbeat),
            lease_ms: ms(group.timers().election_max),
            round_trips: round_trips::now(group, &self.network).await,
            warnings: self.warnings().iter().map(Warning::to_string).collect(),
        }
    }

    fn warnings(&self) -> Vec<Warning> {
        let blocker = self.readiness.bootstrap.blocker().map(Warning::NotInitialized);
        let older_disk = self.network.witness().loss().map(Warning::OlderDisk);
        let removed = self
            .readiness
            .removed
            .is_so()
            .then(|| Warning::Removed { me: self.group.options.node.clone() });
        let timers = self.timer_warnings.get().into_iter().map(Warning::Timer);
        let clock = self.clocks.skew(&self.group.env).map(Warning::Clock);
        let store = &self.readiness.store;
        let disk = self
            .outage
            .failure()
            .or_else(|| hung_disk::warning(store))
            .or_else(|| store.scan_warning());
        disk.map(Warning::Disk)
            .into_iter()
            .chain(self.leadership.fitness().warning().map(Warning::Links))
            .chain(blocker)
            .chain(older_disk)
            .chain(removed)
            .chain(timers)
            .chain(clock)
            .chain(self.member.warning().map(Warning::LocalReads))
            .collect()
    }
}
