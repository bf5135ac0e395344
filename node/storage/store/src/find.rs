//! Finds the rows of many whole facts at once, for applying.
//!
//! One fact at a time, most of the work would be waiting for memory in the dictionary, and reading
//! the same page again. So the terms are searched column by column, many together, and the rows are
//! then found in one pass over the table.

use super::Result;
use super::snapshot::Snapshot;
use beam_segments::{Block, Holders, NEVER, Order, Segment, Table};
use beam_wire::{Fact, LogIndex, TermId};
use std::sync::Arc;

/// The local ids of a fact as an order arranges them, and the caller's number for that fact.
pub(super) type WantedRow = ([u32; 4], usize);

impl Snapshot {
    /// For each fact, the index at which it was inserted; none if it is not live.
    pub fn find_all(&self, order: Order, facts: &[&Fact]) -> Result<Vec<Option<LogIndex>>> {
        let ids = Vec::from_iter(facts.iter().flat_map(|fact| order.arrange(fact)));
        let numbered = Vec::from_iter(
            (0..facts.len() as u32).map(|fact| [0, 1, 2, 3].map(|term| 4 * fact + term)),
        );
        self.find_numbered(order, &ids, &numbered)
    }

    /// The same for facts whose terms are positions in `ids`, as the order arranges them.
    pub fn find_numbered(
        &self,
        order: Order,
        ids: &[TermId],
        facts: &[[u32; 4]],
    ) -> Result<Vec<Option<LogIndex>>> {
        let (mut found, mut deleted) = (vec![None; facts.len()], Vec::new());
        let terms_of = |fact: usize| facts[fact].map(|term| ids[term as usize]);
        let candidates = self.candidates_by_subject(order, ids, facts)?;
        for (layer, mut candidates) in self.state.layers.iter().zip(candidates) {
            candidates.retain(|number| found[*number].is_none());
            let rows = local_rows(layer.segment(), candidates, terms_of)?;
            if rows.is_empty() {
                continue;
            }
            let deletions = self.deletions(layer, order);
            read_rows(layer.segment(), order, rows, |block, matches| {
                deletions.read(block, &mut deleted)?;
                for (row, number) in matches
                    .iter()
                    .filter(|(row, _)| deleted.get(*row).is_none_or(|at| *at == NEVER))
                {
                    found[*number] = Some(LogIndex(block.inserted[*row]));
                }
                Ok(())
            })?;
        }
        Ok(found)
    }

    /// For each layer, the numbers of the facts whose subjects it may have. In a load, the filters
    /// rule out most subjects, while many objects are in all layers.
    fn candidates_by_subject(
        &self,
        order: Order,
        ids: &[TermId],
        facts: &[[u32; 4]],
    ) -> Result<Vec<Vec<usize>>> {
        let is_subject = order.permute([true, false, false, false]);
        let column = is_subject
            .iter()
            .position(|is_subject| *is_subject)
            .expect("each order has the subject");
        // For each id, its position among the distinct subjects.
        let (mut subjects, mut positions) = (Vec::new(), vec![None; ids.len()]);
        let mut position_of = |fact: &[u32; 4]| {
            *positions[fact[column] as usize].get_or_insert_with(|| {
                subjects.push(ids[fact[column] as usize]);
                subjects.len() as u32 - 1
            })
        };
        let positions = Vec::from_iter(facts.iter().map(&mut position_of));

        let holders = Holders::of(subjects.into_iter(), self.segments())?;
        let mut candidates = vec![Vec::new(); self.state.layers.len()];
        for (number, position) in positions.into_iter().enumerate() {
            holders[position as usize]
                .among(candidates.iter_mut())
                .for_each(|of_layer| of_layer.push(number));
        }
        Ok(candidates)
    }
}

/// Returns the rows of those numbered facts whose terms are all in the dictionary of a segment.
pub(super) fn local_rows(
    segment: &Segment,
    numbers: Vec<usize>,
    terms_of: impl Fn(usize) -> [TermId; 4],
) -> Result<Vec<WantedRow>> {
    let mut rows: Vec<WantedRow> = numbers.into_iter().map(|number| ([0; 4], number)).collect();
    for column in 0..4 {
        // Neighbours often have the same term. For each row, its position among the terms that are
        // searched.
        let (mut terms, mut positions) = (Vec::new(), Vec::with_capacity(rows.len()));
        for term in rows.iter().map(|(_, number)| terms_of(*number)[column]) {
            if terms.last() != Some(&term) {
                terms.push(term);
            }
            positions.push(terms.len() - 1);
        }
        let (locals, mut positions) = (segment.search_all(&terms)?, positions.into_iter());
        rows.retain_mut(|(row, _)| {
            positions.next().and_then(|i| locals[i]).map(|local| row[column] = local).is_some()
        });
    }
    Ok(rows)
}

/// Looks for rows in a live table. Calls `each` with every block that has some: their positions in
/// it, and their numbers.
pub(super) fn read_rows(
    segment: &Arc<Segment>,
    order: Order,
    mut rows: Vec<WantedRow>,
    mut each: impl FnMut(&Block, &[(usize, usize)]) -> Result<()>,
) -> Result<()> {
    rows.sort_unstable();
    let table = Table::Live(order);
    let (mut blocks, mut matches) = (segment.blocks(table, &[]), Vec::new());
    let pages: Vec<u64> =
        rows.iter().map(|(row, _)| segment.position_before(table, *row)).collect();
    let mut later_pages = &rows[..];
    for same_page in pages.chunk_by(|a, b| a == b) {
        let mut rest = later_pages.split_off(..same_page.len()).expect("each row has a page");
        // The longer the prefix, the less of the page is decoded.
        let (first, last) = (rest[0].0, rest[rest.len() - 1].0);
        blocks.seek(&first[..first.iter().zip(last).take_while(|(a, b)| **a == *b).count()]);
        while let Some((next, _)) = rest.first() {
            blocks.skip_to(*next);
            let Some(block) = blocks.read()? else { break };
            let last = block.row(block.len() - 1);
            let (within, later) = rest.split_at(rest.partition_point(|(row, _)| *row <= last));
            rest = later;
            matches.clear();
            matches.extend(
                within.iter().filter_map(|(row, number)| Some((block.position_of(*row)?, *number))),
            );
            if !matches.is_empty() {
                each(block, &matches)?;
            }
        }
    }
    Ok(())
}
