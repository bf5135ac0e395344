//! Findings: how bad, why, and what helps.

use crate::coverage::{self, Gap};
use crate::truncation::{TruncateOptions, Truncation};
use beam_wire::Name;
use beam_wire::message::contain::Suspect;
use beam_wire::message::view::Served;

/// Something that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// What is wrong.
    pub cause: Cause,
    /// What helps; none if another finding says so, or nothing is to be done.
    pub remedy: Option<Remedy>,
}

/// How bad a finding is. The highest comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Everything works, but one failure away from that, or slower than it should.
    Degraded,
    /// Something does not work now.
    Unavailable,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No leader is confirmed by a majority: writes fail, and so do reads of the latest version.
    NoLeader {
        /// The voters, if any log node responds.
        quorum: Option<Quorum>,
        /// The voters that do not respond.
        silent: Vec<Name>,
    },
    /// A log node does not respond.
    LogNodeUnreachable {
        /// The node.
        node: Name,
        /// Its datacenter.
        datacenter: Name,
        /// Why its state is unknown.
        error: String,
        /// The voters, if this node is one.
        quorum: Option<Quorum>,
    },
    /// A view does not respond.
    ViewUnreachable {
        /// The node.
        node: Name,
        /// Its datacenter.
        datacenter: Name,
        /// Why its state is unknown.
        error: String,
    },
    /// A view serves, and lags so far behind the log that api nodes prefer other views.
    ViewLagging {
        /// The node.
        node: Name,
        /// Its datacenter.
        datacenter: Name,
        /// Entries that it has yet to apply.
        entries: u64,
        /// It knows of entries that it has not applied. If not, it receives none.
        is_receiving: bool,
    },
    /// An api node sends no queries to a view that failed or was persistently slow.
    ViewEjected {
        /// The view.
        node: Name,
        /// The api node.
        by: Name,
    },
    /// A range has fewer than two replicas in a datacenter.
    MissingReplica(Gap),
    /// A view holds other ranges than its topology says, and would lose them with its disk.
    TopologyOutdated {
        /// The node.
        node: Name,
        /// What it holds.
        holds: Vec<Served>,
        /// What the topology says.
        topology: Vec<Served>,
    },
    /// The disk of a log node is full: it accepts no entries.
    LogDiskFull {
        /// The node.
        node: Name,
        /// Free space in bytes, if known.
        free_bytes: Option<u64>,
        /// The disks of a majority are full: no entry is accepted.
        stops_writes: bool,
    },
    /// A log node reports a problem of its own.
    LogNodeWarning {
        /// The node.
        node: Name,
        /// What it reports.
        warning: String,
    },
    /// The leader stays out of a datacenter that was drained.
    DatacenterDrained {
        /// The datacenter.
        datacenter: Name,
    },
    /// Certificates were not renewed in time. Their nodes stop working when they expire.
    CertificatesExpire {
        /// The nodes.
        nodes: Vec<Name>,
        /// Whole days until the first one expires.
        days: u64,
    },
    /// Nodes refuse a query that was running when nodes ended or hung, twice. Its text is empty unless an administrator asks.
    QueryQuarantined(Suspect),
    /// The log grows because it cannot be truncated, or is truncated although some nodes need the entries.
    LogRetention {
        /// What may be truncated, and what prevents more.
        truncation: Truncation,
        /// The limits.
        options: TruncateOptions,
    },
}

/// The voters of the log. Writes need more than half of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// All voters.
    pub voters: usize,
    /// Those that respond.
    pub responding: usize,
}

impl Quorum {
    /// How many more voters may fail before writes stop; none if they have stopped.
    pub fn spare(&self) -> Option<usize> {
        self.responding.checked_sub(self.voters / 2 + 1)
    }
}

/// What helps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Restore a replica.
    Replicas(coverage::Remedy),
    /// Start these log nodes; if their disks are lost, recover the log (`beam log recover`) or replace the node (`beam log replace`).
    StartLogNodes {
        /// The nodes.
        nodes: Vec<Name>,
        /// Whether a majority of the voters responds without them.
        has_quorum: bool,
    },
    /// Wait for an election: a majority of the voters responds.
    AwaitElection,
    /// Wait while a view applies what it lacks; if the lag grows, its disk or processor is too slow.
    AwaitView(Name),
    /// Check why a view receives no entries from the log nodes, then restart it.
    CheckLogConnection(Name),
    /// Check what keeps a view busy. Api nodes probe it and return to it on their own.
    CheckLoad(Name),
    /// Write these lines into `topology.toml`, once a running repartitioning has ended.
    UpdateTopology {
        /// The node whose entry is outdated.
        node: Name,
        /// The lines.
        lines: String,
    },
    /// Free space on the disk of a log node.
    FreeDisk(Name),
    /// Allow leaders in a datacenter again, when its maintenance is over.
    ReturnDatacenter(Name),
    /// Renew certificates, and copy them to their nodes.
    RenewCertificates,
    /// Allow the query with this fingerprint again, once it is known to be harmless.
    AllowQuery(u64),
}
