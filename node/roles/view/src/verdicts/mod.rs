//! Verdicts: whether an entry of the log is committed, and if not, why.
//!
//! A verdict follows from the log alone, so all views reach the same one without asking each other.
//! It depends on no disk, clock, network or configuration, but only on the first entry of the log,
//! the genesis, and on later entries. At index `i`, the first rule that applies decides:
//!
//! | condition | verdict |
//! | --- | --- |
//! | not a command; a format above the one in force; another epoch; `born` or `read_index` at or after `i` | rejected |
//! | from format 3 on: too many triple terms | rejected |
//! | `i − born` above the window W; `born` before a [blank checkpoint](checkpoint::write_blank) | expired |
//! | its id was committed within the last W indexes, to a database of the same name | duplicate of that index |
//! | its database does not exist, or cannot be created | rejected |
//! | something that it read was written after `read_index` | conflict |
//! | its fence names an index before the last marked commit, or at or after `i` | rejected |
//! | a part that it names is not in the log, has expired, or is of another transaction or database | rejected |
//! | some pieces form no valid part; from format 3 on, also one that is too large | rejected |
//! | otherwise | committed |
//!
//! A large transaction travels in several entries. Its [parts] are kept until the last entry, which
//! names them, is committed or its id expires; that entry has the verdict on all of it. Under
//! format 2, older programs commit pieces of any size. This one gives no verdict on such an entry,
//! and stops before it.
//!
//! From format 4 on, a clear of all graphs, or of all named graphs, spares the settings and the
//! shapes, and there are several [databases]. Only writes, clears and marked commits of a
//! transaction's own database count against it.
//!
//! From format 5 on, a [release](beam_wire::command::Release) frees the parts of a transaction, and
//! a drop those of its database. A read may be of [one graph](beam_wire::command::AccessPath), and
//! then conflicts with no write and no clear of another.
//!
//! [`VerdictState`] applies these rules, with the [`WriteHistory`] to find conflicts. [`outcomes`]
//! keeps the recent verdicts for clients that ask, and the [`Timeline`] when entries were stamped.
//! [`checkpoint`] saves all of it, so that a restart need not read the log from its beginning.
//!
//! The files in `stories/` show each rule and its boundaries.

pub mod checkpoint;
mod databases;
pub mod detach;
pub mod evict;
mod judge;
mod judged;
pub(crate) mod outcomes;
mod parts;
mod timeline;
mod write_history;

pub(crate) use judge::{Decoded, VerdictState};
pub(crate) use judged::{CommittedBulk, JudgeError, Judged, UnknownFormat, WrittenFacts};
pub(crate) use parts::{Joined, Owner, Reading, StoredParts, read_part};
pub(crate) use timeline::Timeline;
pub(crate) use write_history::{SlotSet, WriteHistory};

#[cfg(test)]
mod tests;
