//! Counts the bytes of the inserts that this node has admitted, so that it knows which of them a
//! report cannot include yet.

use beam_wire::LogIndex;
use std::sync::{Arc, Mutex, MutexGuard};

/// The bytes of all inserts that were admitted, and of those whose append has ended. Both sums only
/// grow.
#[derive(Default)]
pub(super) struct Ledger(Mutex<(u64, Position)>);

/// How far the appends of admitted inserts have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// The bytes of the appends that have ended.
    pub appended_bytes: u64,
    /// The entry of the last append that has ended. A view that has applied it has all of
    /// `appended_bytes`.
    pub newest: LogIndex,
}

/// An insert on its way to the log. Its append ends when this is dropped.
pub(crate) struct Admitted {
    ledger: Arc<Ledger>,
    bytes: u64,
    index: LogIndex,
}

impl Ledger {
    pub fn admit(self: &Arc<Self>, bytes: u64) -> Admitted {
        self.sums().0 += bytes;
        Admitted { ledger: self.clone(), bytes, index: LogIndex(0) }
    }

    pub fn admitted_bytes(&self) -> u64 {
        self.sums().0
    }

    pub fn position(&self) -> Position {
        self.sums().1
    }

    fn sums(&self) -> MutexGuard<'_, (u64, Position)> {
        self.0.lock().expect("no holder panics")
    }
}

impl Admitted {
    /// Notes the index at which the log has acknowledged the insert, and ends its append.
    pub fn appended_at(mut self, index: LogIndex) {
        self.index = index;
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let position = &mut self.ledger.sums().1;
        position.appended_bytes += self.bytes;
        // This is the last index and not the highest, because a recovery may have taken the highest
        // back.
        if self.index > LogIndex(0) {
            position.newest = self.index;
        }
    }
}
