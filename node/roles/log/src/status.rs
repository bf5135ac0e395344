//! The status of a log node: what it knows of the log, its disk and timers, and what is wrong with
//! it.

use super::info::info;
use super::outage::Outage;
use super::readiness::Readiness;
use super::time::Clocks;
use crate::consensus::group::Group;
use crate::consensus::hung_disk;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::consensus::round_trips;
use crate::consensus::tuning::TimerWarnings;
use crate::local_reads::member::Member;
use beam_wire::message::log::LogStatusReply;
use beam_wire::previous_release::NOT_INITIALIZED;
use beam_wire::{Complaint, Problem};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The parts of a log node that its status is collected from.
#[derive(Clone)]
pub(crate) struct Status {
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
    pub timer_warnings: Arc<TimerWarnings>,
    pub clocks: Arc<Clocks>,
    pub outage: Arc<Outage>,
    pub member: Arc<Member>,
    pub leadership: Arc<Leadership>,
    pub leaving: Arc<Leaving>,
}

/// Why a node is about to leave. The node shows this in its status before it asks whether the
/// others can do without it, so of two nodes that leave at once, at least one sees the other.
#[derive(Default)]
pub(crate) struct Leaving {
    pub to_stop: AtomicBool,
    pub to_rebuild: AtomicBool,
}

impl Leaving {
    fn warning(&self) -> Option<Complaint> {
        let is_leaving =
            self.to_stop.load(Ordering::SeqCst) || self.to_rebuild.load(Ordering::SeqCst);
        is_leaving
            .then(|| Complaint::new(Problem::Leaving, "it is about to stop, or to rebuild its log"))
    }
}

impl Status {
    pub async fn get(&self) -> LogStatusReply {
        let group = &self.group;
        let store = &self.readiness.store;
        let machine = store.machine();
        let ms = |d: Duration| u32::try_from(d.as_millis()).unwrap_or(u32::MAX);
        let mut info = info(group, store);
        // openraft still names the leader that it knew last, which may be this node.
        info.leader.take_if(|_| self.outage.is_active());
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
            warnings: self.warnings(),
        }
    }

    fn warnings(&self) -> Vec<Complaint> {
        let Readiness { store, bootstrap, removed, .. } = &self.readiness;
        let mut warnings = Vec::new();
        let hang =
            hung_disk::warning(store).map(|why| Complaint::new(Problem::FailingLogDisk, why));
        warnings.extend(self.outage.failure().or(hang));
        warnings.extend(store.damage().map(|damage| damage.warning()));
        warnings.extend(store.scan_warning().map(Complaint::plain));
        warnings.extend(self.leadership.fitness().warning());
        if let Some(blocker) = bootstrap.blocker() {
            warnings.push(Complaint::plain(format!("{NOT_INITIALIZED}: {blocker}")));
        }
        if let Some(loss) = self.network.witness().loss() {
            warnings.push(Complaint::new(Problem::OlderDisk, loss.to_string()));
        }
        if removed.is_removed() {
            warnings.push(Complaint::plain(format!(
                "no longer a member: run beam log add {}, or stop the node and remove it from DNS",
                self.group.options.node
            )));
        }
        let timers = self.timer_warnings.get().into_iter().map(|timer| timer.to_string());
        let skew = self.clocks.skew(&self.group.env).map(|skew| skew.to_string());
        let local_reads = self.member.warning().map(|clock| clock.to_string());
        warnings.extend(timers.chain(skew).chain(local_reads).map(Complaint::plain));
        warnings.extend(self.leaving.warning());
        warnings
    }
}
