//! Runs the [interpreter](super::row) for the rows that kernels leave, once for each distinct input.

use super::row::Row;
use super::{Code, Evaluation, Expression, LACKING};
use crate::Result;
use crate::batch::Batch;
use crate::context::{Context, lock};
use crate::ids::{Id, UNBOUND};
use crate::memory::Held;
use crate::meter::Meter;
use crate::rewrite::Optimization;
use crate::table::KeySet;
use crate::terms::{EncodedTerms, Slices, lexical};
use beam_functions::Cell;
use foldhash::HashMap;

/// The work of keeping a computed term, for each of its bytes: it is copied, hashed and encoded.
const KEPT_BYTE_STEPS: usize = 2;

/// The results of an expression so far. Those of a function of one term are kept from batch to batch, while there is memory to spare.
pub struct Memo {
    inputs: KeySet,
    /// By the numbers of the inputs.
    results: Vec<Id>,
    held: Held,
}

impl Expression {
    /// The ids of its results in some rows.
    pub(super) async fn interpret_terms(&self, cx: &Context<'_>, batch: &Batch, rows: &[u32]) -> Result<Vec<Id>> {
        // Most computed integers are small, and occur often.
        let mut integers = HashMap::default();
        let number = |cell: Cell<'_>, meter: &Meter<'_>| {
            let integer = if let Cell::Integer(number) = cell { Some(number) } else { None };
            if let Some(id) = integer.and_then(|number| integers.get(&number)) {
                return Ok(*id);
            }
            meter.spend(KEPT_BYTE_STEPS * cell.steps())?;
            let id = cx.ids.add(cell.into_term())?;
            integers.extend(integer.map(|number| (number, id)));
            let is_lacking = cx.site.lacks_terms() && id != UNBOUND && !cx.ids.term_id(id)?.is_inline();
            Ok(if is_lacking { LACKING } else { id })
        };
        self.interpret(cx, batch, rows, number).await
    }

    /// For some rows: the converted value, or unbound where it fails, or [`LACKING`]. One expression is always converted alike.
    pub(super) async fn interpret(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        rows: &[u32],
        convert: impl FnMut(Cell<'_>, &Meter<'_>) -> Result<Id>,
    ) -> Result<Vec<Id>> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let vars = &self.uses.vars;
        let batch = batch.gather_only(rows, vars);
        if self.uses.volatile {
            return self.interpret_each(cx, &batch, convert).await;
        }
        let kept = lock(&cx.kept.memos).get_mut(&self.number).and_then(Vec::pop);
        let mut memo = kept.unwrap_or_else(|| Memo {
            inputs: KeySet::new(vars),
            results: Vec::new(),
            held: cx.memory.hold("the results of its functions"),
        });
        let (numbers, firsts) = memo.inputs.insert(&batch);
        memo.results.extend(self.interpret_each(cx, &batch.gather(&firsts), convert).await?);
        let results = numbers.iter().map(|number| memo.results[*number as usize]).collect();
        let bytes = size_of::<Memo>() + memo.inputs.bytes() + size_of_val(&*memo.results);
        if vars.iter().count() == 1 && cx.optimizes(Optimization::Memo) && cx.memory.can_spare(2 * bytes) {
            memo.held.resize(bytes)?;
            lock(&cx.kept.memos).entry(self.number).or_default().push(memo);
        }
        Ok(results)
    }

    async fn interpret_each(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        mut convert: impl FnMut(Cell<'_>, &Meter<'_>) -> Result<Id>,
    ) -> Result<Vec<Id>> {
        let mut slices = Slices::new(batch, self.uses.terms.clone()).and_values(&self.uses.values);
        let mut results = Vec::with_capacity(batch.len);
        let mut meter = cx.meter("the terms that its functions compute");
        while let Some((rows, terms)) = slices.next(cx).await? {
            while results.len() < rows.end {
                // After a move to another thread, this goes on with the row that was too long.
                let some_rows = |meter: &Meter<'_>| {
                    while results.len() < rows.end && !meter.is_pause_due() {
                        let (cell, lacks_term) =
                            self.evaluate(Evaluation { cx, meter }, batch, results.len(), &terms)?;
                        results.push(if lacks_term {
                            LACKING
                        } else {
                            cell.map_or(Ok(UNBOUND), |cell| convert(cell, meter))?
                        });
                        meter.set_reserved(0);
                    }
                    Ok(())
                };
                meter.run(some_rows).await?;
                cx.work_steps(meter.take_steps()).await;
            }
        }
        Ok(results)
    }

    /// The value in one row, and whether a term was missing.
    #[inline]
    fn evaluate<'a>(
        &'a self,
        on: Evaluation<'a>,
        batch: &'a Batch,
        number: usize,
        terms: &'a EncodedTerms,
    ) -> Result<(Option<Cell<'a>>, bool)> {
        let Code::Kernel { call, var, is_str } = &self.code else {
            return Row::new(on, batch, number, terms).value(&self.code);
        };
        let id = batch.cell(*var, number);
        let Some(encoded) = terms.get(id) else { return Ok((None, id != UNBOUND)) };
        let kernel = call.kernel().expect("it was compiled as one");
        match lexical(encoded, *is_str).map(|bytes| kernel.evaluate(bytes, on.meter)).transpose() {
            Ok(cell) => Ok((cell, false)),
            Err(error) => on.meter.failure(error).map_or(Ok((None, false)), Err),
        }
    }
}
