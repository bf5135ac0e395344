//! Joins a batch with a [provider](crate::plan::provider) of rows. This is a bind join, which holds
//! only a hash table of the batch.

use super::join_with;
use crate::context::Cx;
use crate::context::table::Table;
use crate::limits::tuning::SELECTIVITY;
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Batch, Rows, later};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use futures::stream::{self, StreamExt, TryStreamExt};

/// Joins a batch with a provider, on the variables that both have.
pub fn join<'a>(
    cx: Cx<'a>,
    provider: &'a dyn RowProvider,
    batch: Batch,
    on: &Bits,
    needed: Bits,
) -> Rows<'a> {
    if !provider.is_ready(on) {
        return later(async {
            Err(QueryError::Invalid(
                "a pattern needs a variable that no other one binds: give the arguments of \
                 text:query, and the endpoint of SERVICE, a value in every row"
                    .into(),
            ))
        });
    }
    let input = Table::new(cx, batch, on);
    let mut rows = provider.rows(cx, &input);
    if let Some(condition) = provider.recheck() {
        rows = rows.and_then(move |candidates| condition.filter(cx, candidates)).boxed();
    }
    join_with(cx, rows, input, needed)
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
        stream::iter(self.rows.chunks(cx.setup.batch_rows).map(Ok)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::expression::Expression;
    use crate::plan::{Action, Node};
    use crate::rows::batch::Var;
    use crate::run::explain::explain;
    use crate::testing::{Memory, run, with_plan};
    use oxrdf::{Literal, NamedNode, Quad};

    /// Gives each key the ranks 1, 2 and 3 as candidates. It claims to be cheap, so it runs as
    /// early as it can.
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
            let ranked = move |rank| {
                Ok(keys.clone().with(self.rank, vec![cx.ids.add(Literal::from(rank))?; keys.len]))
            };
            stream::iter(1..=3i64).map(ranked).boxed()
        }

        fn recheck(&self) -> Option<&Expression> {
            Some(&self.condition)
        }
    }

    /// Joins `?s <x:p> ?o`, which has two facts, with ranks above 1. Returns the number of rows,
    /// and the first step of the plan.
    fn ranked(needs: &[&str]) -> Result<(usize, String)> {
        let iri = NamedNode::new_unchecked;
        let facts = Memory::new(
            ["x:a", "x:b"]
                .map(|s| Quad::new(iri(s), iri("x:p"), iri(s), oxrdf::GraphName::DefaultGraph)),
        );
        let query = "SELECT * { VALUES (?s ?rank ?unbound) { (UNDEF 0 UNDEF) } ?s <x:p> ?o \
                     FILTER(?rank > 1) }";
        run(with_plan(&facts, query, None, async |cx, mut plan| {
            let var = |name: &str| plan.names.iter().position(|own| own == name).unwrap();
            let (needs, rank) = (needs.iter().map(|name| var(name)).collect(), var("rank"));
            let Node::Join(join) = &mut plan.root else { panic!("the query has no modifier") };
            let Action::Filter(condition) = join.steps.pop().unwrap().action else {
                panic!("the filter is last")
            };
            join.steps[0].action = Action::Provider(Box::new(Ranks { needs, rank, condition }));
            let batches: Vec<Batch> =
                plan.root.run(cx, Batch::of(1), &Bits::default()).try_collect().await?;
            let lines = explain(cx, &plan).await?;
            Ok((batches.iter().map(|batch| batch.len).sum(), lines[2].label.clone()))
        }))
    }

    #[test]
    fn a_join_orders_a_provider_by_its_answers_and_rechecks_its_candidates() {
        assert_eq!(
            ranked(&[]),
            Ok((4, format!("ranks, rechecked by (?rank > {})", Literal::from(1))))
        );
        assert_eq!(ranked(&["s"]), Ok((4, "?s <x:p> ?o # index scan".into())));
        assert!(matches!(ranked(&["unbound"]), Err(QueryError::Invalid(_))));
    }
}
