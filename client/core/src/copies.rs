//! Whether a write may be in the log more than once.
//!
//! A write takes effect at its first copy. An api node answers a write without conditions as soon
//! as it has appended it, with the index of its own copy. So a client that may have caused another
//! one has to ask where the first is ([`crate::write`]).

use beam_wire::{CallError, Code, TransactionId};
use std::collections::HashSet;
use std::sync::atomic::{AtomicU32, Ordering};

/// The least number of ids that [`UnsentIds`] remembers. Twice as many take 2 MB.
const IDS_REMEMBERED: usize = 1 << 14;

/// The number of requests of one call that may have reached the log.
#[derive(Default)]
pub(crate) struct Copies(AtomicU32);

impl Copies {
    /// Sends a request. It counts unless its node has refused it before doing anything.
    pub async fn send<T>(
        &self,
        request: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let answer = request.await;
        if answer
            .as_ref()
            .is_err_and(|error| matches!(error.code, Code::Overloaded | Code::UnknownKind))
        {
            self.0.fetch_sub(1, Ordering::Relaxed);
        }
        answer
    }

    pub fn count(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The newest ids that a client has created and not yet sent. Any other id may be in the log
/// already.
#[derive(Default)]
pub(crate) struct UnsentIds {
    newer: HashSet<TransactionId>,
    older: HashSet<TransactionId>,
}

impl UnsentIds {
    pub fn add(&mut self, id: TransactionId) {
        if self.newer.len() >= IDS_REMEMBERED {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(id);
    }

    /// Removes an id, and returns whether it was there.
    pub fn take(&mut self, id: TransactionId) -> bool {
        self.newer.remove(&id) || self.older.remove(&id)
    }
}
