//! The room on the disks of a node, by which api nodes refuse inserts before a disk is full.

use super::view::Served;
use crate::ids::{LogIndex, TransactionId};
use crate::previous_release::NO_ROOM;
use crate::{CallError, Code, DatabaseId, Problem};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The parts of a transaction are released when it has got no further one for this long, while the
/// log worked.
pub const ABANDONED_AFTER: Duration = Duration::from_secs(240);
/// A writer that pauses keeps its parts by appending an empty one this often.
pub const RENEW_EVERY: Duration = Duration::from_secs(60);

/// The refusal of a write that inserts facts, for a full disk or a quota.
pub fn no_room(why: impl std::fmt::Display) -> CallError {
    CallError::never(Code::Storage, format!("{NO_ROOM}: {why}")).with_problem(Problem::NoRoom)
}

/// Whether an error is [`no_room`].
pub fn is_no_room(error: &CallError) -> bool {
    error.code == Code::Storage && error.is(&Problem::NoRoom)
}

/// Returns the room on the disks of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpace {
    /// The database whose size is wanted.
    pub database: Option<DatabaseId>,
}

/// The room on the disks of a node. It is unknown where the node lacks the role, or the system does
/// not report it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpaceReply {
    /// The disk of the log.
    pub log: Option<Room>,
    /// The disk of the views.
    pub views: Option<Room>,
    /// The views that have data.
    pub instances: Vec<ViewSpace>,
}

/// The free space of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// What the node can still write.
    pub free_bytes: u64,
    /// What inserts must leave free, so that deletes, drops and merges can go on.
    pub reserve_bytes: u64,
}

impl Room {
    /// The bytes that inserts may still take.
    pub fn for_inserts(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes)
    }

    /// Whether less than two reserves are left for inserts, so that a log should keep no more than
    /// it must. A fast writer takes some seconds to fill them.
    pub fn is_short(self) -> bool {
        self.for_inserts() < 2 * self.reserve_bytes
    }
}

/// What one view holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSpace {
    /// The ranges of the view.
    pub serves: Vec<Served>,
    /// The newest entry that it has applied.
    pub applied: LogIndex,
    /// The size of the live facts and the uncommitted parts of the database that the request names.
    pub database_bytes: u64,
    /// The oldest transactions that have parts and are not committed.
    pub uncommitted: Vec<Uncommitted>,
}

/// A transaction that has parts in the log, and is not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncommitted {
    /// The database of the transaction.
    pub database: DatabaseId,
    /// The id of the transaction.
    pub id: TransactionId,
    /// The entry of its newest part.
    pub last: LogIndex,
    /// The size of its parts.
    pub bytes: u64,
}

call!(NodeSpace -> NodeSpaceReply);

/// Returns the size of a database in bytes, as its quota counts it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiSize;

call!(ApiSize -> u64);
