//! Reads parts of the order by predicate and object, in which inline numbers and times ascend by
//! value.

use beam_engine::{Id, IdRange, IdRanges, digest};
use beam_segments::{Order, Segment, Table};
use beam_store::{Snapshot, StorageError, facts_at};
use beam_wire::{LogIndex, TermId};
use std::ops::Range;

type Result<T> = std::result::Result<T, StorageError>;

/// The objects in the sample of a predicate.
const SAMPLED_OBJECTS: u64 = 256;

/// The objects that a scan wants. It is a skip scan: from an unwanted object it jumps to the next
/// range, or to the next predicate.
pub struct WantedObjects {
    /// The local ids of the objects in one segment. None of the ranges is empty.
    locals: Vec<Range<Id>>,
}

impl WantedObjects {
    pub fn new(terms: &IdRanges, segment: &Segment) -> Result<WantedObjects> {
        let mut locals =
            terms.iter().map(|range| local_ids(segment, range)).collect::<Result<Vec<_>>>()?;
        locals.retain(|range| !range.is_empty());
        Ok(WantedObjects { locals })
    }

    /// Whether all local ids from one to another are wanted.
    pub fn covers(&self, first: Id, last: Id) -> bool {
        self.range_from(first).is_some_and(|range| range.start <= first && last < range.end)
    }

    /// No wanted row is between this one and the returned one.
    pub fn next_row(&self, [predicate, object, ..]: [Id; 4]) -> [Id; 4] {
        match (self.range_from(object), self.locals.first()) {
            (Some(range), _) => [predicate, range.start, 0, 0],
            (None, Some(first)) => [predicate + 1, first.start, 0, 0],
            (None, None) => [Id::MAX; 4],
        }
    }

    fn range_from(&self, object: Id) -> Option<&Range<Id>> {
        self.locals.get(self.locals.partition_point(|range| range.end <= object))
    }
}

/// The local ids of a range of terms.
pub fn local_ids(segment: &Segment, IdRange { first, last }: IdRange) -> Result<Range<Id>> {
    let (Ok(start) | Err(start)) = segment.search(&first)?;
    Ok(start..segment.search(&last)?.map_or_else(|next| next, |found| found + 1))
}

/// See [`Data::outermost_objects`](beam_engine::Data::outermost_objects).
pub fn outermost(
    snapshot: &Snapshot,
    at: LogIndex,
    predicate: TermId,
    range: IdRange,
    descends: bool,
    facts: usize,
) -> Result<Vec<TermId>> {
    let mut objects = Vec::new();
    for segment in snapshot.segments() {
        let Some(predicate) = segment.local_id(&predicate)? else { continue };
        let wanted = local_ids(segment, range)?;
        for table in [Table::Live(Order::Posg), Table::Past(Order::Posg)] {
            if wanted.is_empty() || !segment.lifetimes(table).overlap(&facts_at(at)) {
                continue;
            }
            let mut blocks = segment.blocks(table, &[predicate]);
            blocks.skip_to([predicate, wanted.start, 0, 0]);
            if descends {
                let end = segment.position_before(table, [predicate, wanted.end, 0, 0]);
                blocks.skip_to_position(end.saturating_sub(facts as u64));
            }
            let mut found = Vec::new();
            while (descends || found.len() < facts)
                && let Some(block) = blocks.read()?.filter(|block| block.row(0)[1] < wanted.end)
            {
                found.extend(
                    block.ids[1].iter().map(|id| *id as Id).filter(|id| wanted.contains(id)),
                );
            }
            objects.extend(segment.term_ids(&end_of(found, descends, facts))?);
        }
    }
    objects.sort();
    let mut objects = end_of(objects, descends, facts);
    objects.dedup();
    Ok(objects)
}

/// The first or the last items of a list, from that end on.
fn end_of<T>(mut ascending: Vec<T>, descends: bool, count: usize) -> Vec<T> {
    if descends {
        ascending.reverse();
    }
    ascending.truncate(count);
    ascending
}

/// The objects of evenly spaced facts of a predicate, in canonical form.
pub fn sample(snapshot: &Snapshot, predicate: TermId) -> Result<Vec<TermId>> {
    let distance = snapshot.rows_with(Order::Posg, &[predicate])?.div_ceil(SAMPLED_OBJECTS);
    let mut objects = Vec::new();
    for segment in snapshot.segments() {
        let Some(predicate) = segment.local_id(&predicate)? else { continue };
        let mut blocks = segment.blocks(Table::Live(Order::Posg), &[predicate]);
        let mut position = None;
        while let Some(block) = blocks.read()? {
            let next = position.get_or_insert(block.first + distance / 2);
            while let Some(object) = block.ids[1].get((*next - block.first) as usize) {
                let term = segment.term_id(*object as Id)?;
                let text =
                    if term.is_hashed_value() { segment.term_at(*object as Id)? } else { None };
                objects.push(text.and_then(|text| digest(&text)).unwrap_or(term));
                *next += distance;
            }
            blocks.skip_to_position(*next);
        }
    }
    Ok(objects)
}
