//! The two sources of rows that expanded patterns need.

use super::schema::{Concept, Direction, Kind, Schema};
use crate::Result;
use crate::batch::{Rows, Var, WEIGHT};
use crate::bits::Bits;
use crate::context::Cx;
use crate::cost::Cost;
use crate::fragment::Printer;
use crate::plan::{Join, Slot};
use crate::provider::RowProvider;
use crate::table::{KeySet, Table};
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;
use std::sync::Arc;

/// A concept is taken to imply so many, itself included.
const IMPLIED: f64 = 3.0;

/// A union without duplicates. If its variables are all bound, it is a test, and a branch gets only the keys that have no match yet.
pub struct AnyOf {
    pub label: String,
    pub vars: Bits,
    /// A range or an inverse property may give it a literal, which is the subject of no fact.
    pub subject: Option<Var>,
    pub branches: Vec<Join>,
}

impl RowProvider for AnyOf {
    fn branches(&self) -> &[Join] {
        &self.branches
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
            let mut held = cx.memory.hold("its inferred facts");
            let mut missing = if is_test { keys.len } else { usize::MAX };
            let mut found = 0;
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
                        new = cx.filter_by_kind(new, subject, |term| term.is_iri() || term.is_blank())?;
                    }
                    out.emit(new).await;
                }
                if missing == 0 {
                    break;
                }
                if missing < keys.len {
                    let numbers = seen.find(&keys);
                    keys = keys.filter(|row| numbers[row] as usize >= found);
                }
            }
            Ok(())
        }))
    }
}

/// The pairs of concepts of which the first implies the second. It searches the schema from the end that is bound.
pub struct Implies {
    pub schema: Arc<Schema>,
    pub ends: [(Slot, Kind); 2],
}

impl RowProvider for Implies {
    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        let [(from, kind), (to, _)] = self.ends;
        let inverse = if kind == Kind::Inverse { "^" } else { "" };
        Ok(format!("{inverse}{} implies {}", printer.slot(from)?, printer.slot(to)?))
    }

    fn is_ready(&self, bound: &Bits) -> bool {
        self.ends.iter().any(|(slot, _)| slot.is_given(bound))
    }

    fn cost(&self, _: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let is_single = self.ends[0].1 == Kind::Plain || self.ends.iter().all(|(slot, _)| slot.is_given(bound));
        Cost { rows: if is_single { rows } else { rows * IMPLIED }, work: rows }
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let [lower, upper] = self.ends;
        let ((known, kind), (other, wanted), direction) = match lower.0.is_given(input.on()) {
            true => (lower, upper, Direction::Up),
            false => (upper, lower, Direction::Down),
        };
        let keys = KeySet::new(&known.var().into_iter().collect()).unseen(&input.rows);
        Box::pin(try_fn_stream(move |out| async move {
            let (mut rows, mut terms) = (Vec::new(), Vec::new());
            for (row, term) in cx.ids.term_ids(&known.column(&keys))?.into_iter().enumerate() {
                let reached = self.schema.reach(Concept { term, kind }, direction);
                cx.work(reached.len()).await;
                // A blank node may name a role, but is the predicate of no fact.
                let counts = |own: &&Concept| {
                    let implied = if matches!(direction, Direction::Up) { own.term } else { term };
                    own.kind == wanted && (upper.1 != Kind::Forward || implied.is_iri())
                };
                terms.extend(reached.iter().filter(counts).map(|own| own.term));
                rows.resize(terms.len(), row as u32);
                if rows.len() >= cx.batch_rows || row + 1 == keys.len {
                    let column = cx.ids.number(std::mem::take(&mut terms))?;
                    out.emit(Slot::bind_all(keys.gather(&std::mem::take(&mut rows)), [(other, column)])).await;
                }
            }
            Ok(())
        }))
    }
}
