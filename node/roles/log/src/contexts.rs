//! The parts of a running log node, and which of them each task and call gets.

use super::append::Appends;
use super::append::backlog::Backlog;
use super::append::queue::Queue;
use super::backups::KnownBackups;
use super::contact::Contact;
use super::forward::Forwarder;
use super::identity::Identity;
use super::outage::Outage;
use super::place::PlaceChecker;
use super::readiness::Readiness;
use super::repairs::KnownRepairs;
use super::status::Status;
use super::tail::Tail;
use super::time::Clocks;
use super::truncate::Truncation;
use crate::consensus::bootstrap::Bootstrapper;
use crate::consensus::commits::Commits;
use crate::consensus::demand::{Demands, Requests};
use crate::consensus::failover::Failover;
use crate::consensus::group::Group;
use crate::consensus::keepalives::Keepalives;
use crate::consensus::leader_placement::LeaderPlacement;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::consensus::receive::Receive;
use crate::consensus::stall::Stalls;
use crate::consensus::transfer::Transfers;
use crate::consensus::tuning::{TimerWarnings, Tuning};
use crate::consensus::voter_reports::VoterReports;
use crate::local_reads::LocalReads;
use crate::membership::change::Changes;
use crate::membership::rejoin::Rejoin;
use crate::membership::spares::Spares;
use crate::status::Leaving;
use crate::types::WatchSender;
use beam_disk::Disk;
use beam_remote::log::RemoteLog;
use beam_remote::log::pipeline::Class;
use beam_wire::env::Task;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// All parts of a running log node. Each method clones the parts that one task or call needs.
pub(super) struct Log {
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
    pub backups: Arc<KnownBackups>,
    pub repairs: Arc<KnownRepairs>,
    /// All log nodes, including this one, as other roles call them.
    pub remote: RemoteLog,
    pub requests: Arc<Requests>,
    pub demands: Arc<Demands>,
    pub identity: Arc<Identity>,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub commits: Arc<Commits>,
    pub failover: Arc<Failover>,
    pub outage: Arc<Outage>,
    pub local_reads: LocalReads,
    pub voter_reports: Arc<VoterReports>,
    pub queue: Arc<Queue>,
    pub backlog: Arc<Backlog>,
    /// Whether this node is in contact with the majority.
    pub in_contact: WatchSender<bool>,
    pub timer_warnings: Arc<TimerWarnings>,
    pub leaving: Arc<Leaving>,
    pub clocks: Arc<Clocks>,
    pub disk: Arc<dyn Disk>,
    /// The reason for a restart, once one is requested. The channel has a single waiter, the node,
    /// so tokio's random order of waking does not matter.
    pub restart: watch::Sender<Option<String>>,
    /// The tasks that act while this node leads. They must end before Raft does, whose last state
    /// still names this node as the leader.
    pub leader_tasks: Mutex<Vec<Task>>,
}

impl Log {
    pub fn bootstrapper(&self) -> Bootstrapper {
        Bootstrapper {
            group: self.group.clone(),
            network: self.network.clone(),
            store: self.readiness.store.clone(),
            queue: self.queue.clone(),
            bootstrap: self.readiness.bootstrap.clone(),
        }
    }

    pub fn keepalives(&self) -> Keepalives {
        Keepalives {
            group: self.group.clone(),
            network: self.network.clone(),
            leadership: self.leadership.clone(),
            transfers: self.transfers.clone(),
        }
    }

    pub fn contact(&self) -> Contact {
        Contact {
            group: self.group.clone(),
            readiness: self.readiness.clone(),
            leadership: self.leadership.clone(),
            transfers: self.transfers.clone(),
            reports: self.in_contact.clone(),
        }
    }

    pub fn leader_placement(&self) -> LeaderPlacement {
        LeaderPlacement {
            group: self.group.clone(),
            network: self.network.clone(),
            store: self.readiness.store.clone(),
            leadership: self.leadership.clone(),
            transfers: self.transfers.clone(),
            voter_reports: self.voter_reports.clone(),
            superseded: self.readiness.superseded.clone(),
            demands: self.demands.clone(),
            remote: self.remote.clone(),
        }
    }

    pub fn spares(&self) -> Spares {
        Spares {
            changes: self.changes(),
            leadership: self.leadership.clone(),
            remote: self.remote.clone(),
        }
    }

    pub fn truncation(&self) -> Truncation {
        Truncation {
            group: self.group.clone(),
            store: self.readiness.store.clone(),
            network: self.network.clone(),
            leadership: self.leadership.clone(),
        }
    }

    pub fn forwarder(&self) -> Forwarder {
        let Self { group, network, readiness, .. } = self;
        Forwarder { group: group.clone(), network: network.clone(), readiness: readiness.clone() }
    }

    pub fn changes(&self) -> Changes {
        Changes {
            forwarder: self.forwarder(),
            transfers: self.transfers.clone(),
            status: self.status(),
        }
    }

    pub fn rejoin(&self) -> Rejoin {
        Rejoin {
            group: self.group.clone(),
            network: self.network.clone(),
            store: self.readiness.store.clone(),
            leadership: self.leadership.clone(),
            disk: self.disk.clone(),
            restart: self.restart.clone(),
            remote: self.remote.clone(),
            leaving: self.leaving.clone(),
        }
    }

    pub fn receive(&self) -> Receive {
        Receive {
            group: self.group.clone(),
            store: self.readiness.store.clone(),
            network: self.network.clone(),
            leadership: self.leadership.clone(),
            transfers: self.transfers.clone(),
            commits: self.commits.clone(),
            failover: self.failover.clone(),
            member: self.local_reads.member.clone(),
            identity: self.identity.clone(),
            requests: self.requests.clone(),
        }
    }

    pub fn tail(&self) -> Tail {
        Tail {
            forwarder: self.forwarder(),
            leadership: self.leadership.clone(),
            commits: self.commits.clone(),
            local_reads: self.local_reads.clone(),
        }
    }

    pub fn place_checker(&self) -> PlaceChecker {
        PlaceChecker {
            group: self.group.clone(),
            readiness: self.readiness.clone(),
            identity: self.identity.clone(),
            commits: self.commits.clone(),
            tail: self.tail(),
        }
    }

    pub fn status(&self) -> Status {
        Status {
            group: self.group.clone(),
            network: self.network.clone(),
            readiness: self.readiness.clone(),
            timer_warnings: self.timer_warnings.clone(),
            leaving: self.leaving.clone(),
            clocks: self.clocks.clone(),
            outage: self.outage.clone(),
            member: self.local_reads.member.clone(),
            leadership: self.leadership.clone(),
        }
    }

    pub fn tuning(&self) -> Tuning {
        Tuning {
            group: self.group.clone(),
            network: self.network.clone(),
            leadership: self.leadership.clone(),
            warnings: self.timer_warnings.clone(),
        }
    }

    pub fn stalls(&self) -> Stalls {
        Stalls {
            group: self.group.clone(),
            network: self.network.clone(),
            store: self.readiness.store.clone(),
            leadership: self.leadership.clone(),
            commits: self.commits.clone(),
            backlog: self.backlog.clone(),
        }
    }

    pub fn appends(&self, class: Class) -> Appends {
        Appends {
            class,
            backlog: self.backlog.clone(),
            backups: self.backups.clone(),
            group: self.group.clone(),
            network: self.network.clone(),
            readiness: self.readiness.clone(),
            leadership: self.leadership.clone(),
            transfers: self.transfers.clone(),
            voter_reports: self.voter_reports.clone(),
            queue: self.queue.clone(),
            clocks: self.clocks.clone(),
            requests: self.requests.clone(),
        }
    }
}
