//! A bound on the calls of one kind that run at once.

use beam_wire::{CallError, Code};
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Admits a fixed number of calls, and refuses further ones at once instead of queueing them.
pub struct Limit {
    permits: Semaphore,
    max: usize,
    calls: &'static str,
    retry_after_ms: u32,
}

/// The part of a node's [`Limit`] that one database may take.
pub struct DatabaseLimit {
    own: Limit,
    of_node: Arc<Limit>,
}

impl DatabaseLimit {
    pub fn of(of_node: &Arc<Limit>, own: Limit) -> DatabaseLimit {
        DatabaseLimit { own, of_node: of_node.clone() }
    }

    /// Takes a permit of the database and one of the node, or refuses the call at once.
    pub fn enter(&self) -> Result<[SemaphorePermit<'_>; 2], CallError> {
        Ok([self.own.enter()?, self.of_node.enter()?])
    }
}

impl Limit {
    /// Admits `max` calls. `calls` completes the sentence "too many requests: {max} …".
    pub fn new(max: usize, calls: &'static str, retry_after_ms: u32) -> Limit {
        Limit { permits: Semaphore::new(max), max, calls, retry_after_ms }
    }

    /// Takes a permit for a call, or refuses the call at once. Dropping the permit admits another
    /// call.
    pub fn enter(&self) -> Result<SemaphorePermit<'_>, CallError> {
        self.permits.try_acquire().map_err(|_| {
            let message = format!(
                "too many requests: {} {}. Retry later, or on another api node",
                self.max, self.calls
            );
            CallError::later(Code::Overloaded, self.retry_after_ms, message)
        })
    }
}
