//! The changes that can be made to a log on disk.

use crate::storage::machine_state::MachineState;
use crate::storage::read_budget::is_data;
use crate::types::{Entry, LogId, Vote};
use beam_wire::ids::Epoch;
use std::sync::Arc;

/// A change of the log on disk. Changes become durable in the order in which they are requested.
pub enum Change {
    /// Appends entries, which follow the last one.
    Append(Vec<Entry>),
    SaveVote(Vote),
    SaveEpoch(Epoch),
    /// Begins a new epoch with this node as its only member.
    BeginEpoch(EpochMetadata),
    /// The newest entry known to be committed. Durable with a later change, or after
    /// [`Change::Save`].
    SaveCommitted(LogId),
    /// The state of the state machine. Durable with a later change, or after [`Change::Save`].
    SaveMachine(Arc<MachineState>),
    /// Makes all earlier changes durable.
    Save,
    /// Removes the entries from an index on: they conflict with the log of a new leader.
    RemoveFrom(u64),
    /// Removes the entries up to an index, in whole segments: the log was truncated.
    RemoveUpTo(LogId),
    /// Ends the last segment with the last entry, and overwrites the journal.
    Seal,
    /// Saves, and closes all files.
    Close,
    /// A reader has found this file to be damaged: the log can no longer be used.
    ReportDamage {
        file: String,
        why: String,
    },
}

impl Change {
    /// Whether this change needs no write of its own, and becomes durable with a later change.
    pub fn can_wait(&self) -> bool {
        matches!(self, Self::SaveCommitted(_) | Self::SaveMachine(_))
    }

    /// Whether this and all changes before it are made on a full disk, too: no leader is elected
    /// and no truncation is committed without them.
    pub fn is_urgent(&self) -> bool {
        match self {
            Self::SaveVote(_) | Self::SaveEpoch(_) | Self::BeginEpoch(_) | Self::RemoveFrom(_) => {
                true
            }
            Self::Append(entries) => !entries.iter().all(is_data),
            _ => false,
        }
    }
}

/// The metadata with which an epoch begins. It is saved in one transaction.
pub struct EpochMetadata {
    pub raft_id: u64,
    pub epoch: Epoch,
    pub vote: Vote,
    pub committed: LogId,
    pub machine: Arc<MachineState>,
}
