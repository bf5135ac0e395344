//! The facts of the literals in a part, at a version and in some graphs.
//!
//! Their counts take a scan of the part's rows, so they are cached by the last change of the layer.
//! Inserts go to other layers, and change nothing here. After deletes, only the pages with new
//! tombstones are read.

use super::{TABLES, TextPart};
use crate::versions::facts_at;
use crate::{Deletions, Result};
use beam_segments::{Block, Lifetimes, NEVER, Order, Table};
use beam_text::{FactCounts, InvertedIndex};
use beam_wire::graphs::Graphs;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Fact, LogIndex, Range};
use std::sync::Arc;

/// Reading so many pages takes about a millisecond.
const PAUSE_PAGES: usize = 128;

/// The facts that a search reads.
pub struct Readable {
    /// The version.
    pub at: LogIndex,
    /// The graphs of the facts.
    pub graphs: Graphs,
    /// The points of their objects; none for all.
    pub range: Option<Range>,
}

/// The counts as of an index.
#[derive(Clone)]
struct Counted {
    at: u64,
    counts: Arc<FactCounts>,
}

impl TextPart<'_> {
    /// How many readable facts each literal has.
    pub async fn counts(
        &self,
        inverted: &InvertedIndex,
        readable: &Readable,
    ) -> Result<Arc<FactCounts>> {
        let segment = self.layer.segment();
        let deletions = self.snapshot.deletions(self.layer, Order::Opsg);
        let [live, past] = TABLES.map(|table| segment.lifetimes(table));
        let written = live.inserted[1].max(past.deleted[1]);
        let at = readable.at.0.min(written.max(deletions.last()));
        // Counts from before the layer was written cannot be carried forward, and would displace
        // those that can.
        let key = self.cache_key(&(readable.graphs.ids(), readable.range, at.min(written)));
        let known = segment.derived::<Counted>(key);
        if let Some(same) = known.as_ref().filter(|known| known.at == at) {
            return Ok(same.counts.clone());
        }
        let span = |known: &Counted| [known.at.min(at) + 1, known.at.max(at)];
        let mut rows = Rows {
            part: self,
            readable,
            deletions: &deletions,
            inverted,
            counts: FactCounts::new(inverted),
        };
        // This snapshot lacks the tombstones of later entries.
        let applied = self.snapshot.progress().applied.0;
        match known.filter(|known| known.at <= applied && !deletions.has_clears_in(span(known))) {
            Some(known) => {
                rows.counts = FactCounts::clone(&known.counts);
                rows.add(
                    TABLES[0],
                    Lifetimes { deleted: span(&known), ..Lifetimes::ALL },
                    if known.at < at { -1 } else { 1 },
                )
                .await?;
            }
            None => {
                for table in TABLES {
                    rows.add(table, facts_at(LogIndex(at)), 1).await?;
                }
            }
        }
        let counts = Arc::new(rows.counts);
        segment.keep_derived(key, Arc::new(Counted { at, counts: counts.clone() }), counts.bytes());
        Ok(counts)
    }

    /// The first readable facts of a literal, by subject and graph.
    pub fn facts(
        &self,
        key: u32,
        readable: &Readable,
        limit: usize,
        is_merged: bool,
    ) -> Result<Vec<Fact>> {
        let (segment, visible) = (self.layer.segment(), facts_at(readable.at));
        let deletions = self.snapshot.deletions(self.layer, Order::Opsg);
        let mut rows = Vec::new();
        for table in TABLES.into_iter().filter(|table| segment.lifetimes(*table).overlap(&visible))
        {
            let mut blocks = segment.blocks(table, &[]);
            blocks.seek_cached(&[key, self.predicate])?;
            let enough = rows.len().saturating_add(limit);
            while rows.len() < enough
                && let Some(block) = blocks.read()?
            {
                for row in self.readable_rows(block, &deletions, visible, readable)? {
                    let is_same =
                        is_merged && rows.last().is_some_and(|last: &[u32; 4]| last[2] == row[2]);
                    rows.extend((!is_same).then_some(row));
                }
            }
        }
        rows.sort_unstable();
        rows.dedup_by(|a, b| is_merged && a[2] == b[2]);
        rows.into_iter()
            .take(limit)
            .map(|row| Ok(Order::Opsg.restore(segment.terms_of_row(row)?)))
            .collect()
    }

    fn readable_rows(
        &self,
        block: &Block,
        deletions: &Deletions,
        wanted: Lifetimes,
        readable: &Readable,
    ) -> Result<Vec<[u32; 4]>> {
        let segment = self.layer.segment();
        let mut deleted = block.deleted.clone();
        if deleted.is_empty() {
            deletions.read(block, &mut deleted)?;
        }
        if is_planted(Bug::SearchFindsDeleted) {
            deleted.clone_from(&block.deleted);
        }
        let mut rows = Vec::new();
        for i in 0..block.len() {
            let row @ [object, predicate, _, graph] = block.row(i);
            let is_in_range =
                |range: Range| segment.term_id(object).map(|term| range.contains(term.point()));
            if predicate == self.predicate
                && wanted.contain(block.inserted[i], deleted.get(i).copied().unwrap_or(NEVER))
                && readable.graphs.contains(&segment.term_id(graph)?)
                && readable.range.map_or(Ok(true), is_in_range)?
            {
                rows.push(row);
            }
        }
        Ok(rows)
    }
}

/// Counts the rows of a part.
struct Rows<'a> {
    part: &'a TextPart<'a>,
    readable: &'a Readable,
    deletions: &'a Deletions,
    inverted: &'a InvertedIndex,
    counts: FactCounts,
}

impl Rows<'_> {
    /// If no live row is `wanted`, the wanted ones must have tombstones.
    async fn add(&mut self, table: Table, wanted: Lifetimes, each: i32) -> Result<()> {
        let Some((first, last)) = self.inverted.keys().first().zip(self.inverted.keys().last())
        else {
            return Ok(());
        };
        let mut blocks = self.part.layer.segment().blocks(table, &[]);
        blocks.skip_to([*first, 0, 0, 0]);
        for page in 1.. {
            if wanted.deleted[1] != NEVER {
                let Some(position) =
                    self.deletions.next_tombstone(blocks.position(), wanted.deleted)?
                else {
                    break;
                };
                blocks.skip_to_position(position);
            }
            let Some(block) = blocks.read()?.filter(|block| block.row(0)[0] <= *last) else {
                break;
            };
            for same in self
                .part
                .readable_rows(block, self.deletions, wanted, self.readable)?
                .chunk_by(|a, b| a[0] == b[0])
            {
                self.counts.add(self.inverted, same[0][0], each * same.len() as i32);
            }
            if page % PAUSE_PAGES == 0 {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }
}
