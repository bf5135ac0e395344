//! Reads the terms of a batch.

use super::{Context, Cx};
use crate::rows::batch::{Batch, KEY, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::slot::Slot;
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use beam_wire::env::Size;
use oxrdf::Term;
use std::ops::Range;

/// Reading so many bytes of terms counts as the work of one row.
const BYTES_PER_ROW: usize = 128;

/// A slice whose terms do not fit is divided by this.
const SLICE_FACTOR: usize = 8;

/// Goes through a batch in slices whose terms fit into memory.
pub struct Slices<'a> {
    batch: &'a Batch,
    vars: Bits,
    /// Variables whose IRIs and blank nodes are not needed.
    values: Bits,
    next: usize,
    rows: usize,
}

impl<'a> Slices<'a> {
    pub fn new(batch: &'a Batch, vars: Bits) -> Slices<'a> {
        Slices { batch, vars, values: Bits::default(), next: 0, rows: batch.len }
    }

    /// Also the literals and triple terms of these variables.
    pub fn and_values(self, vars: &Bits) -> Slices<'a> {
        Slices { values: vars - &self.vars, ..self }
    }

    /// The ids of a variable in the rows of the next slice, and perhaps in some more.
    pub fn coming(&self, cx: &Context<'_>, var: Var) -> &'a [Id] {
        self.batch.get(var).map_or(&[], |column| &column[self.coming_rows(cx)])
    }

    fn coming_rows(&self, cx: &Context<'_>) -> Range<usize> {
        self.next..self.batch.len.min(self.next + self.rows.min(cx.full_rows()))
    }

    /// Lets the next slice have more rows, if long terms have shortened the slices.
    pub fn widen(&mut self) {
        self.rows = self.batch.len.min(self.rows * SLICE_FACTOR);
    }

    pub async fn next(&mut self, cx: &Context<'_>) -> Result<Option<(Range<usize>, EncodedTerms)>> {
        self.next_wanted(cx, |_, _| true).await
    }

    /// The next slice, with only those terms that are wanted for one of their variables.
    pub async fn next_wanted(
        &mut self,
        cx: &Context<'_>,
        is_wanted: impl Fn(Var, Id) -> bool,
    ) -> Result<Option<(Range<usize>, EncodedTerms)>> {
        while self.next < self.batch.len {
            let rows = self.coming_rows(cx);
            let bytes_max = if rows.len() == 1 {
                cx.resources.memory.max.min(1 << 30)
            } else {
                cx.sizes().get(Size::QueryTermBytes)
            };
            let terms = load(cx, self.ids(cx, rows.clone(), &is_wanted)?, bytes_max).await?;
            cx.work(8 * rows.len() + terms.bytes.len() / BYTES_PER_ROW).await;
            if !terms.is_full() {
                self.next = rows.end;
                return Ok(Some((rows, terms)));
            }
            if rows.len() == 1 {
                return Err(cx.resources.memory.exceeded("the terms of one row"));
            }
            cx.sizes().note_reached(Size::QueryTermBytes);
            self.rows = rows.len().div_ceil(SLICE_FACTOR);
        }
        Ok(None)
    }

    fn ids(
        &self,
        cx: &Context<'_>,
        rows: Range<usize>,
        is_wanted: impl Fn(Var, Id) -> bool,
    ) -> Result<Vec<Id>> {
        let mut ids = Vec::new();
        for var in self.vars.iter().chain(self.values.iter()) {
            let Some(column) = self.batch.get(var) else { continue };
            let bound = column[rows.clone()]
                .iter()
                .copied()
                .filter(|id| *id != UNBOUND && is_wanted(var, *id));
            if self.vars.contains(var) {
                ids.extend(bound);
            } else {
                let bound = Vec::from_iter(bound);
                let terms = cx.ids.term_ids(&bound)?;
                ids.extend(
                    bound
                        .into_iter()
                        .zip(terms)
                        .filter(|(_, term)| !term.is_iri() && !term.is_blank())
                        .map(|(id, _)| id),
                );
            }
        }
        ids.sort_unstable();
        ids.dedup();
        Ok(ids)
    }
}

async fn load(cx: &Context<'_>, mut ids: Vec<Id>, bytes_max: usize) -> Result<EncodedTerms> {
    debug_assert!(ids.is_sorted(), "views read terms in the order of their ids");
    let mut terms = EncodedTerms::within(bytes_max);
    let mut wanted = Vec::new();
    terms.spans.reserve(ids.len());
    terms.bytes.reserve(128 * ids.len());
    let count = ids.len();
    if let Some(dictionary) = cx.data.dictionary() {
        dictionary.stored_terms(&ids, &mut terms)?;
        if terms.spans.len() == count || terms.is_full() {
            return Ok(terms);
        }
        ids.retain(|id| !terms.spans.contains_key(id));
    }

    let term_ids = cx.ids.term_ids(&ids)?;
    for (id, term) in ids.into_iter().zip(term_ids) {
        let start = terms.bytes.len() as u32;
        if term.is_inline() && term.encode_inline(&mut terms.bytes) {
            terms.spans.insert(id, start..terms.bytes.len() as u32);
        } else {
            wanted.push((id, term));
        }
    }
    cx.ids.read_kept(&mut wanted, &mut terms)?;
    if !wanted.is_empty() && !terms.is_full() {
        cx.data.terms(wanted, &mut terms).await?;
    }
    let is_missing = terms.spans.len() < count && !terms.is_full() && !cx.setup.site.lacks_terms();
    if is_missing { Err(QueryError::term_missing()) } else { Ok(terms) }
}

/// The terms of some slots in a single row, which binds them.
pub async fn terms_of(cx: Cx<'_>, slots: &[Slot], row: &Batch) -> Result<Vec<Term>> {
    terms_with(cx, slots.iter().flat_map(|slot| slot.column(row)).collect()).await
}

/// The terms with some ids.
pub async fn terms_with(cx: Cx<'_>, ids: Vec<crate::rows::ids::Id>) -> Result<Vec<Term>> {
    let ids = Batch::of(ids.len()).with(KEY, ids);
    let (mut held, mut bytes) = (cx.resources.memory.hold("its terms"), 0);
    let mut slices = Slices::new(&ids, ids.vars());
    let mut all = Vec::new();
    while let Some((rows, terms)) = slices.next(cx).await? {
        for row in rows {
            let term = terms.term(ids.cell(KEY, row))?;
            bytes += size_of::<Term>() + beam_functions::term_bytes(term.as_ref());
            held.resize(bytes)?;
            all.push(term);
        }
    }
    Ok(all)
}
