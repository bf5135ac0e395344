//! Marks the entries that do not list the facts which their writers have stated.
//!
//! The mark is a hash in the read set. Views take it for an access path, and judge only its slot.

use beam_wire::TermId;
use beam_wire::command::{AccessPath, SLOTS_LOG2};

/// The low bits of a hash, which choose its slot in the largest write history.
const SLOT_BITS: u64 = (1 << *SLOTS_LOG2.end()) - 1;
/// The other bits of each mark. One hash in 9 billion looks like a mark.
const REPLACEMENT: u64 = 0x7265_706c_4000_0000;
const REVERT: u64 = 0x7265_7672_4000_0000;

/// Where the facts of an entry come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin(u64);

impl Origin {
    /// The mark of an entry that reverts other entries.
    pub fn revert() -> Origin {
        Origin(REVERT)
    }

    /// The mark of an entry that has the difference between a graph and its replacement. The mark
    /// has the slot of that graph's access path, so it also counts as a read of the graph.
    pub fn replacement(graph: TermId) -> Origin {
        Origin(REPLACEMENT | AccessPath::Graph(graph).hash() & SLOT_BITS)
    }

    pub fn of_read(hash: u64) -> Option<Origin> {
        (hash == REVERT || hash & !SLOT_BITS == REPLACEMENT).then_some(Origin(hash))
    }

    pub fn as_read(self) -> u64 {
        self.0
    }
}
