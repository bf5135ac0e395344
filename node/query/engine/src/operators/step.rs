//! Runs one step of a join for a batch.

use super::gather::{in_parts, is_gathered};
use super::nested::{correlate, part};
use super::parallel::{self, Unchanged};
use super::provided;
use crate::Result;
use crate::context::Cx;
use crate::context::slices::Slices;
use crate::plan::{Action, JoinStep};
use crate::rows::batch::{Batch, Rows, Var, later};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::slot::Slot;
use crate::rows::values::is_equal_only_to_itself;
use beam_wire::TermId;
use futures::stream::{self, StreamExt, TryStreamExt};
use oxrdf::Term;

impl JoinStep {
    pub(super) fn takes_gathered(&self) -> bool {
        matches!(self.action, Action::Triple(_) | Action::Correlated { .. })
    }

    /// As [`JoinStep::run`] for a batch that may have been gathered. It returns usual batches.
    pub(super) fn run_gathered<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        if !is_gathered(cx, batch.len) {
            self.run(cx, batch, needed)
        } else if self.takes_gathered() {
            self.run(cx, batch, needed)
                .map_ok(|batch| batch.into_rows_of(cx.full_rows()))
                .try_flatten()
                .boxed()
        } else {
            in_parts(cx, batch, move |part| self.run(cx, part, needed.clone()))
        }
    }

    /// Each variable that it mentions is bound in all rows of the batch, or has no column.
    pub fn run<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        let on = &batch.vars() & &self.mentions;
        match &self.action {
            Action::Triple(triple) => triple.join(cx, batch, needed),
            Action::Path(path) => provided::join(cx, path, batch, &on, needed),
            Action::Provider(rows) => provided::join(cx, &**rows, batch, &on, needed),
            Action::Union(branches) => {
                let run = move |i: usize| match batch.is_unit() {
                    true => parallel::run_join(
                        cx,
                        &branches[i],
                        batch.clone(),
                        &needed,
                        Unchanged,
                        |rows| rows,
                    ),
                    false => branches[i].run(cx, batch.clone(), &needed),
                };
                stream::iter(0..branches.len()).flat_map(run).boxed()
            }
            Action::Subquery(subquery) => later(subquery.join(cx, self, batch, needed)),
            Action::Correlated { pattern, tag, mode } => {
                correlate(cx, batch, &on, pattern, *tag, *mode, needed)
            }
            Action::Part { join, tag } => part(cx, batch, join, *tag, needed),
            Action::Filter(condition) => stream::once(condition.filter(cx, batch)).boxed(),
            Action::Bind(var, expression) => stream::once(expression.bind(cx, batch, *var)).boxed(),
            Action::Copy { from, to } => stream::iter([copy(cx, batch, *from, *to)]).boxed(),
            Action::Unpack { term, parts } if parts.iter().all(|part| part.is_given(&on)) => {
                stream::iter([pack(cx, batch, *term, parts)]).boxed()
            }
            Action::Unpack { term, parts } => stream::once(unpack(cx, batch, *term, parts)).boxed(),
        }
    }
}

/// Binds a variable to another, where that has a term which no other one is equal to.
fn copy(cx: Cx<'_>, batch: Batch, from: Var, to: Var) -> Result<Batch> {
    let ids = batch.column(from);
    let copied =
        |(id, term): (&_, TermId)| if is_equal_only_to_itself(&term) { *id } else { UNBOUND };
    let copies = ids.iter().zip(cx.ids.term_ids(&ids)?).map(copied).collect();
    Ok(batch.with(to, copies))
}

/// Binds a triple term from its parts.
fn pack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let [s, p, o] = parts.map(|part| part.column(&batch));
    let id = |row: usize| {
        Ok(TermId::of_triple([
            cx.ids.term_id(s[row])?,
            cx.ids.term_id(p[row])?,
            cx.ids.term_id(o[row])?,
        ]))
    };
    let terms: Vec<TermId> = (0..batch.len).map(id).collect::<Result<_>>()?;
    Ok(batch.bind(term, cx.ids.number(terms)?))
}

/// Binds the parts of a triple term.
async fn unpack(cx: Cx<'_>, batch: Batch, term: Var, parts: &[Slot; 3]) -> Result<Batch> {
    let batch = cx.filter_by_kind(batch, term, TermId::is_triple)?;
    let mut unpacked = Batch::default();
    let mut slices = Slices::new(&batch, Bits::from_iter([term]));
    while let Some((rows, terms)) = slices.next(cx).await? {
        let mut columns = [const { Vec::new() }; 3];
        for row in rows.clone() {
            let Term::Triple(triple) = terms.term(batch.cell(term, row))? else {
                return Err(crate::QueryError::term_missing());
            };
            for (column, part) in columns.iter_mut().zip([
                triple.subject.into(),
                triple.predicate.into(),
                triple.object,
            ]) {
                column.push(cx.ids.add(part)?);
            }
        }
        unpacked.append(Slot::bind_all(batch.slice(rows), parts.iter().copied().zip(columns)));
    }
    Ok(unpacked)
}
