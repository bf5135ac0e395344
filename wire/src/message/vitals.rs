//! What each node has observed of its disks, its links and its process. Replicas and hedges hide
//! these faults from clients, until a second one comes.

use super::metrics::Histogram;
use super::space::Room;
use crate::Position;
use crate::identity::Role;
use crate::ids::Name;
use crate::previous_release;
use serde::{Deserialize, Serialize, Serializer};
use std::time::Duration;

/// Returns the vitals of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVitals;

/// Returns the vitals of all nodes that respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiVitals;

/// The reply to [`ApiVitals`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiVitalsReply {
    /// One for each node that has responded.
    pub nodes: Vec<Vitals>,
}

/// The vitals of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// The node.
    pub node: Name,
    /// The datacenter of the node.
    pub datacenter: Name,
    /// What it has counted since its start.
    pub counters: Counters,
    /// What is wrong with it now, or was in the last minute.
    #[serde(serialize_with = "known_ailments")]
    pub ailments: Vec<Ailment>,
}

/// What a node has counted since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// How long the log has taken to make changes durable.
    pub log_syncs: Option<Histogram>,
    /// How long the views have taken to save their state.
    pub view_syncs: Option<Histogram>,
    /// The packets to the nodes of each datacenter.
    pub links: Vec<(Name, Packets)>,
    /// The times for which the process has not run.
    pub pauses: Histogram,
    /// How often the log was opened again after an error of its files.
    pub log_reopenings: u64,
    /// How often a view was rebuilt because its data was damaged.
    pub view_rebuilds: u64,
    /// The size of the parts that its views keep for uncommitted transactions.
    pub uncommitted_bytes: u64,
}

/// The packets of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packets {
    /// The packets that were sent.
    pub sent: u64,
    /// The packets that were lost, together with their copy if they had one.
    pub lost: u64,
}

/// Something that is wrong with a node that still responds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ailment {
    /// Most syncs of a role take longer than this.
    SlowDisk {
        /// The log or the views.
        role: Role,
        /// The limit that they exceed.
        above: Duration,
    },
    /// Some syncs of a role have taken much longer.
    StallingDisk {
        /// The log or the views.
        role: Role,
        /// The number of these slow syncs.
        stalls: u64,
        /// The limit that they have exceeded.
        above: Duration,
    },
    /// A view has been trying to save its state for this long.
    UnsavedView(Duration),
    /// A disk has no room for inserts.
    NearlyFull {
        /// The log or the views.
        role: Role,
        /// The space on the disk.
        room: Room,
    },
    /// Packets to the nodes of a datacenter are lost.
    LossyLink {
        /// That datacenter.
        to: Name,
        /// How many of a hundred.
        percent: u8,
    },
    /// The process has stood still so many times.
    Pauses(u64),
    /// Views were rebuilt so many times, because their data was damaged.
    Rebuilds(u64),
    /// The settings allow the process more memory than it may have.
    TooLittleMemory {
        /// The sum of its budgets.
        needed_bytes: u64,
        /// The limit of its container or its machine.
        limit_bytes: u64,
    },
    /// The checksums of a view differ from those of these replicas, and no majority says which are
    /// right.
    ReplicasDiffer(Vec<Name>),
    /// The kernel has cut the UDP buffers of the node, so bursts lose packets.
    SmallBuffers {
        /// The smaller of the send and the receive buffer.
        granted_bytes: u64,
        /// What the node has asked for.
        wanted_bytes: u64,
    },
    /// The process has nearly as many open files as it may.
    FewOpenFiles {
        /// The open files and sockets of the process.
        open: u64,
        /// The most that it may have.
        limit: u64,
    },
    /// The pod of the node is terminating, so its certificates and its topology get no updates.
    FrozenFiles,
}

fn known_ailments<S: Serializer>(ailments: &[Ailment], serializer: S) -> Result<S::Ok, S::Error> {
    use Ailment::{FewOpenFiles, FrozenFiles, SmallBuffers};
    let is_new = |ailment: &Ailment| {
        matches!(ailment, SmallBuffers { .. } | FewOpenFiles { .. } | FrozenFiles)
    };
    let is_known = |ailment: &&Ailment| !(is_new(ailment) && previous_release::is_reader());
    Vec::from_iter(ailments.iter().filter(is_known)).serialize(serializer)
}

/// Succeeds if a request would be served now. It takes no slot of a query, and writes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApiReady {
    /// A query of all partitions at this position.
    Read(Position),
    /// A small write that inserts.
    Write,
}

call!(NodeVitals -> Vitals);
call!(ApiVitals -> ApiVitalsReply);
call!(ApiReady -> ());
