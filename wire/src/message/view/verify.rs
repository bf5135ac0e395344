//! Checksums of what a view holds, for comparing replicas.

use super::Served;
use crate::ids::{LogIndex, Version};
use crate::set_hash::SetHash;
use serde::{Deserialize, Serialize};

/// Returns checksums of everything that a view holds, as of one version. Replicas of the same range
/// have the same checksums, and the checksums of adjacent ranges add up to that of the whole,
/// however the data is partitioned. The view waits until it has applied the version, and answers
/// `TooOld` if it has applied too many entries since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewVerify {
    /// The ranges of the view, as in its status. They identify the view: the node may have replaced
    /// it meanwhile.
    pub serves: Vec<Served>,
    /// The version.
    pub at: Version,
    /// Also read all data from disk, compare it with what was applied, and report facts that were
    /// deleted after this index. A view that finds corrupt data answers `Storage`, and rebuilds.
    pub scan: Option<LogIndex>,
}

/// Checksums of what a view holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewVerifyReply {
    /// One checksum for each range of the view, split at the borders of every partitioning into up
    /// to 32 equal parts; in order. A checksum covers the live facts with the index of their
    /// insertion.
    ///
    /// The view also lists each frequent object with its predicate. That entry has the point of the
    /// object as its range, the count 0, and the hash of the [referral](super::LookupChunk).
    pub sums: Vec<RangeChecksum>,
    /// The hash of the write history and the transaction ids, from which verdicts are computed.
    pub verdicts: SetHash,
    /// The result of the scan, if one was requested.
    pub scanned: Option<ScanReport>,
}

/// The checksum of one range of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeChecksum {
    /// The range.
    pub served: Served,
    /// The number of facts or terms.
    pub count: u64,
    /// The hash of the facts or terms.
    pub sum: SetHash,
}

/// The result of reading all data from disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanReport {
    /// Past versions of facts that were deleted after the requested index, up to the version; split
    /// as `sums`.
    pub past: Vec<RangeChecksum>,
    /// Versions that were deleted at or before this index may be missing. If it is above the
    /// requested index, `past` cannot be compared.
    pub oldest: LogIndex,
    /// Records read: facts, past versions and terms, in all indexes.
    pub records: u64,
}

call!(ViewVerify -> ViewVerifyReply);
