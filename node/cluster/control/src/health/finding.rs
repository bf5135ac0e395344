//! Findings: how bad, why, and what helps.

use super::backups::BackupFault;
use super::config::{ConfigFault, ConfigRemedy};
use super::survival::Loss;
use crate::coverage::{self, Gap};
use crate::truncation::{TruncateOptions, Truncation};
use beam_wire::Complaint;
use beam_wire::message::contain::Suspect;
use beam_wire::message::log::Lag;
use beam_wire::message::ownership::RefusalKind;
use beam_wire::message::repairs::Record;
use beam_wire::message::view::{Served, ViewProblem};
use beam_wire::message::vitals::Ailment;
use beam_wire::problem::Restoring;
use beam_wire::{LogIndex, Name};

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

impl Finding {
    pub(super) fn degraded(cause: Cause, remedy: Option<Remedy>) -> Finding {
        Finding { severity: Severity::Degraded, cause, remedy }
    }

    /// Whether some datacenter cannot do its work, even if others do it instead. `beam status` then
    /// exits with 3.
    pub fn is_outage(&self) -> bool {
        match &self.cause {
            Cause::DatacenterDown { .. } => true,
            Cause::MissingReplica(gap) => gap.is_unavailable(),
            _ => self.severity == Severity::Unavailable,
        }
    }
}

/// How bad a finding is. The highest comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// A setting of a machine could be better. The cluster is healthy nevertheless.
    Notice,
    /// Writes and queries work, but the next failure may change that, or they are slower than they
    /// should be.
    Degraded,
    /// Writes or queries fail, wherever they are sent.
    Unavailable,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No node of a datacenter responds.
    DatacenterDown {
        /// The datacenter.
        datacenter: Name,
        /// The nodes of the datacenter.
        nodes: Vec<Name>,
        /// Whether the other datacenters accept writes.
        writes_work: bool,
        /// Whether they serve all ranges.
        queries_work: bool,
        /// The other datacenters that the cluster cannot lose now.
        needed: Vec<Name>,
    },
    /// The voters, views or api nodes are not spread enough to survive the loss of any one
    /// datacenter.
    SinglePointOfFailure {
        /// The datacenters that cannot be lost.
        losses: Vec<Loss>,
        /// The voters.
        voters: Vec<Name>,
    },
    /// No leader is confirmed by a majority: writes fail, and so do reads of the latest version.
    NoLeader {
        /// The voters, if any log node responds.
        quorum: Option<Quorum>,
        /// The voters that do not respond.
        silent: Vec<Name>,
    },
    /// A leader is elected, and its entries reach no majority in time: writes and reads of the
    /// latest version fail or are slow.
    LeaderStalled {
        /// The leader.
        node: Name,
        /// What it reports of its entries and its links.
        report: String,
    },
    /// Nodes respond, and a disk, a link or a process of theirs is sick.
    Ailing {
        /// One node, or all that use the same link.
        nodes: Vec<Name>,
        /// The datacenter of the nodes.
        datacenter: Name,
        /// What is wrong.
        ailment: Ailment,
    },
    /// A log node does not respond.
    LogNodeUnreachable {
        /// The node.
        node: Name,
        /// The datacenter of the log node.
        datacenter: Name,
        /// Why its state is unknown.
        error: Complaint,
        /// The voters, if this node is one.
        quorum: Option<Quorum>,
    },
    /// A log node has the log of an epoch that a recovery has ended.
    LogNodeSuperseded {
        /// The node.
        node: Name,
    },
    /// A voter has lost its log, or a part of it, and does not vote until it is replaced.
    VoterLostDisk {
        /// The node.
        node: Name,
        /// The node's disk is an older copy. Otherwise the node has another Raft id than the voter
        /// of its name.
        has_older_disk: bool,
    },
    /// A voter responds, and does not keep up with the leader.
    VoterLagging {
        /// The node.
        node: Name,
        /// The entries that it lacks. With 0, the leader has no connection to it.
        entries: u64,
        /// The size and the age of these entries, if the leader reports them.
        lag: Option<Lag>,
        /// Whether it receives entries at all.
        is_advancing: bool,
    },
    /// An api node does not respond.
    ApiNodeUnreachable {
        /// The node.
        node: Name,
        /// The datacenter of the api node.
        datacenter: Name,
        /// Why its state is unknown.
        error: Complaint,
    },
    /// The topology has nodes of which the running nodes have no address.
    NodesUndiscovered {
        /// The nodes.
        nodes: Vec<Name>,
        /// The api node that does not know them.
        by: Name,
    },
    /// Views apply no entries, for a reason that they know.
    ViewsStopped {
        /// The nodes of the views.
        nodes: Vec<Name>,
        /// The reason.
        problem: ViewProblem,
    },
    /// A view serves, lacks entries, and has applied none while it was watched.
    ViewStalled {
        /// The node.
        node: Name,
        /// The datacenter of the view.
        datacenter: Name,
        /// Entries that it has yet to apply.
        entries: u64,
    },
    /// A view does not respond.
    ViewUnreachable {
        /// The node.
        node: Name,
        /// The datacenter of the view.
        datacenter: Name,
        /// Why its state is unknown.
        error: Complaint,
    },
    /// A node is restoring a backup. Its role starts by itself afterwards.
    Restoring {
        /// The node.
        node: Name,
        /// The datacenter of the node.
        datacenter: Name,
        /// How far it is.
        state: Restoring,
    },
    /// A view serves, and lags so far behind the log that api nodes prefer other views.
    ViewLagging {
        /// The node.
        node: Name,
        /// The datacenter of the view.
        datacenter: Name,
        /// Entries that it has yet to apply.
        entries: u64,
        /// The view knows of entries that it has not applied. If not, it receives none.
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
    /// A topology file or a certificate will cause a failure later.
    Config(ConfigFault),
    /// Certificates were not renewed in time. Their nodes stop working when they expire.
    CertificatesExpire {
        /// The nodes.
        nodes: Vec<Name>,
        /// Whole days until the first one expires.
        days: u64,
    },
    /// Nodes refuse a query that was running when nodes ended or hung, twice. Its text is empty
    /// unless an administrator asks.
    QueryQuarantined(Suspect),
    /// A node has needed the same automatic repair too often, and does not get it again.
    RepairGivenUp(Record),
    /// A continuous backup would not restore the newest data.
    Backup {
        /// The URL of the backup.
        url: String,
        /// Why not.
        fault: BackupFault,
    },
    /// The state of the continuous backups could not be read, for this reason.
    BackupsUnknown(String),
    /// The log grows because it cannot be truncated, or is truncated although some nodes need the
    /// entries.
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
    /// The number of voters that respond.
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
    /// Start these log nodes; if their disks are lost, start them empty, and without a quorum
    /// recover the log.
    StartLogNodes {
        /// The nodes.
        nodes: Vec<Name>,
        /// Whether a majority of the voters responds without them.
        has_quorum: bool,
    },
    /// Start these nodes.
    StartNodes(Vec<Name>),
    /// Start the nodes of a datacenter, or repair its network.
    StartDatacenter(Vec<Name>),
    /// Add these nodes to DNS, or restart the others with a topology that has them.
    PublishNodes(Vec<Name>),
    /// Add nodes in further datacenters.
    SpreadNodes,
    /// Make log nodes members.
    AddMembers {
        /// The nodes that become learners.
        add: Vec<Name>,
        /// The nodes that then become voters, all at once.
        promote: Vec<Name>,
    },
    /// Remove these voters, whose datacenter has left the topology.
    RemoveVoters(Vec<Name>),
    /// Wait until a voter has replaced its former Raft id, or run `beam log replace`.
    ReplaceVoter(Name),
    /// Wait until a voter has archived its outdated log, or run `beam log rebuild`.
    RebuildLog(Name),
    /// Wait until a node has rebuilt its damaged log, or run `beam log rebuild`. It copies the log
    /// of the leader.
    RebuildDamagedLog {
        /// The node.
        node: Name,
    },
    /// Run `beam log rebuild` on all nodes whose logs are damaged, and then `beam log recover`: the
    /// other voters cannot replace them.
    RebuildAndRecoverLog(Vec<Name>),
    /// Check why a voter receives no entries from the leader, then restart it.
    CheckVoter(Name),
    /// Check the hardware or the settings that an ailment points to.
    Treat {
        /// The nodes.
        nodes: Vec<Name>,
        /// What is wrong with them.
        ailment: Ailment,
    },
    /// Repair the disk of a log node, which then returns by itself, or replace it.
    RepairLogDisk(Name),
    /// Run `beam log recover`.
    RecoverLog,
    /// Free space on the disks of these views, or repair them.
    RepairDisks(Vec<Name>),
    /// Get the views past an entry that they cannot apply.
    PassEntry {
        /// The nodes of the views.
        nodes: Vec<Name>,
        /// The entry.
        index: LogIndex,
    },
    /// Wait for an election: a majority of the voters responds.
    AwaitElection,
    /// Wait while a node catches up; if the lag grows, its disk or processor is too slow.
    AwaitNode(Name),
    /// Check why a view applies no entries of the log, then restart it.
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
    /// Run `beam views repartition` with this number, unless it is running: a node has views of two
    /// partitionings.
    FinishRepartition(beam_wire::Partitioning),
    /// Free space on the disk of a log node.
    FreeDisk(Name),
    /// Allow leaders in a datacenter again, when its maintenance is over.
    ReturnDatacenter(Name),
    /// Correct or apply a topology file, or replace a certificate.
    Config(ConfigRemedy),
    /// Renew certificates, and copy them to their nodes.
    RenewCertificates,
    /// Allow the query with this fingerprint again, once it is known to be harmless.
    AllowQuery(u64),
    /// Remove the cause of a repair that repeats, and run `beam repairs resume`.
    ResumeRepairs,
    /// Start a writer of the backup at this URL, or repair what it reports. Or forget the backup.
    ResumeBackup(String),
    /// Wait while the writer of a backup copies a base.
    AwaitBase,
    /// Decide whether the cluster takes the backup at this URL over, leaves it, or is given up.
    DecideBackup(String, RefusalKind),
    /// Repair the backup at this URL, and run a drill again.
    DrillBackup(String),
}
