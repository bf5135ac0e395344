//! How far a view has applied the log, and how that and the counters are stored.
//!
//! ```text
//! progress   postcard: Progress, then Unsettled unless that is empty
//! ```

use super::error::StorageError;
use beam_segments::keys::ID_BYTES;
use beam_wire::fact::GraphPattern;
use beam_wire::{Epoch, LogIndex, Name, TermId, codec};
use serde::{Deserialize, Serialize};

/// How far a view has applied the log. Written in the same batch as the facts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// All entries up to this one are applied.
    pub applied: LogIndex,
    /// Past versions that were deleted at or before this index may have been removed.
    pub oldest: LogIndex,
    /// The number of live facts in the subject space.
    pub facts: u64,
    /// The rules in force; none before the genesis.
    pub rules: Option<Rules>,
    /// What the rows of facts do not show yet.
    #[serde(skip)]
    pub unsettled: Unsettled,
}

impl Progress {
    /// The newest entry that has changed rows: the last one applied, or the large transaction after it.
    pub fn written(&self) -> LogIndex {
        self.unsettled.applying.unwrap_or_default().max(self.applied)
    }
}

/// Changes that are not in all rows yet. Counters and checksums are those of the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsettled {
    /// Cleared graphs that still have live rows, oldest first. Readers ignore these rows; they become past versions one
    /// after the other.
    pub clears: Vec<Clear>,
    /// The entry whose transaction is being written in several batches. No reader can read it yet.
    pub applying: Option<LogIndex>,
}

/// Graphs that an entry has cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clear {
    /// The graphs.
    pub graphs: GraphPattern,
    /// The entry.
    pub at: LogIndex,
}

impl Unsettled {
    /// Whether a fact with a live row was live at an index.
    pub fn is_live(&self, fact: &beam_wire::Fact, inserted: LogIndex, index: LogIndex) -> bool {
        inserted <= index && self.cleared_at(&fact.graph, inserted).is_none_or(|cleared| cleared > index)
    }

    /// Whether all rows are as they should be.
    pub fn is_empty(&self) -> bool {
        self.clears.is_empty() && self.applying.is_none()
    }

    /// The index at which a fact with a live row was deleted because its graph was cleared; none if it is live.
    pub fn cleared_at(&self, graph: &TermId, inserted: LogIndex) -> Option<LogIndex> {
        let clear = self.clears.iter().find(|clear| clear.at > inserted && clear.graphs.matches(graph));
        clear.map(|clear| clear.at)
    }
}

/// The settings of the log that verdicts depend on, from the genesis and later entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// The cluster's name.
    pub cluster: Name,
    /// The epoch of the log.
    pub epoch: Epoch,
    /// The command format in force.
    pub format: u16,
    /// The write history has 2^`slots_log2` slots.
    pub slots_log2: u8,
    /// The window W, in indexes: how long a transaction's id can be used.
    pub window: u64,
}

pub(super) fn read_progress(value: Option<fjall::Slice>) -> Result<Progress, StorageError> {
    let Some(value) = value else { return Ok(Progress::default()) };
    let damaged = |e: codec::DecodeError| StorageError::Damaged(e.to_string());
    let (mut progress, rest): (Progress, _) = codec::take(&value).map_err(damaged)?;
    if !rest.is_empty() {
        progress.unsettled = codec::decode(rest).map_err(damaged)?;
    }
    Ok(progress)
}

pub(super) fn write_progress(progress: &Progress) -> Vec<u8> {
    let mut value = codec::encode(progress);
    if !progress.unsettled.is_empty() {
        value.extend(codec::encode(&progress.unsettled));
    }
    value
}

/// The key of a counter: the predicate, and 1 for named graphs or 0 for the default graph.
pub(super) fn count_key(predicate: &TermId, named: bool) -> [u8; ID_BYTES + 1] {
    let mut key = [u8::from(named); ID_BYTES + 1];
    key[..ID_BYTES].copy_from_slice(&predicate.0);
    key
}

/// Reads the row of a counter: its predicate, whether it counts facts in named graphs, and the count.
pub fn read_counter(key: &[u8], value: &[u8]) -> Result<((TermId, bool), u64), StorageError> {
    let damaged = || StorageError::Damaged("the key of a counter is invalid".into());
    let (named, predicate) = key.split_last().filter(|(named, _)| **named <= 1).ok_or_else(damaged)?;
    let predicate = TermId(predicate.try_into().map_err(|_| damaged())?);
    Ok(((predicate, *named == 1), read_count(Some(value))?))
}

pub(super) fn read_count(value: Option<&[u8]>) -> Result<u64, StorageError> {
    let Some(value) = value else { return Ok(0) };
    let bytes = value.try_into().map_err(|_| StorageError::Damaged("a counter is not 8 bytes long".into()))?;
    Ok(u64::from_le_bytes(bytes))
}
