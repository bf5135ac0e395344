//! The door to all indexes. Each only saves time: a query has the same answer without it.

use crate::Result;
use crate::rows::dictionary::IdSet;
use crate::rows::ids::Id;
use crate::rows::values::{IdRange, ValueOrder};
use beam_wire::TermId;
use beam_wire::env::Control;
use beam_wire::graphs::Graphs;
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::Window;
use beam_wire::settings::IndexDefinition;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::sync::Arc;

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

/// The triples of a predicate in some graphs, by their subjects or by their objects.
#[derive(Clone, Copy)]
pub struct Property<'a> {
    /// The predicate of the triples.
    pub predicate: Id,
    /// The graphs of the triples. A triple in several of them counts once.
    pub graphs: &'a Graphs,
    /// Keys are objects instead of subjects.
    pub inverse: bool,
    /// See [`Read::by_object`].
    pub by_object: bool,
    /// Triples with other objects than this one may be left out.
    pub object: Option<Id>,
}

/// A step of [`Indexes::scan_lists`].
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

/// The indexes of some data, beside the orders of its facts.
pub trait Indexes {
    /// The indexes that the settings define, whatever the caller may read. Unless `is_exact`, those
    /// of another version will do.
    fn indexes(&self, is_exact: bool) -> BoxFuture<'_, Result<Vec<IndexDefinition>>>;

    /// The adjacency lists of a property; none unless they fit into its cache, and pay for so many
    /// keys. Making them is given up when the query is stopped.
    fn indexed(
        &self,
        _property: Property<'_>,
        _keys: usize,
        _control: &Control,
    ) -> Result<Option<Indexed>> {
        Ok(None)
    }

    /// The adjacency lists of only these keys, from one scan of the property. It ends without them
    /// unless that pays.
    fn scan_lists<'a>(
        &'a self,
        _property: Property<'a>,
        _keys: &'a [Id],
    ) -> BoxStream<'a, Result<ListScan>> {
        Box::pin(futures::stream::empty())
    }

    /// The distinct objects of about so many facts of a predicate at one end of a range, from that
    /// end on. It may add objects that no fact of the version has, and leaves out none before the
    /// last. None if it has no such order.
    fn outermost_objects(
        &self,
        _predicate: TermId,
        _range: IdRange,
        _descends: bool,
        _facts: usize,
    ) -> Result<Option<Vec<TermId>>> {
        Ok(None)
    }

    /// At least the objects of a predicate among [hashed values](IdRange::is_of_hashed_values).
    /// None if it has no such orders.
    fn value_orders(
        &self,
        _predicate: TermId,
        _hashes: IdRange,
    ) -> BoxFuture<'_, Result<Option<Vec<Arc<ValueOrder>>>>> {
        Box::pin(async { Ok(None) })
    }

    /// The replies of all partitions to one round of a search.
    fn search_texts<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>>>;

    /// About how many objects of a predicate each window has. None if the spatial index is not
    /// ready.
    fn count_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
    ) -> BoxFuture<'a, Result<Option<Vec<u64>>>>;

    /// At least the objects of a predicate in each window, unless all windows together have more
    /// than `limit`. The objects may be those of any graph, or of facts that the version does not
    /// have.
    fn objects_in_windows<'a>(
        &'a self,
        predicate: TermId,
        windows: &'a [Window],
        limit: usize,
    ) -> BoxFuture<'a, Result<Proposed>>;
}
