//! The door for sources of rows: VALUES, property paths, text search, spatial indexes and SERVICE.
//!
//! A provider is joined by a bind join: it gets the keys of a batch, and its rows probe a hash table of that batch, which is all that the
//! join holds in memory. The join orders it among the other steps by [`RowProvider::needs`] and [`RowProvider::cost`].

use crate::batch::{Batch, KEY, Rows, later};
use crate::bits::Bits;
use crate::context::Cx;
use crate::cost::Cost;
use crate::expression::Expression;
use crate::fragment::Printer;
use crate::operators::join_with;
use crate::plan::{Slot, Triple};
use crate::spatial::SpatialPattern;
use crate::table::Table;
use crate::terms::Slices;
use crate::tuning::SELECTIVITY;
use crate::{QueryError, Result};
use futures::stream::{self, StreamExt, TryStreamExt};
use oxrdf::Term;

/// Rows that are not simply the facts of a triple pattern.
///
/// The join does not know where the rows come from, so these duties are the provider's:
///
/// - **Graphs.** Return only what is in the graphs that the compiler gives to a triple pattern in the same place. They follow from
///   FROM, GRAPH and the caller's rights. Running such a pattern, as a property path does, meets this duty and the next.
/// - **Read set.** In a transaction, add the predicates or keys on which the rows depend to [`Options::reads`](crate::Options::reads).
/// - **Ids.** Keep no id from one call to the next but those of the plan: the join releases the others between batches.
/// - **Limits.** Hold memory through `cx.memory.hold`, and call `cx.work` in each loop.
/// - **Equal keys have equal rows.** The join asks once for all rows that have the same key.
pub trait RowProvider: Send + Sync {
    /// The variables that must be bound before it runs.
    fn needs(&self) -> Bits {
        Bits::default()
    }

    /// Whether it can run when these variables are bound.
    fn is_ready(&self, bound: &Bits) -> bool {
        self.needs().is_subset(bound)
    }

    /// The expected result of joining it with so many rows that bind these variables. Planning calls this often, so it does no I/O.
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost;

    /// Its line in EXPLAIN.
    fn label(&self, printer: &Printer<'_>) -> Result<String>;

    /// How the provider would find its rows if these variables are bound, for EXPLAIN.
    fn expected_access(&self, _: Cx<'_>, _bound: &Bits) -> Option<&'static str> {
        None
    }

    /// At least its rows that agree with one of the [keys](Table::keys) of the input, including their columns of the key.
    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a>;

    /// Learns that the query needs only some rows of its join with the input. It may still return all.
    fn set_demand(&mut self, _: Demand) {}

    /// All its rows, if they are written in the query.
    fn table(&self) -> Option<&Batch> {
        None
    }

    /// The triple pattern that the provider only scans if these variables are bound.
    fn scanned(&self, _: Cx<'_>, _bound: &Bits) -> Option<&Triple> {
        None
    }

    /// The provider itself, if it searches a spatial index.
    fn spatial(&self) -> Option<&SpatialPattern> {
        None
    }

    /// The same, so that further filters can narrow it.
    fn spatial_mut(&mut self) -> Option<&mut SpatialPattern> {
        None
    }

    /// The patterns that it runs, for EXPLAIN.
    fn branches(&self) -> &[crate::plan::Join] {
        &[]
    }

    /// The patterns whose rows it returns, if a filter on those rows may narrow each of them.
    fn alternatives_mut(&mut self) -> &mut [crate::plan::Join] {
        &mut []
    }

    /// None if its rows are exact. Otherwise they are candidates, and only those count that pass this condition on its own variables.
    fn recheck(&self) -> Option<&Expression> {
        None
    }
}

/// Which rows of the join with a provider are needed.
#[derive(Clone, Copy)]
pub enum Demand {
    All,
    /// Any so many rows, as for LIMIT and ASK.
    Any(usize),
    /// As for EXISTS.
    OneForEachKey,
}

/// Joins a batch with a provider, on the variables that both have.
pub fn join<'a>(cx: Cx<'a>, provider: &'a dyn RowProvider, batch: Batch, on: &Bits, needed: Bits) -> Rows<'a> {
    if !provider.is_ready(on) {
        return later(async {
            Err(QueryError::Invalid("a pattern needs a variable that no other one binds: give the arguments of text:query, and the endpoint of SERVICE, a value in every row".into()))
        });
    }
    let input = Table::new(batch, on);
    let mut rows = provider.rows(cx, &input);
    if let Some(condition) = provider.recheck() {
        rows = rows.and_then(move |candidates| condition.filter(cx, candidates)).boxed();
    }
    join_with(cx, rows, input, needed)
}

/// The terms of some slots in a single row, which binds them.
pub async fn terms_of(cx: Cx<'_>, slots: &[Slot], row: &Batch) -> Result<Vec<Term>> {
    terms_with(cx, slots.iter().flat_map(|slot| slot.column(row)).collect()).await
}

/// The terms with some ids.
pub async fn terms_with(cx: Cx<'_>, ids: Vec<crate::Id>) -> Result<Vec<Term>> {
    let ids = Batch::of(ids.len()).with(KEY, ids);
    let (mut held, mut bytes) = (cx.memory.hold("its terms"), 0);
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

/// Inline data: VALUES, and the constants that a filter allows.
pub struct Values {
    pub rows: Batch,
    /// The variables that are nowhere UNDEF.
    pub certain: Bits,
    pub label: String,
}

impl RowProvider for Values {
    fn table(&self) -> Option<&Batch> {
        Some(&self.rows)
    }

    fn cost(&self, _: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let size = self.rows.len as f64;
        let fanout = if self.certain.meets(bound) { size.min(SELECTIVITY) } else { size };
        Cost { rows: rows * fanout, work: rows * (1.0 + fanout) }
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        Ok(format!("{}{}", self.label, printer.vars(self.rows.vars().iter())))
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, _: &Table) -> Rows<'a> {
        stream::iter(self.rows.chunks(cx.batch_rows).map(Ok)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Var;
    use crate::explain::explain;
    use crate::plan::{Action, Node};
    use crate::testing::{Memory, run, with_plan};
    use oxrdf::{Literal, NamedNode, Quad};

    /// Gives each key the ranks 1, 2 and 3 as candidates. It claims to be cheap, so it runs as early as it can.
    struct Ranks {
        needs: Bits,
        rank: Var,
        condition: Expression,
    }

    impl RowProvider for Ranks {
        fn needs(&self) -> Bits {
            self.needs.clone()
        }

        fn cost(&self, _: Cx<'_>, _: &Bits, rows: f64) -> Cost {
            Cost { rows: rows / 2.0, work: rows }
        }

        fn label(&self, _: &Printer<'_>) -> Result<String> {
            Ok("ranks".into())
        }

        fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
            let keys = input.keys();
            let ranked = move |rank| Ok(keys.clone().with(self.rank, vec![cx.ids.add(Literal::from(rank))?; keys.len]));
            stream::iter(1..=3i64).map(ranked).boxed()
        }

        fn recheck(&self) -> Option<&Expression> {
            Some(&self.condition)
        }
    }

    /// Joins `?s <x:p> ?o`, which has two facts, with ranks above 1. Returns the number of rows, and the first step of the plan.
    fn ranked(needs: &[&str]) -> Result<(usize, String)> {
        let iri = NamedNode::new_unchecked;
        let facts =
            Memory::new(["x:a", "x:b"].map(|s| Quad::new(iri(s), iri("x:p"), iri(s), oxrdf::GraphName::DefaultGraph)));
        let query = "SELECT * { VALUES (?s ?rank ?unbound) { (UNDEF 0 UNDEF) } ?s <x:p> ?o FILTER(?rank > 1) }";
        run(with_plan(&facts, query, None, async |cx, mut plan| {
            let var = |name: &str| plan.names.iter().position(|own| own == name).unwrap();
            let (needs, rank) = (needs.iter().map(|name| var(name)).collect(), var("rank"));
            let Node::Join(join) = &mut plan.root else { panic!("the query has no modifier") };
            let Action::Filter(condition) = join.steps.pop().unwrap().action else { panic!("the filter is last") };
            join.steps[0].action = Action::Provider(Box::new(Ranks { needs, rank, condition }));
            let batches: Vec<Batch> = plan.root.run(cx, Batch::of(1), &Bits::default()).try_collect().await?;
            let lines = explain(cx, &plan).await?;
            Ok((batches.iter().map(|batch| batch.len).sum(), lines[2].label.clone()))
        }))
    }

    #[test]
    fn a_join_orders_a_provider_by_its_answers_and_rechecks_its_candidates() {
        assert_eq!(ranked(&[]), Ok((4, format!("ranks, rechecked by (?rank > {})", Literal::from(1)))));
        assert_eq!(ranked(&["s"]), Ok((4, "?s <x:p> ?o # index scan".into())));
        assert!(matches!(ranked(&["unbound"]), Err(QueryError::Invalid(_))));
    }
}
