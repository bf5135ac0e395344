//! Calls that views answer.
//!
//! This file has the calls that queries and transactions make: look-ups by batches of keys at an
//! exact version, term texts, verdicts and counts, and the status of a view.
//! `view/{copy,cut,image}.rs` have the bootstrap of a new replica, `view/instances.rs` the views of
//! a node, `view/problems.rs` why they have stopped applying, and `view/verify.rs` the comparison
//! of replicas.

mod changes;
mod copy;
mod cut;
mod erase;
mod image;
mod instances;
mod places;
mod problems;
mod verify;

pub use changes::*;
pub use copy::*;
pub use cut::*;
pub use erase::*;
pub use image::*;
pub use instances::*;
pub use places::*;
pub use problems::*;
pub use verify::*;

use super::log::LogIdentity;
use crate::command::Verdict;
use crate::fact::{Fact, Pattern};
use crate::ids::{Epoch, LogIndex, Version};
use crate::space::{Range, Space, overlay};
use crate::term::{Term, TermId};
use serde::{Deserialize, Serialize};

pub use beam_model::KEYS_MAX;

/// One range of one space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Served {
    /// The space.
    pub space: Space,
    /// The range of points.
    pub range: Range,
}

impl Served {
    /// Whether these ranges together are all of every space.
    pub fn are_everything<'a>(held: impl Iterator<Item = &'a Served>) -> bool {
        let held: Vec<&Served> = held.collect();
        Space::ALL.into_iter().all(|space| {
            let ranges: Vec<(Range, ())> =
                held.iter().filter(|s| s.space == space).map(|s| (s.range, ())).collect();
            overlay(&ranges).iter().all(|(_, holders)| !holders.is_empty())
        })
    }
}

/// Returns the status of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewStatus {
    /// Keep the call open, and send the status again whenever it changes: at most every 10 ms, at
    /// least every second.
    pub watch: bool,
}

/// The state of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewState {
    /// The view is copying data or reading the log, and does not answer look-ups yet.
    Booting,
    /// The view answers look-ups.
    Serving,
    /// The view answers look-ups, but is shutting down or has a [problem](ViewProblem) that stops
    /// it from applying: prefer another replica.
    Draining,
    /// The view's data is corrupt. The view answers nothing, and rebuilds as soon as it has a
    /// source to copy from.
    Damaged,
}

impl ViewState {
    /// Whether the view answers look-ups.
    pub fn answers(self) -> bool {
        matches!(self, ViewState::Serving | ViewState::Draining)
    }
}

/// The status of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewStatusReply {
    /// The epoch; none until the first entry was applied.
    pub epoch: Option<Epoch>,
    /// The ranges that it holds.
    pub serves: Vec<Served>,
    /// The state of the view.
    pub state: ViewState,
    /// The oldest index that can still be read.
    pub oldest: LogIndex,
    /// The newest index that can be read. Entries are applied in order, so it has all entries up to
    /// this one.
    pub applied: LogIndex,
    /// The newest index that is durable on its disk.
    pub durable: LogIndex,
    /// The index of its newest verdict checkpoint.
    pub checkpoint: LogIndex,
    /// The newest committed index that its log node has reported.
    pub committed: LogIndex,
    /// Live facts of the subject space, if it holds a range of it.
    pub facts: u64,
    /// W: verdicts are known for this many of the newest indexes.
    pub window: u64,
    /// Calls in progress.
    pub calls: u32,
}

call!(ViewStatus -> ViewStatusReply);

/// Returns all facts that match any of a batch of patterns, at one version. The view waits until it
/// has applied that version. A pattern may match facts at points that the view does not hold: it
/// answers for the points of `range` only, and must hold all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewLookup {
    /// The version to read.
    pub at: Version,
    /// The index to use: `Subject` or `Object`.
    pub space: Space,
    /// Return only facts at these points of `space`.
    pub range: Range,
    /// At most [`KEYS_MAX`].
    pub patterns: Vec<Pattern>,
}

/// Facts that were found. All chunks of a call together hold each match once per pattern, in no
/// guaranteed order.
///
/// A view may lack the facts of a frequent object in its object space. In their place it sends a
/// *referral*: a fact with that predicate and object, whose subject and graph are the id of the
/// default graph. Look-ups, scans and copies of the object space may have referrals, and a count of
/// such facts returns its limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupChunk {
    /// The position of the pattern in the request, and a fact that matches it.
    pub facts: Vec<(u32, Fact)>,
}

call!(ViewLookup -> LookupChunk);

/// Resolves term ids to terms. Ids that contain their value ([`TermId::is_inline`]) need no
/// look-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewTerms {
    /// The view waits until it has applied this version.
    pub at: Version,
    /// At most [`KEYS_MAX`].
    pub ids: Vec<TermId>,
}

/// Terms that were found. Unknown ids are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermsChunk {
    /// The position of the id in the request, and its term.
    pub terms: Vec<(u32, Term)>,
}

call!(ViewTerms -> TermsChunk);

/// Returns the verdict on the entry at an index. The view waits until it has applied the entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewVerdict {
    /// The version that ends with the entry.
    pub at: Version,
}

call!(ViewVerdict -> Verdict);

/// The maximum number of entries in one [`ViewVerdicts`].
pub const VERDICTS_MAX: u64 = 8192;

/// Returns the verdicts on consecutive entries. The view waits until it has evaluated the last of
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewVerdicts {
    /// Start after this index, at most [`VERDICTS_MAX`] before `at`.
    pub after: LogIndex,
    /// End with the newest entry of this version.
    pub at: Version,
}

/// Verdicts on consecutive entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictsChunk {
    /// By ascending index. Entries without data are omitted.
    pub verdicts: Vec<(LogIndex, Verdict)>,
}

call!(ViewVerdicts -> VerdictsChunk);

/// Tells whether what an api node has read at one version still holds at another. Any view knows
/// the writes of all partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewLastWrite {
    /// The view waits until it has evaluated this version.
    pub at: Version,
    /// The hashes of at most [`READS_MAX`](crate::command::READS_MAX) access paths.
    pub paths: Vec<u64>,
}

/// When some access paths were last written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastWrite {
    /// The log that the view follows, if it knows it.
    pub log: Option<LogIdentity>,
    /// An index after which none of the access paths was written. It may be later than their last
    /// write, and than the version of the request.
    pub index: LogIndex,
    /// That holds up to this index.
    pub judged: LogIndex,
}

call!(ViewLastWrite -> LastWrite);

/// Returns how many facts match each pattern, from maintained counters where possible. The query
/// planner uses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewCount {
    /// Counts may be of any version at or after this one.
    pub at: Version,
    /// As in [`ViewLookup`].
    pub space: Space,
    /// As in [`ViewLookup`].
    pub range: Range,
    /// As in [`ViewLookup`].
    pub patterns: Vec<Pattern>,
    /// Stop counting the matches of a pattern at this number.
    pub limit: u64,
}

/// One count per pattern, in the order of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Each at most the requested limit.
    pub counts: Vec<u64>,
}

call!(ViewCount -> Counts);

/// Returns the load of a view node, and its counters since the process started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewLoad;

/// The load of a view node: look-ups, terms, verdicts and counts, over all its views. Counters
/// start at 0 with the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewLoadReply {
    /// Calls in progress.
    pub calls: u32,
    /// Calls that were completed, successfully or with an error.
    pub answered: u64,
    /// Calls that the caller cancelled, mostly because another replica answered first.
    pub cancelled: u64,
    /// Calls that were rejected because of overload.
    pub refused: u64,
}

call!(ViewLoad -> ViewLoadReply);
