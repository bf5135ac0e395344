//! The size limit of a read.

use crate::types::{Entry, LogCommand};
use openraft::EntryPayload;

/// The bytes of entries that a read may still return. The first entry is always returned, so that
/// every reader makes progress.
#[derive(Clone, Copy, Debug)]
pub struct ReadBudget {
    left: usize,
    started: bool,
}

impl ReadBudget {
    pub fn new(bytes: usize) -> Self {
        Self { left: bytes, started: false }
    }

    /// Whether an entry was taken.
    pub fn has_started(&self) -> bool {
        self.started
    }

    pub fn is_spent(&self) -> bool {
        self.left == 0
    }

    /// Ends the read.
    pub fn spend(&mut self) {
        self.left = 0;
    }

    /// Takes an entry if it fits, or is the first one. Otherwise the read ends.
    pub fn take(&mut self, entry: &Entry) -> bool {
        let bytes = entry_bytes(entry);
        let taken = bytes <= self.left || !self.started;
        self.left = if taken { self.left.saturating_sub(bytes) } else { 0 };
        self.started |= taken;
        taken
    }

    /// Takes all `entries` if they fit together, and otherwise none. Returns whether it took them.
    pub fn take_all(&mut self, entries: &[Entry]) -> bool {
        let bytes = entries.iter().map(entry_bytes).sum::<usize>();
        let taken = bytes <= self.left;
        if taken {
            self.left -= bytes;
            self.started |= !entries.is_empty();
        }
        taken
    }
}

/// The size of an entry for all limits of bytes: its body, plus 128 bytes for its origin and other
/// fields.
pub fn entry_bytes(entry: &Entry) -> usize {
    const FIXED: usize = 128;
    match &entry.payload {
        EntryPayload::Normal(LogCommand::Data { body, .. } | LogCommand::Begin { body, .. }) => {
            FIXED + body.len()
        }
        _ => FIXED,
    }
}

/// Whether a client has proposed an entry. The others are Raft's own, or commands of the log.
pub fn is_data(entry: &Entry) -> bool {
    matches!(entry.payload, EntryPayload::Normal(LogCommand::Data { .. }))
}
