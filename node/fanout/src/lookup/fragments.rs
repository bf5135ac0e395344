//! Asks views for the pieces of a query.

use super::Lookups;
use super::traversals::{Neighbours, traverses};
use crate::exposure::Exposure;
use crate::{Question, Topic, ranges_of};
use beam_engine::{Fragments, Graphs, Schemas, Subjects};
use beam_quarantine::query_text;
use beam_remote::view::{Asking, View, Views};
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::message::Kind;
use beam_wire::message::fragment::{FragmentOptions, FragmentRows};
use beam_wire::message::query::{AdjacencyLists, Estimate, Piece, PieceRows, Traffic, Traversal};
use beam_wire::message::request::{FragmentRequest, TraverseOptions};
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::view::{LastWrite, ViewLastWrite};
use beam_wire::{CallError, Code, Point, Range, TermId, Version};
use futures::future::BoxFuture;
use quick_cache::sync::Cache;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The hashes of pieces with filters that views have run without harm. Others go to two views at a time.
pub struct HarmlessPieces(pub(super) Cache<u64, ()>);

/// More than the different filters of an application.
const HARMLESS_MAX: usize = 4096;

impl Default for HarmlessPieces {
    fn default() -> HarmlessPieces {
        HarmlessPieces(Cache::new(HARMLESS_MAX))
    }
}

impl Fragments for Lookups<'_> {
    fn run<'a>(
        &'a self,
        piece: &'a Piece,
        options: &'a FragmentOptions,
        subjects: Subjects,
        chunks_max: usize,
    ) -> BoxFuture<'a, Result<Option<Vec<FragmentRows>>, CallError>> {
        Box::pin(async move {
            let ids = piece.keys.as_chunks().0.iter();
            let points: Vec<Point> = match subjects {
                Subjects::All => Vec::new(),
                Subjects::One(subject) => vec![subject.point(); piece.numbers.len()],
                Subjects::Given(column) => {
                    ids.skip(column).step_by(piece.given.len()).map(|id| TermId(*id).point()).collect()
                }
            };
            let space = options.space;
            let table = self.fanout.views().table();
            let served = table.iter().flat_map(|view| &view.status.serves).filter(|served| served.space == space);
            let served: Vec<Range> = served.map(|served| served.range).collect();
            let is_spread = piece.given.len() == 1
                && matches!(subjects, Subjects::Given(_))
                && self.fanout.sizes().is_exceeded(Size::SpreadKeys, points.len().div_ceil(served.len().max(1)));
            let wanted =
                if points.is_empty() || is_spread { vec![Range::ALL] } else { ranges_of(points.iter().copied()) };
            let (at, exposure, harmless) = (self.at, self.exposure, self.harmless);
            let has_expression = piece.sparql.contains("FILTER") || piece.sparql.contains(" AS ");
            let filtered = has_expression.then(|| xxh3_64(piece.sparql.as_bytes()));
            let memory_bytes = self.memory_bytes_max as u64;
            let rows = Rows {
                at,
                piece,
                options,
                memory_bytes,
                points,
                wanted,
                served,
                chunks_max,
                exposure,
                filtered,
                harmless,
            };

            let answer = self.fanout.ask(&rows, self.deadline, &self.tally).await?;
            rows.has_done_no_harm();
            self.exposure.inspect(|exposure| exposure.answered());
            Ok(answer.complete.then_some(answer.found))
        })
    }

    fn can_traverse(&self) -> bool {
        self.fanout.views().table().iter().all(traverses)
    }

    fn traverse<'a>(
        &'a self,
        traversal: &'a Traversal,
        graphs: &'a Graphs,
    ) -> BoxFuture<'a, Result<Vec<AdjacencyLists>, CallError>> {
        Box::pin(async move {
            let options = TraverseOptions { graphs: graphs.are_several().then(|| graphs.ids()) };
            let neighbours = Neighbours::new(self.at, traversal, options);
            Ok(self.fanout.ask(&neighbours, self.deadline, &self.tally).await?.found)
        })
    }

    fn estimates(&self, patterns: Vec<Pattern>) -> BoxFuture<'_, Result<Vec<Estimate>, CallError>> {
        Box::pin(self.ask_for_estimates(patterns))
    }

    fn samples(&self, predicates: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>, CallError>> {
        Box::pin(self.ask_for_samples(predicates))
    }

    fn languages(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Option<TermId>>, CallError>> {
        Box::pin(self.ask_for_languages(ids))
    }

    fn search<'a>(&'a self, search: &'a Search) -> BoxFuture<'a, Result<Vec<SearchReply>, CallError>> {
        Box::pin(self.ask_for_hits(search))
    }

    fn schemas(&self) -> (&Schemas, Version) {
        (&self.estimates.schemas, self.at)
    }

    fn last_write(&self, request: ViewLastWrite) -> BoxFuture<'_, Result<LastWrite, CallError>> {
        Box::pin(self.ask_for_last_write(request))
    }

    fn take_traffic(&self) -> Vec<Traffic> {
        self.tally.take_traffic()
    }
}

struct Rows<'a> {
    at: Version,
    piece: &'a Piece,
    options: &'a FragmentOptions,
    memory_bytes: u64,
    /// The point of each key's subject; empty if that is not given.
    points: Vec<Point>,
    chunks_max: usize,
    wanted: Vec<Range>,
    /// The ranges of all views.
    served: Vec<Range>,
    exposure: Option<&'a Exposure>,
    /// The hash of the piece, unless it consists of patterns alone, which are as harmless as look-ups.
    filtered: Option<u64>,
    harmless: &'a HarmlessPieces,
}

impl Rows<'_> {
    /// Nothing for a reply that only shows that the view is computing.
    fn checked(&self, reply: FragmentRows) -> Result<Vec<FragmentRows>, CallError> {
        let PieceRows { ids, keys, columns, counts } = &reply.rows;
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let is_cell = |position: &u32| (*position as usize) < ids.len() / size_of::<TermId>() || *position == u32::MAX;
        let is_valid = columns.len() >= self.piece.returned.len()
            && columns.iter().all(|column| column.len() == keys.len() && column.iter().all(is_cell))
            && keys.iter().all(|key| (*key as usize) < self.piece.numbers.len())
            && counts.len() == if self.piece.counted { keys.len() } else { 0 };
        if !is_valid {
            return Err(CallError::elsewhere(Code::Internal, "the view sent rows that do not fit the piece"));
        }
        self.has_done_no_harm();
        Ok(vec![reply])
    }

    fn has_done_no_harm(&self) {
        if let Some(hash) = self.filtered.filter(|_| !self.is_harmless()) {
            self.harmless.0.insert(hash, ());
        }
    }
}

impl Question for Rows<'_> {
    type Call = FragmentRequest;
    type Found = FragmentRows;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Query, at: self.at, space: Some(self.options.space), wanted: &self.wanted }
    }

    fn exposure(&self) -> Option<&Exposure> {
        self.exposure
    }

    fn accepts(&self, view: &View) -> bool {
        view.supports(Kind::ViewFragment)
    }

    fn is_harmless(&self) -> bool {
        self.filtered.is_none_or(|hash| self.harmless.0.get(&hash).is_some())
    }

    fn limit(&self) -> usize {
        // Each view may send one reply that is not full.
        self.chunks_max + self.served.len()
    }

    fn request(&self, range: Range) -> FragmentRequest {
        let mut piece = self.piece.clone();
        if !self.points.is_empty() {
            let (width, mut keys) = (size_of::<TermId>() * piece.given.len(), Vec::with_capacity(piece.keys.len()));
            piece.numbers.retain(|row| range.contains(self.points[*row as usize]));
            piece.numbers.iter().for_each(|row| keys.extend_from_slice(&piece.keys[*row as usize * width..][..width]));
            piece.keys = keys.into();
        }
        // Keys select their subjects by themselves, and a view that is asked for all that it holds need not test any point.
        let around =
            self.served.iter().copied().filter(|served| served.first <= range.first && range.last <= served.last);
        let common = around.reduce(|a, b| Range { first: a.first.max(b.first), last: a.last.min(b.last) });
        let range = if self.points.is_empty() { range } else { common.unwrap_or(range) };

        // A validation has no text of a client, so the fragment stands for itself.
        let query = self.exposure.map_or_else(|| query_text(&piece.sparql), |exposure| exposure.query.clone());
        FragmentRequest {
            at: self.at,
            range,
            fragment: piece,
            query,
            memory_bytes: self.memory_bytes,
            wanted: self.options.clone(),
        }
    }

    fn take(&self, _: &FragmentRequest, reply: FragmentRows) -> Result<Vec<FragmentRows>, CallError> {
        self.checked(reply)
    }
}
