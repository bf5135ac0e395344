//! What one tenant or one database holds on a node, and how much of the node it may take.
//!
//! Queries, updates and open transactions are all charged here, whatever their size.

use beam_disk::budget::Portion;
use beam_wire::{CallError, Code, DatabaseId, Name};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Whom an account belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    /// A token, or another user for whom a client acts.
    Tenant(Name),
    Database(DatabaseId),
}

/// What one tenant or database holds on this node, and its limit.
#[derive(Debug)]
pub(crate) struct Account {
    owner: Owner,
    pub memory_bytes: AtomicUsize,
    pub file_bytes: AtomicUsize,
}

impl Account {
    pub fn new(owner: Owner) -> Account {
        Account { owner, memory_bytes: 0.into(), file_bytes: 0.into() }
    }

    pub fn tenant(&self) -> Option<&Name> {
        match &self.owner {
            Owner::Tenant(name) => Some(name),
            Owner::Database(_) => None,
        }
    }

    /// Fails if it holds more than its share of a pool, and of the reserve that small queries have
    /// above that.
    pub fn check_memory(&self, pool_bytes: usize, reserve_bytes: usize) -> Result<(), CallError> {
        let (owner, share_bytes) = match self.owner {
            Owner::Tenant(_) => ("token", pool_bytes / 4 * 3 + reserve_bytes / 4),
            Owner::Database(_) => ("database", pool_bytes.saturating_add(reserve_bytes / 2)),
        };
        let held_bytes = self.memory_bytes.load(Relaxed);
        if held_bytes <= share_bytes {
            return Ok(());
        }
        let message = format!(
            "the queries and open transactions of this {owner} hold {} MiB on this node already. \
             Retry later, or end some",
            held_bytes >> 20
        );
        Err(CallError::later(Code::Overloaded, 500, message))
    }

    /// Returns the account's part of the room for temporary files.
    pub fn files(&self) -> Portion {
        let eighths = match self.owner {
            Owner::Tenant(_) => 6,
            Owner::Database(_) => 7,
        };
        Portion { held_bytes: self.file_bytes.load(Relaxed) as u64, eighths }
    }
}
