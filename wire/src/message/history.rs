//! The past of the database: versions by time, who changed what, the difference of two versions,
//! and reverts.

use super::api::FactChange;
use crate::command::Writer;
use crate::{LogIndex, Name, Position, Term, Timestamp, TransactionId, Version};
use serde::{Deserialize, Serialize};

/// Returns the version that was the newest at a time. Fails with `TooOld` before the history, and
/// with `Ahead` in the future.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiVersionAt {
    /// The time.
    pub time: Timestamp,
}

call!(ApiVersionAt -> Version);

/// Returns how far back the database can be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiPast;

/// How far back the database can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// The oldest version that can be read.
    pub oldest: Version,
    /// The earliest time that can be read; none if no entry has a time.
    pub earliest: Option<Timestamp>,
    /// The first entry that the log retains because of its age, if there is one.
    pub log_kept_from: Option<LogIndex>,
}

call!(ApiPast -> Past);

/// Some facts of the database. The default is all of them, without the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subset {
    /// Only those of this graph. The IRI [`DEFAULT_GRAPH`](crate::settings::DEFAULT_GRAPH) names
    /// the default graph. The string `*` stands for all graphs, and asks a revert for a user to
    /// include the settings and the shapes.
    pub graph: Option<Term>,
    /// Only those with this subject.
    pub subject: Option<Term>,
}

impl Subset {
    /// The same facts, for the revert of a user who is an admin: see [`Subset::reverts_settings`].
    pub fn with_settings(self) -> Subset {
        Subset { graph: self.graph.or_else(|| Some(every_graph())), ..self }
    }

    /// The graph that it names; none for all graphs.
    pub fn only_graph(&self) -> Option<&Term> {
        self.graph.as_ref().filter(|graph| **graph != every_graph())
    }

    /// Whether a revert by an admin's client selects the settings and the shapes among these facts.
    /// A client that acts for a user must ask for that, by naming their graph or by
    /// [`Subset::with_settings`].
    pub fn reverts_settings(&self, user: Option<&Name>) -> bool {
        user.is_none() || self.graph.is_some()
    }
}

/// Returns the term that stands for every graph. It is a literal, so no user can give it as the
/// name of a graph.
fn every_graph() -> Term {
    Term::string("*")
}

/// The maximum number of transactions in one [`History`].
pub const HISTORY_MAX: u32 = 1000;

/// Lists the transactions that have changed some facts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiHistory {
    /// Only those after this version; none for all that the history has.
    pub after: Option<Version>,
    /// Only those up to this version.
    pub until: Position,
    /// The facts.
    pub subset: Subset,
    /// Only so many of the newest, at most [`HISTORY_MAX`].
    pub limit: u32,
}

/// Transactions that have changed facts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Newest first.
    pub transactions: Vec<TransactionRecord>,
    /// If the limit has left out older ones: the version up to which they are listed next.
    pub more_until: Option<Version>,
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionRecord {
    /// The version that it made.
    pub version: Version,
    /// When it was appended. Without a writer, that is exact to a second. None before command
    /// format 3.
    pub time: Option<Timestamp>,
    /// The writer of the transaction; none before command format 3, and after the log has truncated
    /// the entry.
    pub writer: Option<Writer>,
    /// How many facts of the subset it has inserted.
    pub inserted: u64,
    /// How many it has deleted.
    pub deleted: u64,
}

/// Streams the facts that only one of two versions has. The first reply comes at once, and may be
/// empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiDifference {
    /// The earlier version.
    pub after: Version,
    /// The later version.
    pub until: Version,
    /// The facts.
    pub subset: Subset,
}

/// A part of a difference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferenceReply {
    /// The changes of one subject are neighbours.
    pub changes: Vec<FactChange>,
}

call!(ApiDifference -> DifferenceReply);

/// The changes to undo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revert {
    /// The version before the first transaction to undo.
    pub after: Version,
    /// The last transaction to undo.
    pub until: Version,
    /// Only the changes of these facts.
    pub subset: Subset,
    /// What to do if later transactions have changed the same values.
    pub on_conflict: OnConflict,
}

/// What a revert does about conflicts. A later change conflicts if the revert would change another
/// fact with its subject, predicate and graph. So does a later write that has stated a fact again
/// which the revert would delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnConflict {
    /// The revert changes nothing.
    #[default]
    Refuse,
    /// The revert leaves the conflicting values as they are, and undoes the rest.
    Skip,
    /// The revert undoes everything. Old values then stand beside the later ones, and facts that
    /// were stated again are deleted.
    Force,
}

/// Plans a revert, or commits it as one transaction. The first reply comes at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRevert {
    /// The changes to undo.
    pub revert: Revert,
    /// The idempotency key; none for a plan, which changes nothing.
    pub id: Option<TransactionId>,
    /// See [`Writer::user`].
    pub user: Option<Name>,
}

/// A reply to [`ApiRevert`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RevertReply {
    /// Sent each second: the number of facts so far.
    Progress(u64),
    /// The last reply.
    Done(Reverted),
}

/// The maximum number of conflicts that a [`Reverted`] lists.
pub const CONFLICTS_LISTED_MAX: usize = 100;

/// What a revert has changed, or would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reverted {
    /// The version that it made. None for a plan, if it was refused because of conflicts, and if
    /// there was nothing to undo.
    pub version: Option<Version>,
    /// The number of facts that come back.
    pub inserted: u64,
    /// The number of facts that go.
    pub deleted: u64,
    /// The number of later changes that conflict with it.
    pub conflicts: u64,
    /// How many of those an api node of 0.3.0 has forced, because they came just before its commit.
    pub late_conflicts: u64,
    /// Some of the conflicting changes, each with the version that made it.
    pub listed: Vec<(Version, FactChange)>,
}

call!(ApiRevert -> RevertReply);
