//! The rows of an [unfolded](super::unfold) pattern.

use crate::Result;
use crate::context::Cx;
use crate::context::table::Table;
use crate::plan::Join;
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Rows, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

/// A union without duplicates. If its variables are all bound, it is a test, and a branch gets only
/// the keys that have no match yet.
pub struct AnyOf {
    pub label: String,
    pub vars: Bits,
    /// A range or an inverse property may give it a literal, which is the subject of no fact.
    pub subject: Option<Var>,
    pub branches: Vec<Join>,
    /// A branch may meet an unusable geometry. The join can postpone the step only if that has
    /// returned no row, so the rows wait for the last branch, unless the query has a LIMIT.
    pub may_fail: bool,
}

impl RowProvider for AnyOf {
    fn branches(&self) -> &[Join] {
        &self.branches
    }

    fn alternatives_mut(&mut self) -> &mut [Join] {
        &mut self.branches
    }

    fn label(&self, _: &Printer<'_>) -> Result<String> {
        Ok(self.label.clone())
    }

    /// Branches mostly find the same rows.
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let is_test = self.vars.is_subset(bound);
        let mut total = Cost::default();
        let mut open = rows;
        for branch in &self.branches {
            let cost = branch.cost(cx, bound, rows);
            total.work += cost.work * open / rows.max(1.0);
            total.rows = total.rows.max(cost.rows);
            if is_test {
                total.rows = total.rows.min(rows);
                open = rows - total.rows;
            }
        }
        total
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let mut keys = input.keys();
        Box::pin(try_fn_stream(move |out| async move {
            let is_test = self.vars.is_subset(&keys.vars());
            let vars = &self.vars | &keys.vars();
            let mut seen = KeySet::new(&vars);
            let mut held = cx.resources.memory.hold("its inferred facts");
            let mut missing = if is_test { keys.len } else { usize::MAX };
            let mut found = 0;
            let waits = self.may_fail && !cx.setup.has_limit;
            let mut waiting = Vec::new();
            for branch in &self.branches {
                let mut rows = branch.run(cx, keys.clone(), &vars.with(WEIGHT));
                while missing > 0
                    && let Some(batch) = rows.try_next().await?
                {
                    let mut new = seen.unseen(&batch);
                    held.resize(seen.bytes())?;
                    missing -= new.len;
                    found += new.len;
                    if let Some(subject) = self.subject {
                        new = cx.filter_by_kind(new, subject, |term| {
                            term.is_iri() || term.is_blank()
                        })?;
                    }
                    if waits {
                        waiting.push((cx.hold_batch(&new)?, new));
                    } else {
                        out.emit(new).await;
                    }
                }
                if missing == 0 {
                    break;
                }
                if missing < keys.len {
                    let numbers = seen.find(&keys);
                    keys = keys.filter(|row| numbers[row] as usize >= found);
                }
            }
            for (_held, batch) in waiting {
                out.emit(batch).await;
            }
            Ok(())
        }))
    }
}
