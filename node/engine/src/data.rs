//! What the engine reads.

use super::Result;
use super::ids::{Id, Ids, KeyTerms};
use super::terms::EncodedTerms;
use crate::release::Page;
use crate::source::Fragments;
use crate::update::overlay::Planned;
use crate::values::{IdRange, IdRanges, ValueOrder};
use crate::{Clears, Remote};
use beam_wire::TermId;
use beam_wire::env::Control;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::graphs::Graphs;
use beam_wire::message::query::Estimate;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::Window;
use beam_wire::settings::IndexDefinition;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::sync::Arc;

/// Columns of subjects, predicates, objects and graphs.
pub type Facts = [Vec<Id>; 4];

/// Some facts of a [`Read`].
#[derive(Default)]
pub struct FactPage {
    /// Facts by the ids of the data's [`Dictionary`].
    pub numbered: Facts,
    /// Facts by their terms.
    pub others: Vec<Fact>,
}

impl Page for FactPage {}

impl FactPage {
    /// A page of facts without ids.
    pub fn of(others: Vec<Fact>) -> FactPage {
        FactPage { numbered: Facts::default(), others }
    }

    /// The number of its facts.
    pub fn len(&self) -> usize {
        self.numbered[0].len() + self.others.len()
    }
}

/// The facts and terms of one version.
pub trait Data: Send + Sync {
    /// The ids that it has for terms already. None if it is on other nodes.
    fn dictionary(&self) -> Option<&dyn Dictionary> {
        None
    }

    /// The views that it is on, if these run fragments.
    fn fragments(&self) -> Option<&dyn Fragments> {
        None
    }

    /// Each matching fact once, in any order. Items may be empty: each takes a bounded amount of work.
    fn facts<'a>(&'a self, ids: KeyTerms<'a>, read: Read) -> BoxStream<'a, Result<FactPage>>;

    /// Whether the access paths with these hashes certainly have the same facts at another index of its epoch.
    fn is_same_at(&self, _other: beam_wire::LogIndex, _paths: &[u64], _clears: Clears) -> bool {
        false
    }

    /// See [`Source::without_changes`](crate::Source::without_changes).
    fn without_changes(&self) -> Option<(Remote<'_>, &Planned)> {
        None
    }

    /// The objects, each with a predicate, whose facts are missing from its object space.
    fn frequent_objects(&self) -> Vec<[TermId; 2]> {
        Vec::new()
    }

    /// The facts of a pattern, if they are on other nodes and so few that one look-up brings them.
    fn few_facts(&self, _pattern: Pattern) -> BoxFuture<'_, Result<Option<Vec<Fact>>>> {
        Box::pin(async { Ok(None) })
    }

    /// The adjacency lists of a property; none unless they fit into its cache, and pay for so many keys.
    /// Making them is given up when the query is stopped.
    fn indexed(&self, _property: Property<'_>, _keys: usize, _control: &Control) -> Result<Option<Indexed>> {
        Ok(None)
    }

    /// The adjacency lists of only these keys, from one scan of the property. It ends without them unless that pays.
    fn scan_lists<'a>(&'a self, _property: Property<'a>, _keys: &'a [Id]) -> BoxStream<'a, Result<ListScan>> {
        Box::pin(futures::stream::empty())
    }

    /// The number of facts in these graphs with a predicate, or with any, if it keeps such numbers. If the graphs are
    /// merged, it is the number of distinct triples.
    fn count<'a>(
        &'a self,
        _ids: &'a Ids<'a>,
        _predicate: Option<TermId>,
        _graphs: &'a Graphs,
        _is_merged: bool,
    ) -> Option<BoxFuture<'a, Result<u64>>> {
        None
    }

    /// At least the predicates of all facts in some graphs. None if it has no list of about that length.
    fn predicates(&self, _graphs: &Graphs) -> Option<Vec<TermId>> {
        None
    }

    /// Those of these graphs that have facts, if it finds them without reading the facts. Items are as in [`Data::facts`].
    fn graph_sizes<'a>(&'a self, _ids: &'a Ids<'a>, _graphs: &'a Graphs) -> Option<BoxStream<'a, Result<GraphSizes>>> {
        None
    }

    /// Adds the terms that it has beyond [`Dictionary::stored_terms`], until `found` is full. `wanted` ascends.
    fn terms<'a>(&'a self, wanted: Vec<(Id, TermId)>, found: &'a mut EncodedTerms) -> BoxFuture<'a, Result<()>>;

    /// The distinct objects of about so many facts of a predicate at one end of a range, from that end on. It may add objects that no
    /// fact of the version has, and leaves out none before the last. None if it has no such order.
    fn outermost_objects(
        &self,
        _predicate: TermId,
        _range: IdRange,
        _descends: bool,
        _facts: usize,
    ) -> Result<Option<Vec<TermId>>> {
        Ok(None)
    }

    /// At least the objects of a predicate among [hashed values](IdRange::is_of_hashed_values). None if it has no such orders.
    fn value_orders(
        &self,
        _predicate: TermId,
        _hashes: IdRange,
    ) -> BoxFuture<'_, Result<Option<Vec<Arc<ValueOrder>>>>> {
        Box::pin(async { Ok(None) })
    }

    /// The indexes that the settings define, whatever the caller may read. Unless `is_exact`, those of another version will do.
    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>>>;

    /// The replies of all partitions to one round of a search.
    fn search_texts<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>>>;

    /// About how many objects of a predicate each window has. None if the spatial index is not ready.
    fn count_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
    ) -> BoxFuture<'a, Result<Option<Vec<u64>>>>;

    /// At least the objects of a predicate in each window, unless all windows together have more than `limit`. The objects may be those
    /// of any graph, or of facts that the version does not have.
    fn objects_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
        limit: usize,
    ) -> BoxFuture<'a, Result<Proposed>>;

    /// For each predicate, or for none, objects that each stand for the same share of its facts.
    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>>>;

    /// The statistics of each pattern, or of none. The subject of a pattern is a predicate, and stands for all subjects that have it.
    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>>>;
}

/// What a spatial index proposes.
#[derive(Debug, PartialEq, Eq)]
pub enum Proposed {
    /// The objects of each window.
    Objects(Vec<WindowObjects>),
    /// The windows have more objects than the limit.
    TooMany,
    /// The index is not built, so the caller must scan.
    Unready,
}

/// The objects in one window, in any order. An object may be repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WindowObjects {
    /// Objects by the ids of the data's [`Dictionary`].
    pub numbered: Vec<Id>,
    /// Objects by their terms.
    pub others: Vec<TermId>,
}

/// Terms that are numbered from 0.
pub trait Dictionary: Send + Sync {
    /// All its ids are below this.
    fn ids(&self) -> Id;

    /// The id of each term that has one.
    fn search(&self, terms: &[TermId]) -> Result<Vec<Option<Id>>>;
    /// The terms with some ids; anything for ids that are not its own.
    fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>>;

    /// The term with an id.
    fn term_id(&self, id: Id) -> Result<TermId>;

    /// The ids of the terms in a range.
    fn ids_in(&self, range: IdRange) -> Result<IdSet>;

    /// Adds the terms that it finds by their ids alone, until `found` is full. The ids ascend.
    fn stored_terms(&self, ids: &[Id], found: &mut EncodedTerms) -> Result<()>;

    /// What a function makes of each encoded term, if that is remembered or cheap to find out. It must always be the same function.
    fn digests(&self, ids: &[Id], derive: fn(&[u8]) -> Option<TermId>) -> Result<Vec<Option<TermId>>>;
}

/// Some ranges of ids.
#[derive(Clone, Debug, Default)]
pub struct IdSet(Vec<std::ops::Range<Id>>);

impl IdSet {
    /// Whether one of the ranges has an id.
    #[inline]
    pub fn contains(&self, id: Id) -> bool {
        self.0.iter().fold(false, |any, range| any | range.contains(&id))
    }
}

impl FromIterator<std::ops::Range<Id>> for IdSet {
    fn from_iter<I: IntoIterator<Item = std::ops::Range<Id>>>(ranges: I) -> IdSet {
        IdSet(ranges.into_iter().filter(|range| !range.is_empty()).collect())
    }
}

/// The triples of a predicate in some graphs, by their subjects or by their objects.
#[derive(Clone, Copy)]
pub struct Property<'a> {
    /// Their predicate.
    pub predicate: Id,
    /// Their graphs. A triple in several of them counts once.
    pub graphs: &'a Graphs,
    /// Keys are objects instead of subjects.
    pub inverse: bool,
    /// See [`Read::by_object`].
    pub by_object: bool,
    /// Triples with other objects than this one may be left out.
    pub object: Option<Id>,
}

/// A step of [`Data::scan_lists`].
pub enum ListScan {
    /// A bounded amount of work is done.
    Unfinished {
        /// The memory that the scan needs by now.
        bytes: usize,
    },
    /// The last step.
    Finished(Indexed),
}

/// The facts of a predicate, ready to be joined.
pub struct Indexed {
    /// The lists of nearly all triples.
    pub adjacency: Arc<beam_segments::Adjacency>,
    /// The key and the value of each further triple.
    pub added: Vec<[Id; 2]>,
    /// Keys for which both may be wrong. Their facts must be read.
    pub changed: Vec<Id>,
    /// Only facts with these centres count; none for all.
    pub centres: Option<IdSet>,
}

/// Graphs with numbers of their facts. If a graph comes several times, its numbers add up.
#[derive(Default)]
pub struct GraphSizes {
    /// The graphs.
    pub graphs: Vec<Id>,
    /// A number for each of them, at least 1.
    pub facts: Vec<u64>,
}

/// Which facts are read.
pub struct Read {
    /// Whether keys have a subject, a predicate and an object.
    pub given: [bool; 3],
    /// The keys: at least one, and each once.
    pub keys: Vec<[Id; 3]>,
    /// The facts are read from the object space, in whatever partition their subjects are.
    pub by_object: bool,
    /// Facts with other objects may be left out.
    pub objects: Option<IdRanges>,
    /// The graphs whose facts count.
    pub graphs: Graphs,
    /// A triple in several of the graphs counts once. Data with a dictionary returns only one of its facts.
    pub is_merged: bool,
}

impl Read {
    /// The pattern of a key.
    pub fn pattern(&self, ids: KeyTerms<'_>, key: &[Id; 3], graph: GraphPattern) -> Result<Pattern> {
        let term = |i: usize| self.given[i].then(|| ids.term_id(key[i])).transpose();
        Ok(Pattern { subject: term(0)?, predicate: term(1)?, object: term(2)?, graph })
    }
}
