//! Cuts a part out of segments: the rows of some subjects and objects, and some terms, as of an
//! earlier index.
//!
//! A cut is a merge that drops more. Rows keep their order, so nothing is sorted. A first pass over
//! the rows finds the ids and terms that the part needs, and a second one writes it.

use super::rows::Centres;
use super::{IdBits, Keep, KeptIds, Merged, Surroundings};
use crate::Order;
use crate::dictionary::DictionaryReader;
use crate::error::Result;
use crate::lifetimes::{Lifetimes, NEVER};
use crate::page::PageWriter;
use crate::segment::Segment;
use crate::table::{Table, split};
use crate::table_writer::TableWriter;
use crate::threads::Threads;
use beam_model::{LogIndex, TermId};
use std::io::Write;
use std::sync::Arc;

/// What is cut out.
pub struct Cut<'a> {
    /// The result has the facts as they were at this index.
    pub at: LogIndex,
    /// Versions that were deleted at or before this index are dropped.
    pub oldest: LogIndex,
    /// What the result has of a term.
    pub placement: &'a dyn Fn(&TermId) -> Placement,
}

/// What a cut has of a term.
#[derive(Clone, Copy, Debug)]
pub struct Placement {
    /// The cut has the facts with the term as their subject, in the orders of the subject space.
    pub is_subject: bool,
    /// The cut has the facts with the term as their object, in the order by object.
    pub is_object: bool,
    /// When the cut pins the term; none unless the cut stores the term for all facts that have it,
    /// also for those of other cuts.
    pub stored: Option<Pinning>,
}

/// When a cut pins a term that it stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pinning {
    /// The receiver has all facts with the term.
    Never,
    /// The term is pinned if it is a predicate or a graph. One that an input pins may be either,
    /// unless it is a literal.
    IfPredicateOrGraph,
    /// The term is pinned if it is in use.
    Always,
}

/// Writes one segment with a part of `inputs`. It may store terms that none of its rows has.
///
/// # Panics
/// As [`merge`](super::merge).
pub fn cut(
    inputs: &[Arc<Segment>],
    surroundings: &dyn Surroundings,
    cut: &Cut<'_>,
    threads: &Threads,
    out: &mut dyn Write,
) -> Result<()> {
    let ids_max = inputs.iter().map(|input| input.ids() as usize).sum();
    let mut placed = Placed::with_capacity(ids_max);
    let on_id = |id| placed.push((cut.placement)(&id));
    let mut merged =
        Merged::of(inputs, surroundings, threads, Lifetimes::outliving(cut.oldest), on_id)?;
    merged.as_of = cut.at.0;

    let uses = Uses::of(&merged, &placed)?;
    let (kept_ids, pins) = choose_terms(&mut merged, cut, uses)?;

    let mut pages = PageWriter::new(out);
    let mut index = merged.write_terms(&mut pages)?;
    for table in Table::all() {
        index.tables[table.number()] = match table {
            Table::Live(order) | Table::Past(order) => merged.write_table(
                &mut pages,
                table,
                Some(placed.centres(order)),
                Some(&kept_ids),
            )?,
            Table::Pins => {
                let rows = pins.iter().map(|pin| ([kept_ids.rank(*pin); 4], 0, NEVER));
                TableWriter::new(table, threads).write(&mut pages, rows)?
            }
        };
    }
    index.write(pages)
}

/// The merged ids whose rows the cut has.
struct Placed {
    subjects: IdBits,
    objects: IdBits,
    len: u32,
}

impl Placed {
    fn with_capacity(ids: usize) -> Placed {
        Placed { subjects: IdBits::with_capacity(ids), objects: IdBits::with_capacity(ids), len: 0 }
    }

    fn push(&mut self, placement: Placement) {
        if placement.is_subject {
            self.subjects.insert(self.len);
        }
        if placement.is_object {
            self.objects.insert(self.len);
        }
        self.len += 1;
    }

    /// The column that decides where a row of an order belongs, and the ids that the cut has there.
    fn centres(&self, order: Order) -> Centres<'_> {
        match order {
            Order::Spog => (0, &self.subjects),
            Order::Gspo => (1, &self.subjects),
            Order::Posg => (2, &self.subjects),
            Order::Opsg => (0, &self.objects),
        }
    }
}

/// How the inputs use their merged ids, in the versions that the cut covers.
struct Uses {
    in_cut_rows: IdBits,
    in_any_row: IdBits,
    as_predicate_or_graph: IdBits,
    pinned: IdBits,
}

impl Uses {
    fn of(merged: &Merged<'_>, placed: &Placed) -> Result<Uses> {
        let empty = || IdBits::with_capacity(merged.origins.len());
        let mut uses = Uses {
            in_cut_rows: empty(),
            in_any_row: empty(),
            as_predicate_or_graph: empty(),
            pinned: empty(),
        };

        // The other orders have the same facts as the order by subject.
        for order in [Order::Spog, Order::Opsg] {
            let (_, centres) = placed.centres(order);
            for mut cursor in [Table::Live(order), Table::Past(order)]
                .into_iter()
                .flat_map(|table| merged.cursors(table))
            {
                while let Some(row) = cursor.next()? {
                    uses.add_row(split(row.key), centres);
                }
            }
        }
        for mut cursor in merged.cursors(Table::Pins) {
            while let Some(row) = cursor.next()? {
                uses.pinned.insert(split(row.key)[0]);
            }
        }
        Ok(uses)
    }

    #[inline]
    fn add_row(&mut self, ids @ [centre, predicate, _, graph]: [u32; 4], centres: &IdBits) {
        ids.into_iter().for_each(|id| self.in_any_row.insert(id));
        self.as_predicate_or_graph.insert(predicate);
        self.as_predicate_or_graph.insert(graph);
        if centres.contains(centre) {
            ids.into_iter().for_each(|id| self.in_cut_rows.insert(id));
        }
    }
}

/// Drops the ids and terms that the cut does not need. Returns the other ids, and those among them
/// that it pins.
fn choose_terms(merged: &mut Merged<'_>, cut: &Cut<'_>, uses: Uses) -> Result<(KeptIds, Vec<u32>)> {
    let mut readers: Vec<DictionaryReader> =
        merged.inputs.iter().map(|_| Default::default()).collect();
    let mut kept = IdBits::with_capacity(merged.origins.len());
    let mut with_term = IdBits::with_capacity(merged.origins.len());
    let mut pins = Vec::new();

    for (id, (input, local, keep)) in (0..).zip(merged.sources()) {
        let (term, _) = readers[input].entry(&merged.inputs[input], local)?;
        let is_in_row = uses.in_cut_rows.contains(id);
        let has_text = !term.is_inline() && term != TermId::DEFAULT_GRAPH;
        let pinning = (cut.placement)(&term).stored.filter(|_| has_text);
        let is_used = uses.in_any_row.contains(id) || uses.pinned.contains(id);
        let is_stored = pinning.is_some()
            && (is_used || keep == Keep::Term && merged.surroundings.needs_term(&term)?);

        let may_be_predicate_or_graph = uses.as_predicate_or_graph.contains(id)
            || uses.pinned.contains(id) && !term.is_literal();
        let is_pinned = match pinning {
            Some(Pinning::Always) => is_stored,
            Some(Pinning::IfPredicateOrGraph) => may_be_predicate_or_graph,
            Some(Pinning::Never) | None => false,
        };

        if is_in_row || is_pinned || is_stored && keep == Keep::Term {
            kept.insert(id);
        }
        // A literal stays with its rows, so that filters on it run where they are.
        if is_stored || is_in_row && term.is_literal() {
            with_term.insert(id);
        }
        pins.extend(is_pinned.then_some(id));
    }

    for (id, origin) in (0..).zip(&mut merged.origins) {
        if !with_term.contains(id) {
            origin.keep = Keep::Id;
        }
    }
    Ok((merged.keep_only(kept), pins))
}
