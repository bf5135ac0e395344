//! Which test must reach which size.

use beam_wire::env::Size;

/// The sizes that choose another path for a query or an update. Generated requests must reach each
/// of them, and the story in `tests/cluster/tests/it/sizes.rs` all others.
pub const SIZES_OF_REQUESTS: &[Size] = &[
    Size::EntryFacts,
    Size::PartBytes,
    Size::CommitBytes,
    Size::ReadPaths,
    Size::ReleasedBytes,
    Size::SpilledBytes,
    Size::BatchCells,
    Size::JoinSteps,
    Size::BoundGraphs,
    Size::SeekRows,
    Size::LookupKeys,
    Size::ReplyFacts,
    Size::FragmentIds,
    Size::SpreadKeys,
    Size::ProbedCells,
    Size::ResultChunkBytes,
    Size::ResultPageBytes,
];
