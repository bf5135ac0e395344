//! Runs the [interpreter](super::row) for the rows that formulas leave, once for each distinct
//! input.

use super::row::Row;
use super::{Evaluation, Expression, LACKING, Parsed};
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Context;
use crate::context::join_cache::Memo;
use crate::context::slices::Slices;
use crate::limits::lock;
use crate::limits::meter::Meter;
use crate::rows::batch::Batch;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::{Inserted, KeySet};
use crate::rows::values::Scalar;
use beam_functions::Cell;
use beam_rdf::convert::from_oxrdf;
use beam_wire::{TermId, codec};

/// The work of keeping a computed term, for each of its bytes: it is copied, hashed and encoded.
const KEPT_BYTE_STEPS: usize = 2;

/// What is wanted of the value of an expression. One expression is always converted alike.
#[derive(Clone, Copy)]
pub enum Conversion {
    /// Any id if its effective boolean value is true, and otherwise unbound.
    Truth,
    /// The id of its term.
    Term,
}

/// The converted values of some rows.
#[derive(Default)]
struct Results {
    ids: Vec<Id>,
    /// The rows whose terms are in their term ids, which are numbered together in the end.
    inline: Vec<(usize, TermId)>,
}

impl Expression {
    /// For some rows: the converted value, or unbound where it fails, or [`LACKING`].
    pub(super) async fn interpret(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        rows: &[u32],
        conversion: Conversion,
    ) -> Result<Vec<Id>> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let vars = &self.uses.vars;
        let batch = batch.gather_only(rows, vars);
        if self.uses.volatile || is_scan_of_distinct_terms(cx, &batch) {
            return self.interpret_each(cx, &batch, conversion).await;
        }

        let kept = lock(&cx.state.kept.memos).get_mut(&self.number).and_then(Vec::pop);
        let mut memo = kept.unwrap_or_else(|| Memo {
            inputs: KeySet::new(vars),
            results: Vec::new(),
            held: cx.resources.shortcuts.hold("the results of its functions"),
        });
        let Inserted { numbers, firsts } = memo.inputs.insert(&batch);
        memo.results.extend(self.interpret_each(cx, &batch.gather(&firsts), conversion).await?);
        let results = numbers.iter().map(|number| memo.results[*number as usize]).collect();

        let bytes = size_of::<Memo>() + memo.inputs.bytes() + size_of_val(&*memo.results);
        if vars.iter().count() == 1
            && cx.optimizes(Optimization::Memo)
            && cx.resources.shortcuts.can_spare(2 * bytes)
        {
            memo.held.resize(bytes)?;
            lock(&cx.state.kept.memos).entry(self.number).or_default().push(memo);
        }
        Ok(results)
    }

    async fn interpret_each(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        conversion: Conversion,
    ) -> Result<Vec<Id>> {
        let mut parsed = Parsed::default();
        let mut slices = Slices::new(batch, self.uses.terms.clone()).and_values(&self.uses.values);
        let mut results = Results::default();
        let mut meter = cx.meter("the terms that its functions compute");
        while let Some((rows, terms)) =
            parsed.next_slice(cx, &mut slices, &self.uses.geometries).await?
        {
            while results.ids.len() < rows.end {
                // After a move to another thread, this goes on with the row that was too long.
                let some_rows = |meter: &Meter<'_>| {
                    let on = Evaluation { cx, meter };
                    while results.ids.len() < rows.end && !meter.is_pause_due() {
                        let id = match Row::new(on, batch, results.ids.len(), &terms, &parsed)
                            .value(&self.code)?
                        {
                            (_, true) => LACKING,
                            (Some(cell), false) => results.convert(on, cell, conversion)?,
                            (None, false) => UNBOUND,
                        };
                        results.ids.push(id);
                        meter.set_reserved(0);
                    }
                    Ok(())
                };
                meter.run(some_rows).await?;
                cx.work_steps(meter.take_steps()).await;
            }
        }
        results.numbered(cx)
    }
}

/// Whether the rows look like a part of a scan of objects that all differ. A memo would never be of
/// use then.
fn is_scan_of_distinct_terms(cx: &Context<'_>, batch: &Batch) -> bool {
    let [(_, ids)] = &batch.columns[..] else { return false };
    ids.len() as f64 > cx.few_rows() && ids.is_sorted_by(|a, b| a < b)
}

impl Results {
    /// The id for the next row.
    #[inline]
    fn convert(
        &mut self,
        on: Evaluation<'_>,
        cell: Cell<'_>,
        conversion: Conversion,
    ) -> Result<Id> {
        if let Conversion::Truth = conversion {
            return match cell.condition() {
                Ok(truth) => Ok(if truth { 0 } else { UNBOUND }),
                Err(error) => on.meter.failure(error).map_or(Ok(UNBOUND), Err),
            };
        }
        if let Cell::Integer(number) = cell
            && let Some(term) = Scalar::integer(number).id()
        {
            return Ok(self.postpone(term));
        }

        on.meter.spend(KEPT_BYTE_STEPS * cell.steps())?;
        // A triple term that nests too deep is unbound.
        let Ok(term) = from_oxrdf(cell.into_term()) else { return Ok(UNBOUND) };
        match TermId::of(&term) {
            id if id.is_inline() => Ok(self.postpone(id)),
            _ if on.cx.setup.site.lacks_terms() => Ok(LACKING),
            id => on.cx.ids.add_encoded(id, || codec::encode(&term)),
        }
    }

    fn postpone(&mut self, term: TermId) -> Id {
        self.inline.push((self.ids.len(), term));
        UNBOUND
    }

    fn numbered(mut self, cx: &Context<'_>) -> Result<Vec<Id>> {
        if !self.inline.is_empty() {
            let ids = cx.number(self.inline.iter().map(|(_, term)| Some(*term)))?;
            self.inline.iter().zip(ids).for_each(|((row, _), id)| self.ids[*row] = id);
        }
        Ok(self.ids)
    }
}
