//! Asks views for the pieces of a query.

use super::Lookups;
use super::traversals::{Neighbours, traverses};
use crate::exposure::Exposure;
use crate::{Question, Topic, ranges_of};
use beam_engine::{Centres, Clears, Fragment, Fragments, QueryError, Schemas, Spool, Spooled};
use beam_quarantine::query_text;
use beam_remote::view::{Asking, View, Views};
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::{AdjacencyLists, Estimate, Piece, PieceRows, Traffic, Traversal};
use beam_wire::message::request::{FragmentReply, FragmentRequest, TraverseOptions};
use beam_wire::message::search::{Search, SearchReply};
use beam_wire::message::spatial::{WindowReply, WindowSearch};
use beam_wire::message::view::{LastWrite, ViewLastWrite};
use beam_wire::{CallError, Code, Point, Range, Space, TermId, Version};
use futures::future::BoxFuture;
use quick_cache::sync::Cache;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The hashes of pieces with filters that views have run without harm. Others go to two views at a
/// time.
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
        fragment: &'a Fragment,
        spool: &'a Spool,
        replies_max: usize,
    ) -> BoxFuture<'a, Result<Option<Vec<Spooled>>, CallError>> {
        Box::pin(async move {
            let Fragment { piece, centres, .. } = fragment;
            let points = points_of(piece, *centres);
            let served = self.subject_ranges();
            let keys_of_view = points.len().div_ceil(served.len().max(1));
            let is_spread = piece.given.len() == 1
                && matches!(centres, Centres::Given(_))
                && self.fanout.sizes().is_exceeded(Size::SpreadKeys, keys_of_view);
            let wanted = if points.is_empty() || is_spread {
                vec![Range::ALL]
            } else {
                ranges_of(points.iter().copied())
            };

            let has_expression = piece.sparql.contains("FILTER") || piece.sparql.contains(" AS ");
            let filtered = has_expression.then(|| self.hash_of_piece(piece.sparql.as_bytes()));
            let spool_error = OnceLock::new();
            let rows = Rows {
                source: self,
                fragment,
                spool,
                spool_error,
                points,
                wanted,
                served,
                replies_max,
                filtered,
            };
            let answer = self.fanout.ask(&rows, self.deadline, &self.tally).await;
            let answer =
                answer.map_err(|error| rows.spool_error.get().cloned().unwrap_or(error))?;
            rows.has_done_no_harm();
            self.exposure.inspect(|exposure| exposure.answered());
            Ok(answer.complete.then_some(answer.found))
        })
    }

    fn centred_partitions(&self) -> usize {
        if self.can_traverse() { self.partitions() } else { 1 }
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

    fn samples(
        &self,
        predicates: Vec<TermId>,
    ) -> BoxFuture<'_, Result<Vec<Arc<[TermId]>>, CallError>> {
        Box::pin(self.ask_for_samples(predicates))
    }

    fn languages(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<Option<TermId>>, CallError>> {
        Box::pin(self.ask_for_languages(ids))
    }

    fn search<'a>(
        &'a self,
        search: &'a Search,
    ) -> BoxFuture<'a, Result<Vec<SearchReply>, CallError>> {
        Box::pin(self.ask_for_hits(search))
    }

    fn search_windows<'a>(
        &'a self,
        search: &'a WindowSearch,
    ) -> BoxFuture<'a, Result<Vec<WindowReply>, CallError>> {
        Box::pin(self.ask_for_windows(search))
    }

    fn schemas(&self) -> (&Schemas, Version) {
        (&self.estimates.schemas, self.at)
    }

    fn last_write(
        &self,
        request: ViewLastWrite,
        clears: Clears,
    ) -> BoxFuture<'_, Result<LastWrite, CallError>> {
        Box::pin(self.ask_for_last_write(request, clears))
    }

    fn take_traffic(&self) -> Vec<Traffic> {
        self.tally.take_traffic()
    }
}

impl Lookups<'_> {
    /// The key in [`HarmlessPieces`]. A piece that is harmless in one database need not be so with
    /// the data of another.
    pub(super) fn hash_of_piece(&self, piece: &[u8]) -> u64 {
        xxh3_64_with_seed(piece, self.fanout.database().0)
    }

    /// The ranges of all views.
    fn subject_ranges(&self) -> Vec<Range> {
        let table = self.fanout.views().table();
        let served = table.iter().flat_map(|view| &view.status.serves);
        served.filter(|served| served.space == Space::Subject).map(|served| served.range).collect()
    }

    /// About how many views a question about all subjects goes to.
    pub(super) fn partitions(&self) -> usize {
        BTreeSet::from_iter(self.subject_ranges().into_iter().map(|range| range.first)).len().max(1)
    }
}

/// The point of each key's centre; none if that is not given.
fn points_of(piece: &Piece, centres: Centres) -> Vec<Point> {
    match centres {
        Centres::All => Vec::new(),
        Centres::One(centre) => vec![centre.point(); piece.numbers.len()],
        Centres::Given(column) => {
            let ids = piece.keys.as_chunks().0.iter().skip(column).step_by(piece.given.len());
            ids.map(|id| TermId(*id).point()).collect()
        }
    }
}

struct Rows<'a> {
    source: &'a Lookups<'a>,
    fragment: &'a Fragment,
    spool: &'a Spool,
    /// Why this node could not keep a reply.
    spool_error: OnceLock<CallError>,
    /// See [`points_of`].
    points: Vec<Point>,
    replies_max: usize,
    wanted: Vec<Range>,
    /// The ranges of all views.
    served: Vec<Range>,
    /// The hash of the piece, unless it consists of patterns alone, which are as harmless as
    /// look-ups.
    filtered: Option<u64>,
}

impl Rows<'_> {
    fn check(&self, PieceRows { ids, keys, columns, counts }: &PieceRows) -> Result<(), CallError> {
        let is_cell = |position: &u32| {
            (*position as usize) < ids.len() / size_of::<TermId>() || *position == u32::MAX
        };
        let is_valid = columns.len() >= self.fragment.piece.returned.len()
            && columns
                .iter()
                .all(|column| column.len() == keys.len() && column.iter().all(is_cell))
            && keys.iter().all(|key| (*key as usize) < self.fragment.piece.numbers.len())
            && counts.len() == if self.fragment.piece.counted { keys.len() } else { 0 };
        if !is_valid {
            return Err(CallError::elsewhere(
                Code::Internal,
                "the view sent rows that do not fit the piece",
            ));
        }
        self.has_done_no_harm();
        Ok(())
    }

    /// The piece with the keys whose centres are in some ranges.
    fn piece_for(&self, ranges: &[Range]) -> Piece {
        let mut piece = self.fragment.piece.clone();
        if !self.points.is_empty() {
            let width = size_of::<TermId>() * piece.given.len();
            let mut keys = Vec::with_capacity(piece.keys.len());
            piece.numbers.retain(|row| {
                ranges.iter().any(|range| range.contains(self.points[*row as usize]))
            });
            piece.numbers.iter().for_each(|row| {
                keys.extend_from_slice(&piece.keys[*row as usize * width..][..width])
            });
            piece.keys = keys.into();
        }
        piece
    }

    fn request_with(&self, range: Range, piece: Piece) -> FragmentRequest {
        // A validation has no text of a client, so the fragment stands for itself.
        let query = self
            .source
            .exposure
            .map_or_else(|| query_text(&piece.sparql), |exposure| exposure.query.clone());
        FragmentRequest {
            at: self.source.at,
            range,
            fragment: piece,
            query,
            memory_bytes: self.source.memory_bytes_max as u64,
            wanted: self.fragment.wanted.clone(),
            options: self.fragment.options.clone(),
        }
    }

    fn has_done_no_harm(&self) {
        if let Some(hash) = self.filtered.filter(|_| !self.is_harmless()) {
            self.source.harmless.0.insert(hash, ());
        }
    }
}

impl Question for Rows<'_> {
    type Call = FragmentRequest;
    type Found = Spooled;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Query,
            at: self.source.at,
            space: Some(Space::Subject),
            wanted: &self.wanted,
        }
    }

    fn exposure(&self) -> Option<&Exposure> {
        self.source.exposure
    }

    fn accepts(&self, view: &View) -> bool {
        self.fragment.options.reads_only_subjects() || traverses(view)
    }

    fn is_harmless(&self) -> bool {
        self.filtered.is_none_or(|hash| self.source.harmless.0.get(&hash).is_some())
    }

    fn limit(&self) -> usize {
        // Each view may send one reply that is not full.
        self.replies_max.saturating_add(self.served.len())
    }

    fn joins_ranges(&self) -> bool {
        true
    }

    fn joined_request(&self, ranges: &[Range]) -> FragmentRequest {
        let mut request = self.request_with(ranges[0], self.piece_for(ranges));
        request.options.ranges = ranges.to_vec();
        request
    }

    fn request(&self, range: Range) -> FragmentRequest {
        let piece = self.piece_for(&[range]);
        // Keys select their subjects by themselves, and a view that is asked for all that it holds
        // need not test any point.
        let around = self
            .served
            .iter()
            .copied()
            .filter(|served| served.first <= range.first && range.last <= served.last);
        let common =
            around.reduce(|a, b| Range { first: a.first.max(b.first), last: a.last.min(b.last) });
        let range = if self.points.is_empty() { range } else { common.unwrap_or(range) };
        self.request_with(range, piece)
    }

    fn take(&self, _: &FragmentRequest, reply: FragmentReply) -> Result<Vec<Spooled>, CallError> {
        match &reply {
            FragmentReply::Rows(heartbeat) if heartbeat.rows.keys.is_empty() => {
                return Ok(Vec::new());
            }
            FragmentReply::Rows(chunk) => self.check(&chunk.rows)?,
            FragmentReply::Terms(_) | FragmentReply::LeftOut(_) | FragmentReply::LacksTerm => {}
        }
        // A final error blames no view, and asks no other. The caller gets the real one, which it
        // may be able to retry.
        let give_up = |error: QueryError| {
            let error = self.spool_error.get_or_init(|| error.into());
            CallError::never(Code::QueryTooLarge, error.message.clone())
        };
        Ok(vec![self.spool.keep(reply).map_err(give_up)?])
    }
}
