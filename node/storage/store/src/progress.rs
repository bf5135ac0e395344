//! How far a view has applied the log.

use super::Frequent;
use beam_wire::command::SPARING_FORMAT;
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::{Epoch, LogIndex, Name, TermId};
use serde::{Deserialize, Serialize};

/// How far a view has applied the log. It changes in the same batch as the facts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// All entries up to this one are applied.
    pub applied: LogIndex,
    /// Past versions that were deleted at or before this index may have been removed.
    pub oldest: LogIndex,
    /// The number of live facts in the subject space.
    pub facts: u64,
    /// The rules in force; none before the genesis.
    pub rules: Option<Rules>,
    /// What is not complete yet.
    #[serde(skip)]
    pub unsettled: Unsettled,
    /// What its object space lacks.
    #[serde(skip)]
    pub frequent: Frequent,
}

impl Progress {
    /// The newest entry that has changed rows: the last one applied, or the large transaction after
    /// it.
    pub fn written(&self) -> LogIndex {
        self.unsettled.applying.unwrap_or_default().max(self.applied)
    }
}

/// Changes that are not complete yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsettled {
    /// The clears whose facts are still in the counters and checksums, oldest first.
    pub clears: Vec<Clear>,
    /// The entry whose transaction is being written in several batches. No reader can read it yet.
    pub applying: Option<LogIndex>,
    /// The clears whose facts are only in the checksums of the object space any more, oldest first.
    pub object_clears: Vec<Clear>,
    /// The entries that have adopted a draft, oldest first. None of the facts that they have
    /// inserted is in the checksums yet.
    pub unhashed: Vec<LogIndex>,
    /// The pairs that have become frequent after an entry. Their facts of that version are still in
    /// the checksums.
    #[serde(skip)]
    pub given_up: Option<(LogIndex, Frequent)>,
}

/// Graphs that an entry has cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clear {
    /// The graphs.
    pub graphs: ClearedGraphs,
    /// The entry.
    pub at: LogIndex,
}

/// The graphs that a clear empties. The *system graphs* are those of the settings and the shapes.
///
/// Manifests store this type. Programs without [`SPARING_FORMAT`] read the first four variants as a
/// [`GraphPattern`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClearedGraphs {
    /// The default graph.
    Default,
    /// One named graph, which may be a system graph.
    Named(TermId),
    /// All named graphs.
    AllNamed,
    /// All graphs.
    All,
    /// All named graphs except the system graphs.
    NamedData,
    /// All graphs except the system graphs.
    AllData,
}

impl ClearedGraphs {
    /// The graphs that a pattern in a command stands for while a command format is in force.
    pub fn of(pattern: GraphPattern, format: u16) -> ClearedGraphs {
        match pattern {
            GraphPattern::Default => ClearedGraphs::Default,
            GraphPattern::Named(graph) => ClearedGraphs::Named(graph),
            GraphPattern::AnyNamed if format < SPARING_FORMAT => ClearedGraphs::AllNamed,
            GraphPattern::Any if format < SPARING_FORMAT => ClearedGraphs::All,
            GraphPattern::AnyNamed => ClearedGraphs::NamedData,
            GraphPattern::Any => ClearedGraphs::AllData,
        }
    }

    /// Whether a graph is among them.
    pub fn matches(&self, graph: &TermId) -> bool {
        let is_default = *graph == TermId::DEFAULT_GRAPH;
        match self {
            ClearedGraphs::Default => is_default,
            ClearedGraphs::Named(named) => named == graph,
            ClearedGraphs::AllNamed => !is_default,
            ClearedGraphs::All => true,
            ClearedGraphs::NamedData => !is_default && !RESERVED.is_system(graph),
            ClearedGraphs::AllData => !RESERVED.is_system(graph),
        }
    }
}

impl Unsettled {
    /// Whether rows, counters and checksums are all of the last applied entry.
    pub fn is_empty(&self) -> bool {
        self.are_counted()
            && self.object_clears.is_empty()
            && self.unhashed.is_empty()
            && self.given_up.is_none()
    }

    /// Whether rows and counters are.
    pub fn are_counted(&self) -> bool {
        self.clears.is_empty() && self.applying.is_none()
    }

    /// The first entry whose changes must still be read for counters or checksums.
    pub fn first(&self) -> Option<LogIndex> {
        let clears = self.clears.first().into_iter().chain(self.object_clears.first());
        let given_up = self.given_up.as_ref().map(|(at, _)| *at);
        clears.map(|clear| clear.at).chain(self.unhashed.first().copied()).chain(given_up).min()
    }
}

impl Clear {
    /// Whether it deletes a fact of a graph that was inserted at an index, and is still live.
    pub fn deletes(&self, graph: &TermId, inserted: LogIndex) -> bool {
        inserted < self.at && self.graphs.matches(graph)
    }
}

/// The settings of the log that verdicts depend on, from the genesis and later entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// The cluster's name.
    pub cluster: Name,
    /// The epoch of the log.
    pub epoch: Epoch,
    /// The command format in force.
    pub format: u16,
    /// The write history has 2^`slots_log2` slots.
    pub slots_log2: u8,
    /// The window W, in indexes: how long a transaction's id can be used.
    pub window: u64,
}
