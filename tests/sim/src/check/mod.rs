//! The checkers of a single cluster. Those of several clusters are in [`crate::shared_bucket`].
//!
//! The [`log`] is recorded as its readers get it, and a [`model`] computes the databases at each of
//! its versions. [`history`] compares every call of every client with that. [`cluster`] has the
//! checks that look at the running nodes, and [`harm`] judges what they do by themselves.

pub mod cluster;
mod copies;
pub mod databases;
pub mod harm;
pub mod history;
pub mod log;
mod model;
pub mod past;
mod replay;

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The promise that a violation breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Checker {
    /// All readers get the same entry at an index.
    OneLog,
    /// While a log node would read at an index without asking another, none has released a later
    /// one.
    LocalReads,
    /// Each answer and each change set is that of the model at its version.
    Answers,
    /// A write has the effect that it would have alone at its version, and versions follow real
    /// time.
    Serializability,
    /// Sessions, watches and queries get the versions that they have asked for.
    Positions,
    /// A write is committed at most once, and not at all if it has failed.
    ExactlyOnce,
    /// What was acknowledged or synced is never lost, unless the plan of a recovery has said so.
    Durability,
    /// Replicas have equal checksums at equal versions.
    Checksums,
    /// A continuous backup has the entries of the log, and restores all that it has promised.
    Backups,
    /// A plain restore has all archived writes of all clusters, and gives a database that one of
    /// them has had.
    Archived,
    /// A live owner keeps its backup, and an old site ends fenced.
    Ownership,
    /// The cluster becomes healthy in time, and then serves clients, watches and backups.
    Healing,
    /// A healthy cluster survives the loss of a datacenter.
    Survival,
    /// While a majority of the datacenters and the links between them are sound, small requests
    /// there succeed within seconds.
    Isolation,
    /// Without an operator, a cluster with spares becomes healthy again after each fault of one
    /// machine, and no repair lowers its safety.
    Repairs,
    /// No automatic action ends a quorum, or removes a last copy that was there before it.
    Harm,
    /// Clients get only errors that a fault explains.
    Errors,
    /// No call outlasts its time limit.
    Deadline,
    /// Nothing panics, and no node ends by itself.
    Panic,
    /// Tasks, queues and memory stay bounded, and no task is left behind.
    Resources,
    /// The same seed gives the same packets.
    Determinism,
    /// Every version conforms to its shapes.
    Shapes,
    /// A call reaches the database that it names, exactly while that exists. A copy has the facts
    /// of its source.
    Databases,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Violation {
    pub checker: Checker,
    pub at: Duration,
    pub text: String,
}

/// What the simulator sees by itself, and a batch must see at least once.
#[derive(Clone, Copy, Debug)]
pub enum Seen {
    TornWrites,
    QueueOverflowed,
    RecoveredFromLog,
    RecoveredFromViews,
    AcknowledgedAndLost,
    SessionLostItsVersion,
    OutcomeUnknown,
    Conflict,
    Duplicate,
    AnsweredRecent,
    AnsweredAtLeast,
    AnsweredWithinAge,
    AnsweredInThePast,
    DatacenterLostAtOnce,
    DatacenterLostAtRest,
    /// A write was refused, because it would have broken the shapes.
    RefusedByShapes,
    /// Views rejected an entry for its fence.
    Fenced,
    /// A backup writer has ended, because its cluster may not continue the backup.
    WriterRefused,
    /// A cluster has refused a write, because a successor owns its backup.
    OldSiteFenced,
    /// This and the following ones count only if three databases had facts when it happened.
    OneOfThreeDropped,
    ThreeRepartitioned,
    ThreeLostDatacenter,
    ThreeRecovered,
    ThreeRestored,
    ThreeRestoredFromBucket,
}

impl Seen {
    pub const ALL: &[Seen] = &[
        Seen::TornWrites,
        Seen::QueueOverflowed,
        Seen::RecoveredFromLog,
        Seen::RecoveredFromViews,
        Seen::AcknowledgedAndLost,
        Seen::SessionLostItsVersion,
        Seen::OutcomeUnknown,
        Seen::Conflict,
        Seen::Duplicate,
        Seen::AnsweredRecent,
        Seen::AnsweredAtLeast,
        Seen::AnsweredWithinAge,
        Seen::AnsweredInThePast,
        Seen::DatacenterLostAtOnce,
        Seen::DatacenterLostAtRest,
        Seen::RefusedByShapes,
        Seen::Fenced,
        Seen::WriterRefused,
        Seen::OldSiteFenced,
        Seen::OneOfThreeDropped,
        Seen::ThreeRepartitioned,
        Seen::ThreeLostDatacenter,
        Seen::ThreeRecovered,
        Seen::ThreeRestored,
        Seen::ThreeRestoredFromBucket,
    ];
}
