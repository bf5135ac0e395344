//! The chunks that make up the history of an epoch.
//!
//! They are chosen from the newest entry backwards, each by the [`EntryHash`] that the one after it
//! names. So a chunk that a clone or an outbid writer has left is no part of any timeline.

use super::Catalog;
use crate::continuous::names::{BaseName, ChunkName, EntryHash};
use beam_wire::message::log::{EpochStart, shared_up_to};
use beam_wire::{LogIndex, Timestamp};
use std::cmp::Reverse;

/// The entries and bases of one epoch's history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// In order.
    pub runs: Vec<Run>,
}

/// Entries without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// In order; at least one.
    pub spans: Vec<Span>,
    /// The bases that these entries continue, the oldest first.
    pub bases: Vec<BaseName>,
}

/// Some entries of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The chunk.
    pub chunk: ChunkName,
    /// The size of the whole chunk in the bucket.
    pub bytes: u64,
    /// The first of them.
    pub first: LogIndex,
    /// The last of them.
    pub last: LogIndex,
}

impl Catalog {
    /// The history of the last of some epochs, as far as the bucket has it.
    pub fn timeline(&self, epochs: &[EpochStart]) -> Timeline {
        let heads = self.heads();
        let shared = |(chunk, bytes): (&ChunkName, &u64)| {
            let last = shared_up_to(epochs, chunk.epoch)?
                .min(heads[&chunk.epoch].version.index)
                .min(chunk.last);
            (chunk.first <= last).then_some(Span { last, ..Span::whole(*chunk, *bytes) })
        };
        let chosen = choose(self.chunks.iter().filter_map(shared).collect(), |index| {
            let is_there =
                |epoch, last| last == index && shared_up_to(epochs, epoch) >= Some(index);
            let head = heads
                .values()
                .filter(|head| is_there(head.version.epoch, head.version.index))
                .max();
            head.map_or(EntryHash::UNKNOWN, |head| head.mark)
        });

        let run = |spans: &[Span]| {
            let mut run = Run { spans: spans.to_vec(), bases: Vec::new() };
            let is_shared = |base: &BaseName| {
                shared_up_to(epochs, base.version.epoch) >= Some(base.version.index)
            };
            let is_continued = |base: &BaseName| {
                run.first() <= base.after.next() && base.version.index <= run.last()
            };
            run.bases = self
                .bases
                .iter()
                .copied()
                .filter(|base| is_shared(base) && is_continued(base))
                .collect();
            run
        };
        Timeline {
            runs: chosen.chunk_by(|span, next| span.last.next() == next.first).map(run).collect(),
        }
    }
}

/// Spans that do not overlap, in order. `mark_of_head` is the mark with which a run that ends at an
/// index must end.
fn choose(mut waiting: Vec<Span>, mark_of_head: impl Fn(LogIndex) -> EntryHash) -> Vec<Span> {
    waiting.sort_by_key(|span| span.last);
    let mut chosen = Vec::new();
    // The spans that have the entry `index`.
    let mut candidates: Vec<Span> = Vec::new();

    while let Some(mut index) = waiting.last().map(|span| span.last) {
        let mut wanted = mark_of_head(index);
        loop {
            candidates.extend(std::iter::from_fn(|| waiting.pop_if(|span| span.last >= index)));
            candidates.retain(|span| span.first <= index);
            let Some(best) = best_of(&candidates, index, wanted) else { break };
            chosen.push(best);
            let Some(before) = best.first.0.checked_sub(1) else { break };
            index = LogIndex(before);
            wanted = best.chunk.mark_before();
        }
        candidates.clear();
    }
    chosen.reverse();
    chosen
}

/// A chunk that ends with the wanted mark, or else one of the highest claim. Among those, a
/// combined chunk replaces its small ones.
fn best_of(candidates: &[Span], index: LogIndex, wanted: EntryHash) -> Option<Span> {
    let rank = |span: &Span| {
        let is_linked = wanted.is_known() && span.mark_after() == wanted;
        let trust = if is_linked { u64::MAX } else { span.chunk.claim() };
        (trust, Reverse(span.first), span.chunk.claim(), span.chunk.id)
    };
    let cut = candidates.iter().map(|span| Span { last: index, ..*span });
    let is_disputed =
        |span: &Span| candidates.iter().any(|other| are_of_clones(&span.chunk, &other.chunk));
    cut.filter(|span| !span.mark_after().contradicts(wanted) && !is_disputed(span)).max_by_key(rank)
}

/// Chunks of format 1 have no marks, but the same entries would have the same time.
fn are_of_clones(one: &ChunkName, other: &ChunkName) -> bool {
    let place = |chunk: &ChunkName| (chunk.epoch, chunk.first, chunk.last, chunk.link);
    one.link.is_none() && place(one) == place(other) && one.time != other.time
}

impl Timeline {
    /// The last entry.
    pub fn last(&self) -> Option<LogIndex> {
        self.runs.last().map(Run::last)
    }

    /// The newest run that has a base.
    pub fn restorable(&self) -> Option<&Run> {
        self.runs.iter().rfind(|run| !run.bases.is_empty())
    }

    /// The entries from an index to the end of their chunk.
    pub(crate) fn span_from(&self, index: LogIndex) -> Option<Span> {
        self.runs.iter().find_map(|run| run.span_from(index))
    }

    pub(crate) fn spans(&self) -> impl DoubleEndedIterator<Item = &Span> {
        self.runs.iter().flat_map(|run| &run.spans)
    }
}

impl Run {
    /// Returns the first entry of the run.
    pub fn first(&self) -> LogIndex {
        self.spans[0].first
    }

    /// Returns the last entry of the run.
    pub fn last(&self) -> LogIndex {
        self.spans[self.spans.len() - 1].last
    }

    /// The time of its last transaction.
    pub fn time(&self) -> Option<Timestamp> {
        self.spans.iter().rev().find_map(Span::latest)
    }

    pub(crate) fn span_from(&self, index: LogIndex) -> Option<Span> {
        let span = self.spans.get(self.spans.partition_point(|span| span.last < index))?;
        (span.first <= index).then_some(Span { first: index, ..*span })
    }
}

impl Span {
    /// All entries of a chunk of this size.
    pub(crate) fn whole(chunk: ChunkName, bytes: u64) -> Span {
        Span { chunk, bytes, first: chunk.first, last: chunk.last }
    }

    /// The mark of its last entry, if the chunk's name shows that.
    pub(in crate::continuous) fn mark_after(&self) -> EntryHash {
        if self.last == self.chunk.last { self.chunk.mark_after() } else { EntryHash::UNKNOWN }
    }

    /// Returns the newest time of the span, if the chunk's name shows that.
    pub(crate) fn latest(&self) -> Option<Timestamp> {
        self.chunk.time.filter(|_| self.last == self.chunk.last)
    }
}
