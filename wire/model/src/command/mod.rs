//! Commands: the decoded bodies of log entries.
//!
//! `body.rs` encodes, decodes and validates commands; `access.rs` has the access paths for conflict
//! detection; `builder.rs` makes a [`Transact`] in canonical order; `bulk.rs` has transactions that
//! take more than one entry; `size.rs` has the size limits; `stamp.rs` has the time and the writer
//! of a transaction. Every view applies every entry, and all views must reach the same result. So a
//! body that decodes today must always decode to the same command, and a malformed one must stay
//! malformed: a change of these rules needs a new [`FORMAT`].

mod access;
mod body;
mod builder;
mod bulk;
mod nesting;
mod release;
mod size;
mod stamp;

pub use access::{AccessPath, GRAPH_READS_FORMAT};
pub use body::CommandError;
pub use builder::Builder;
pub use bulk::{
    Bulk, CLEARS_MAX, JOINED_BYTES_MAX, PARTS_MAX, PIECES_MAX, Part, PartBuilder, Piece, pieces_max,
};
pub use release::{RELEASE_FORMAT, Release};
pub use size::{FACT_BYTES_MAX, SHORT_FACT_BYTES_MAX, TooLarge};
pub use stamp::{Fence, Stamp, Writer};

use crate::fact::Fact;
use crate::ids::{Epoch, LogIndex, Name, TransactionId};
use crate::term::{Term, TermId};
use serde::{Deserialize, Serialize};

/// The newest command format that this program reads and writes. Each command is written in the
/// oldest format that has it.
pub const FORMAT: u16 = 5;

/// The format that has [`Command::Part`], [`Command::Piece`] and [`Command::Bulk`].
pub const BULK_FORMAT: u16 = 2;

/// From this format on, views reject a command with more than [`TRIPLE_TERMS_MAX`] triple terms,
/// and pieces that exceed the room of [`pieces_max`] entries or the limits of a part.
pub const LIMITS_FORMAT: u16 = 3;

/// The format in which a transaction may have a [`Stamp`].
pub const STAMP_FORMAT: u16 = 3;

/// While this format or a newer one is in force, a [`Bulk`] that clears all graphs, or all named
/// graphs, spares the graphs of the settings and the shapes. Only a clear that names them deletes
/// their facts. It adds no encoding.
pub const SPARING_FORMAT: u16 = 4;

/// The format of a [`Part`] with a fact of more than [`SHORT_FACT_BYTES_MAX`]. Such a part is
/// always in pieces.
pub const LONG_FACTS_FORMAT: u16 = 4;

/// The body of an *erasure*: a view that applies this entry gives up its history, and removes it
/// from its disk.
///
/// The body is no [`Command`], so its verdict is [`Rejection::Malformed`] in every release, and it
/// needs no format of its own. For the same reason, no api node accepts it from a client.
pub const ERASURE: &[u8] = b"\x01\x00\xfferase";

/// The maximum size of a read set. A transaction that read more uses wider access paths.
pub const READS_MAX: usize = 4096;

/// The maximum number of terms in one transaction. A term takes at least 2 bytes in the body and 50
/// in memory: without a limit, a small body could allocate many times its size.
pub const TERMS_MAX: usize = 1 << 18;

/// The maximum number of triple terms in one command, nested ones included. They take up to 60 MB
/// of memory.
pub const TRIPLE_TERMS_MAX: usize = TERMS_MAX;

/// The maximum number of deletes in one transaction, and also of inserts.
pub const FACTS_MAX: usize = 1 << 18;

/// The command of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry of a log: the settings that verdicts depend on.
    Genesis(Genesis),
    /// A transaction.
    Transact(Transact),
    /// Puts a command format in force, from the next index on.
    Upgrade(u16),
    /// Starts a new epoch, from the next index on. The log writes it after a recovery or a restore;
    /// it cannot be proposed.
    Begin(NewEpoch),
    /// Facts of a large transaction. Of format 2, as all that follow.
    Part(Part),
    /// Some bytes of a part that is larger than an entry.
    Piece(Piece),
    /// Commits a large transaction, or clears graphs.
    Bulk(Bulk),
}

/// The valid values of [`Genesis::slots_log2`]: 8 KiB to 8 GiB of memory in each view.
pub const SLOTS_LOG2: std::ops::RangeInclusive<u8> = 10..=30;

/// The settings that verdicts depend on. They are in the log, so that all views use the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// The name of the cluster.
    pub cluster: Name,
    /// The first epoch of the log.
    pub epoch: Epoch,
    /// The format in force from the next index on.
    pub format: u16,
    /// The write history has 2^this slots: see [`SLOTS_LOG2`].
    pub slots_log2: u8,
    /// W: transaction ids and verdicts are known for this many of the newest indexes.
    pub window: u64,
}

/// The start of a new epoch of the same log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewEpoch {
    /// The new epoch, higher than all previous ones.
    pub epoch: Epoch,
    /// The index before this entry. Up to it, the log has the same entries as in the previous
    /// epoch.
    pub kept: LogIndex,
}

/// A transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transact {
    /// The epoch of the indexes below.
    pub epoch: Epoch,
    /// The idempotency key.
    pub id: TransactionId,
    /// The index at which the transaction read.
    pub read_index: LogIndex,
    /// The read set: hashes of the access paths that were read, including those without results.
    /// Empty for a blind write. Strictly ascending, at most [`READS_MAX`].
    #[serde(deserialize_with = "body::reads")]
    pub reads: Vec<u64>,
    /// The term table: each term once, no unused terms, at most [`TERMS_MAX`].
    #[serde(deserialize_with = "body::terms")]
    pub terms: Vec<Term>,
    /// Facts to delete, as positions in `terms`: strictly ascending, at most [`FACTS_MAX`]. Deletes
    /// are applied before inserts.
    #[serde(deserialize_with = "body::facts")]
    pub deletes: Vec<FactRef>,
    /// Facts to insert: strictly ascending, at most [`FACTS_MAX`].
    #[serde(deserialize_with = "body::facts")]
    pub inserts: Vec<FactRef>,
}

/// A fact, as positions in a term table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FactRef {
    /// The position of the subject.
    pub subject: u32,
    /// The position of the predicate.
    pub predicate: u32,
    /// The position of the object.
    pub object: u32,
    /// The position of the graph; none for the default graph.
    pub graph: Option<u32>,
}

/// The outcome of a transaction. Every view computes the same one, from the log alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Verdict {
    /// The transaction was applied.
    Committed,
    /// Data that it read was written after its read index. A hash collision can also cause this.
    Conflict {
        /// The index of the conflicting write.
        with: LogIndex,
    },
    /// A transaction with the same id was already committed.
    Duplicate {
        /// The index of that transaction.
        of: LogIndex,
    },
    /// The transaction's id is older than the window in which ids are known.
    Expired,
    /// The transaction is invalid.
    Rejected(Rejection),
}

/// Why an entry is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rejection {
    /// The body is not a valid command.
    Malformed,
    /// The entry uses a newer command format than the one in force at its index.
    FormatNotInForce,
    /// The entry is of another epoch.
    WrongEpoch,
    /// The entry's id was created at or after its own index: ahead of the log.
    BornAhead,
    /// The entry's read index is at or after its own index: ahead of the log.
    ReadAhead,
    /// The log has no genesis entry yet.
    BeforeGenesis,
    /// The log already has a genesis entry.
    SecondGenesis,
    /// A part that it names is not in the log, has expired, or belongs to another transaction.
    PartMissing,
    /// The entry's [`Fence`] does not admit it, or the catalogue of databases does not. Nothing
    /// else stands against it.
    Fenced,
}

impl Transact {
    /// The ids of the term table, in order.
    pub fn term_ids(&self) -> Vec<TermId> {
        self.terms.iter().map(TermId::of).collect()
    }
}

impl FactRef {
    /// The fact, given the ids of the term table.
    pub fn fact(&self, ids: &[TermId]) -> Fact {
        Fact {
            subject: ids[self.subject as usize],
            predicate: ids[self.predicate as usize],
            object: ids[self.object as usize],
            graph: self.graph.map_or(TermId::DEFAULT_GRAPH, |g| ids[g as usize]),
        }
    }
}
