//! What the engine reads.

pub mod dataset;
pub mod indexes;
pub mod overlay;
pub mod remote;
pub mod restricted;
pub mod site;
pub mod source;
pub mod spool;
pub mod statistics;

use crate::Result;
use crate::limits::reads::Clears;
use crate::rows::dictionary::Dictionary;
use crate::rows::ids::{Id, Ids, KeyTerms};
use crate::rows::terms::EncodedTerms;
use crate::rows::values::{IdRange, IdRanges};
use beam_wire::TermId;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::graphs::Graphs;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt};
use indexes::Indexes;
use overlay::Planned;
use remote::Remote;
use source::Fragments;
use statistics::Statistics;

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
pub trait Data: Statistics + Indexes + Send + Sync {
    /// The ids that it has for terms already. None if it is on other nodes.
    fn dictionary(&self) -> Option<&dyn Dictionary> {
        None
    }

    /// The views that it is on, if these run fragments.
    fn fragments(&self) -> Option<&dyn Fragments> {
        None
    }

    /// Each matching fact once, in any order. Items may be empty: each takes a bounded amount of
    /// work.
    fn facts<'a>(&'a self, ids: KeyTerms<'a>, read: Read) -> BoxStream<'a, Result<FactPage>>;

    /// Where the facts of a read with one key are, so that parts of them can be read apart. None if
    /// they cannot.
    ///
    /// `within` is a position in a triple with a range. Facts that have another term there may be
    /// left out.
    fn extents<'a>(
        &'a self,
        _ids: KeyTerms<'a>,
        _read: Read,
        _within: Option<(usize, IdRange)>,
    ) -> BoxFuture<'a, Result<Option<Vec<Extent>>>> {
        Box::pin(async { Ok(None) })
    }

    /// Whether the access paths with these hashes certainly have the same facts at another index of
    /// its epoch.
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

    /// Adds the terms that it has beyond [`Dictionary::stored_terms`], until `found` is full.
    /// `wanted` ascends.
    fn terms<'a>(
        &'a self,
        wanted: Vec<(Id, TermId)>,
        found: &'a mut EncodedTerms,
    ) -> BoxFuture<'a, Result<()>>;
}

/// Which facts are read.
#[derive(Clone)]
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
    /// A triple in several of the graphs counts once. Data with a dictionary returns only one of
    /// its facts.
    pub is_merged: bool,
    /// Only the facts in a part of one of its [extents](Data::extents). The parts of all extents
    /// together have each fact once.
    pub extent: Option<Extent>,
}

/// Consecutive rows of a table in a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The view's number for the table.
    pub table: usize,
    /// The positions of the rows.
    pub rows: std::ops::Range<u64>,
}

impl Extent {
    /// The number of its rows.
    pub(crate) fn len(&self) -> usize {
        (self.rows.end - self.rows.start) as usize
    }
}

impl Read {
    /// The pattern of a key.
    pub fn pattern(
        &self,
        ids: KeyTerms<'_>,
        key: &[Id; 3],
        graph: GraphPattern,
    ) -> Result<Pattern> {
        let term = |i: usize| self.given[i].then(|| ids.term_id(key[i])).transpose();
        Ok(Pattern { subject: term(0)?, predicate: term(1)?, object: term(2)?, graph })
    }
}

impl<'a> Ids<'a> {
    /// The facts of a page as columns of ids.
    pub fn facts(&self, page: FactPage) -> Result<Facts> {
        let FactPage { numbered: mut columns, others } = page;
        if !others.is_empty() {
            let column =
                |term: fn(&beam_wire::Fact) -> TermId| self.number(others.iter().map(term));
            let more = [
                column(|f| f.subject)?,
                column(|f| f.predicate)?,
                column(|f| f.object)?,
                column(|f| f.graph)?,
            ];
            columns.iter_mut().zip(more).for_each(|(column, more)| column.extend(more));
        }
        Ok(columns)
    }

    /// The facts of a read as columns of ids. The stream holds none of these ids between its items.
    pub fn read<'r>(&'r self, data: &'r dyn Data, read: Read) -> BoxStream<'r, Result<Facts>> {
        data.facts(self.key_terms(), read).map(move |page| self.facts(page?)).boxed()
    }
}

/// A part of a scan that has no id which the query may release.
pub trait Page: Send {}
