//! Where facts come from: the only interface between a query and the cluster.

use super::overlay::Planned;
use super::spool::{Spool, Spooled};
use crate::limits::reads::Clears;
use crate::schema::schemas::Schemas;
use beam_wire::error::CallError;
use beam_wire::fact::{Fact, Pattern};
use beam_wire::graphs::Graphs;
use beam_wire::message::fragment::FragmentOptions;
use beam_wire::message::query::{AdjacencyLists, Estimate, Piece, Traffic, Traversal};
use beam_wire::message::request::PartialOptions;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::{WindowReply, WindowSearch};
use beam_wire::message::view::{KEYS_MAX, LastWrite, ViewLastWrite};
use beam_wire::settings::IndexDefinition;
use beam_wire::{Term, TermId, Version};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::sync::Arc;

/// Patterns in one look-up of facts, and ids in one look-up of terms: what a view accepts in one
/// call.
pub const BATCH_MAX: usize = KEYS_MAX;

/// Facts, a bounded number at a time.
pub type FactPages<'a> = BoxStream<'a, Result<Vec<Fact>, CallError>>;

/// Facts and terms of one version of the database.
///
/// All calls read the same version. Each takes at most [`BATCH_MAX`] items, and several may run at
/// once.
pub trait Source: Send + Sync {
    /// Returns each fact that matches any of the patterns once. It may stop after `limit` facts,
    /// with [`Found::complete`] false; it never keeps many more than `limit` in memory.
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>>;

    /// Resolves term ids, in any order. Unknown ids are omitted.
    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>>;

    /// Each fact of one pattern once, however many they are. None if it can only look them up.
    fn scan(&self, _pattern: Pattern) -> Option<FactPages<'_>> {
        None
    }

    /// Gives `found` the position and the encoding of each term that is at hand without a call.
    fn cached_terms(&self, _ids: &[TermId], _found: &mut dyn FnMut(usize, &[u8])) {}

    /// See [`Indexes::indexes`](crate::Indexes::indexes).
    fn indexes(&self, _is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>, CallError>> {
        Box::pin(async {
            Ok(IndexDefinition::defined_by(
                &self.lookup(IndexDefinition::patterns().into(), usize::MAX).await?.facts,
            ))
        })
    }

    /// The stored version and the unwritten changes, if it consists of these.
    fn without_changes(&self) -> Option<(&dyn Source, &Planned)> {
        None
    }

    /// The views behind it, if they run fragments and have exactly its facts.
    fn fragments(&self) -> Option<&dyn Fragments> {
        None
    }
}

/// Views that run fragments of a query, and traversals.
pub trait Fragments: Send + Sync {
    /// The replies of all partitions of its centres, which wait in a spool; none if they are more
    /// than `replies_max`.
    fn run<'a>(
        &'a self,
        fragment: &'a Fragment,
        spool: &'a Spool,
        replies_max: usize,
    ) -> BoxFuture<'a, Result<Option<Vec<Spooled>>, CallError>>;

    /// The number of partitions if all views take [`PartialOptions`] and [can
    /// traverse](Fragments::can_traverse), or else 1.
    fn centred_partitions(&self) -> usize;

    /// See [`Statistics::samples`](crate::Statistics::samples).
    fn samples(
        &self,
        predicates: Vec<TermId>,
    ) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>, CallError>>;

    /// The language of each of some distinct texts, as an inline string.
    fn languages(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Option<TermId>>, CallError>>;

    /// See [`Indexes::search_texts`](crate::Indexes::search_texts).
    fn search<'a>(
        &'a self,
        search: &'a Search,
    ) -> BoxFuture<'a, Result<Vec<SearchReply>, CallError>>;

    /// The replies of all partitions to a search in a spatial index. They name only windows of the
    /// search.
    fn search_windows<'a>(
        &'a self,
        search: &'a WindowSearch,
    ) -> BoxFuture<'a, Result<Vec<WindowReply>, CallError>>;

    /// Whether each view holds the same points as subjects and as objects.
    fn can_traverse(&self) -> bool;

    /// What the views of its nodes have read in these graphs, which replace the graph of the
    /// traversal.
    fn traverse<'a>(
        &'a self,
        traversal: &'a Traversal,
        graphs: &'a Graphs,
    ) -> BoxFuture<'a, Result<Vec<AdjacencyLists>, CallError>>;

    /// The statistics of each pattern.
    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>, CallError>>;

    /// The schemas that inference has read on this node, and the version of these facts.
    fn schemas(&self) -> (&Schemas, Version);

    /// The answer of any view. It needs views that take options. Older ones always count clears.
    fn last_write(
        &self,
        request: ViewLastWrite,
        clears: Clears,
    ) -> BoxFuture<'_, Result<LastWrite, CallError>>;

    /// The calls since this was last asked, if they are recorded.
    fn take_traffic(&self) -> Vec<Traffic>;
}

/// A request for a fragment, as far as it is the same for all views.
#[derive(Clone)]
pub struct Fragment {
    /// The text, the graphs and the id range. The keys are numbered from 0.
    pub piece: Piece,
    /// Which rows are wanted.
    pub wanted: FragmentOptions,
    /// How they are partitioned.
    pub options: PartialOptions,
    /// Which partitions are asked.
    pub centres: Centres,
}

/// The terms that determine the partitions of a fragment's rows.
#[derive(Clone, Copy)]
pub enum Centres {
    /// Any term.
    All,
    /// A constant.
    One(TermId),
    /// The terms at this position of the fragment's keys.
    Given(usize),
}

/// The result of a look-up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Facts that match, each once.
    pub facts: Vec<Fact>,
    /// Whether these are all matches. If not, there are at least as many as the limit.
    pub complete: bool,
}
